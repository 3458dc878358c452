"""What the API accepts and no pass of the operator could ever render: bad model URIs, bad templates,
reserved features.

The schemas leave these to the operator, which reports them on the service. Whoever validates manifests
before they reach a cluster wants to know at once, with the field.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from noctaya_api.model_source import ModelSource, ModelSourceError, Scheme
from noctaya_api.structural import Path
from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.llmservice_scaling import EngineKeyRef, ScalingMetric, SecretKeyRef

from noctaya_core.cluster.sharing import fraction_problems
from noctaya_core.engine.storage import is_prewarmed
from noctaya_core.engine.template import TemplateContext, TemplateError, render
from noctaya_core.pod_template.engine import runtime_conflicts
from noctaya_core.pod_template.refusals import template_problems
from noctaya_core.scaling.schedules import ScheduleError, parse_schedule

Finding = tuple[Path, str]

_ANY = TemplateContext(model_path="", service_name="", service_namespace="")
_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_SECRET_NAME = re.compile(rf"{_LABEL}(\.{_LABEL})*")
_SECRET_KEY = re.compile(r"(?!\.$|\.\.)[-._a-zA-Z0-9]+")
_MAX_NAME_LENGTH = 253


def preflight_service(service: LLMService) -> Iterator[Finding]:
    """Fields of a service that would make every reconcile fail, with the reason."""
    spec = service.spec
    if spec.model.source is None:
        yield ("spec", "model", "catalogRef"), "is reserved for a later version; use source.uri"
    else:
        try:
            source = spec.model.source.parsed()
        except ModelSourceError as error:
            yield ("spec", "model", "source", "uri"), str(error)
        else:
            yield from _delivery(service, source)
    yield from fraction_problems(service)
    if spec.scaling.metric is ScalingMetric.KV_CACHE_UTIL:
        yield ("spec", "scaling", "metric"), "kvCacheUtil is reserved for a later version; use queueDepth"
    yield from _schedules(service)
    if spec.cache.strategy is CacheStrategy.BAKED_IMAGE:
        yield ("spec", "cache", "strategy"), "BakedImage is reserved for a later version"
    yield from _templates(spec.runtime.args_override, ("spec", "runtime", "argsOverride"))
    yield from _in_pod_template(template_problems(spec.pod_template or {}))
    yield from preflight_keys(service)


def preflight_keys(owner: LLMService | LLMGateway) -> Iterator[Finding]:
    """References to API keys that no Pod could mount, with the reason."""
    references: dict[Path, SecretKeyRef | EngineKeyRef | None] = {}
    if isinstance(owner, LLMService):
        path: Path = ("spec", "endpoint")
        authentication = owner.spec.endpoint.authentication
        references[*path, "engineKeyRef"] = owner.spec.endpoint.engine_key_ref
    else:
        path, authentication = ("spec",), owner.spec.authentication
    references[*path, "authentication", "secretRef"] = authentication.secret_ref if authentication else None
    for place, reference in references.items():
        if reference is not None and (problem := secret_reference_problem(reference.name, reference.key)):
            yield (*place, problem[0]), problem[1]


def secret_reference_problem(name: str, key: str) -> tuple[str, str] | None:
    """The field of a reference to a Secret's key that no Secret can match, and why; None if it is valid."""
    if len(name) > _MAX_NAME_LENGTH or not _SECRET_NAME.fullmatch(name):
        return "name", "is not the name of a Secret; use up to 253 lower-case letters, digits, '-' and '.'"
    if len(key) > _MAX_NAME_LENGTH or not _SECRET_KEY.fullmatch(key):
        return "key", "is not the name of a key in a Secret; use up to 253 letters, digits, '-', '_' and '.'"
    return None


def _schedules(service: LLMService) -> Iterator[Finding]:
    for index, schedule in enumerate(service.spec.scaling.schedules):
        try:
            parse_schedule(schedule, index)
        except ScheduleError as error:
            yield ("spec", "scaling", "schedules", index, error.field), error.message


def _delivery(service: LLMService, source: ModelSource) -> Iterator[Finding]:
    given, cache = service.spec.model.source, service.spec.cache
    kept = cache.strategy is not CacheStrategy.NONE
    if source.scheme in {Scheme.OCI, Scheme.S3} and not kept:
        yield (
            ("spec", "cache", "strategy"),
            f"None can't hold the weights of an {source.scheme}:// model; "
            "use NodeLocalPVC, SharedPVC or HostPath",
        )
    secret = given is not None and given.secret_ref is not None
    if source.scheme is Scheme.MODELSCOPE and secret and not is_prewarmed(service, source):
        path = ("spec", "model", "source", "secretRef")
        yield path, "no engine takes the token of ModelScope from a file; set cache.prewarm and keep a cache"


def preflight_runtime(runtime: InferenceRuntime) -> Iterator[Finding]:
    """Fields of a runtime that would make every service that selects it fail, with the reason."""
    container = runtime.spec.container
    path: Path = ("spec", "container")
    yield from _templates(container.command, (*path, "command"))
    yield from _templates(container.args, (*path, "args"))
    for index, variable in enumerate(container.env):
        if variable.value is not None:
            yield from _value(variable.value, (*path, "env", index, "value"))
    scheduler = runtime.spec.accelerator.scheduler
    if scheduler is not None and scheduler.queue and runtime.spec.accelerator.scheduler_name != "volcano":
        yield ("spec", "accelerator", "scheduler", "queue"), "needs the scheduler name volcano"
    template = runtime.spec.pod_template or {}
    yield from _in_pod_template(template_problems(template) or runtime_conflicts(template, runtime))


def _in_pod_template(problems: Iterable[Finding]) -> Iterator[Finding]:
    return ((("spec", "podTemplate", *path), message) for path, message in problems)


def _templates(texts: Sequence[str], path: Path) -> Iterator[Finding]:
    for index, text in enumerate(texts):
        yield from _template(text, (*path, index))


def _value(text: str, path: Path) -> Iterator[Finding]:
    """Of a variable, which may hold a secret: the place is told, not the text."""
    try:
        render(text, _ANY)
    except TemplateError as error:
        yield path, f"character {error.column}: {error.message}"


def _template(text: str, path: Path) -> Iterator[Finding]:
    try:
        render(text, _ANY)
    except TemplateError as error:
        yield path, str(error)
