"""Rendering of a runtime for a service: the parts that `validate` and `run` share. Pure.

Errors name the object and the field, because manifests often hold many of both.
"""

from collections.abc import Iterable, Mapping

from noctaya_api import names
from noctaya_api.keep import Keep, KeepError, keep_of
from noctaya_api.model_source import ModelSource, ModelSourceError
from noctaya_api.v1alpha1 import InferenceRuntime, LLMGateway, LLMService
from noctaya_core.engine.plan import EnginePlan, EnginePlanError, plan_engine
from noctaya_core.engine.storage import Storage
from noctaya_core.runtime_selection import RuntimeSelectionError, select_runtime

DEFAULT_NAMESPACE = "default"


class PlanError(Exception):
    """An object that is valid by itself can't be run or rendered as it is."""

    def __init__(self, subject: str, field: str, message: str) -> None:
        super().__init__(f"{subject}: {field}: {message}")
        self.subject = subject
        self.field = field
        self.message = message

    def located(self, places: Mapping[str, str]) -> str:
        """The message behind the place of the object (`file:line`), as far as that is known."""
        return " ".join(filter(None, (places.get(self.subject), str(self))))


def subject_of(item: LLMService | InferenceRuntime | LLMGateway) -> str:
    """How messages name an object: `LLMService/name`."""
    return f"{item.kind}/{item.metadata.name}"


def namespace_of(service: LLMService) -> str:
    """The service's namespace; `default` when the manifest names none, as kubectl does."""
    return service.metadata.namespace or DEFAULT_NAMESPACE


def resolve_runtime(service: LLMService, runtimes: Iterable[InferenceRuntime]) -> InferenceRuntime:
    """The runtime of a service; raises PlanError."""
    try:
        return select_runtime(service, runtimes)
    except RuntimeSelectionError as error:
        field = "spec.runtime.name" if service.spec.runtime.name else "spec.runtime.selector.vendor"
        raise PlanError(subject_of(service), field, str(error)) from error


def resolve_source(service: LLMService) -> ModelSource:
    """Where the model comes from; raises PlanError."""
    subject, source = subject_of(service), service.spec.model.source
    if source is None:
        raise PlanError(subject, "spec.model.catalogRef", "is reserved for a later version; use source.uri")
    try:
        return source.parsed()
    except ModelSourceError as error:
        raise PlanError(subject, "spec.model.source.uri", str(error)) from error


def resolve_keep(service: LLMService) -> Keep | None:
    """What the annotation `keep` asks for; raises PlanError when it can't be read."""
    try:
        return keep_of(service.metadata.annotations)
    except KeepError as error:
        field = f"metadata.annotations[{names.ANNOTATION_KEEP}]"
        raise PlanError(subject_of(service), field, str(error)) from error


def resolve_engine(
    service: LLMService, runtime: InferenceRuntime, storage: Storage, *, local: bool = False
) -> EnginePlan:
    """The engine as the operator plans it; raises PlanError."""
    try:
        return plan_engine(service, runtime, resolve_source(service), storage, local=local)
    except EnginePlanError as error:
        raise PlanError(subject_of(error.owner), error.field, error.message) from error
