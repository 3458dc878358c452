"""The plans of a run's remote models, and the fallbacks that its other models can use."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from noctaya_api.aliases import Targets
from noctaya_api.v1alpha1 import LLMGateway
from noctaya_api.v1alpha1.llmgateway import RemoteModel
from noctaya_api.v1alpha1.llmservice_scaling import Endpoint
from noctaya_api.v1alpha1.task import Task
from noctaya_core.gateway_environment import EndpointOptions, Fallback
from noctaya_core.manifests.loading import Manifests, printable
from noctaya_core.remote_models import fallback_problem, remote_problems

from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.planning import locate_key
from noctaya_cli.local.plan.provisions import Provisions
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import ContainerPlan, EndpointPlan, ServicePlan
from noctaya_cli.manifests.rendering import DEFAULT_NAMESPACE, PlanError, subject_of
from noctaya_cli.models.file.remote import alias_notes, plain_http_warning
from noctaya_cli.text.amounts import YEAR
from noctaya_cli.text.notes import Level, Note, note, warning

FALLBACK = "fallback"
"""The code of the notes on fallbacks."""


def plan_remotes(written: Manifests, options: RunOptions) -> list[ServicePlan]:
    """Plan the remote models of the manifests, then those of the models file. Raises PlanError."""
    plans, taken = list[ServicePlan](), {each.name for each in written.services}
    for gateway in written.gateways:
        # `check_keys` decides which remote models need keys here.
        for name, problem in remote_problems(gateway.spec, taken, closed=True).items():
            raise PlanError(subject_of(gateway), printable(f"spec.remoteModels.{name}"), problem)
        plans += _of_gateway(gateway, options.secrets)
    for entry in options.remotes:
        endpoint = EndpointPlan(engine_key_file=entry.key_file, public=options.file_is_open)
        remote = RemoteModel(url=entry.url, model=entry.model, context=entry.context)
        plans.append(_plan(entry.service, DEFAULT_NAMESPACE, remote, endpoint))
    return plans


def _of_gateway(gateway: LLMGateway, secrets: Mapping[str, Path]) -> Iterator[ServicePlan]:
    spec, here = gateway.spec, Provisions(secrets=secrets)
    clients = spec.authentication.secret_ref if spec.authentication else None
    for name, remote in spec.remote_models.items():
        ca_file = locate_key(gateway, remote.ca_ref, here, place=f"spec.remoteModels.{name}.caRef")
        endpoint = EndpointPlan(
            public=bool(remote.public),
            api_key_file=locate_key(gateway, clients, here, place="spec.authentication.secretRef"),
            engine_key_file=locate_key(
                gateway, remote.key_ref, here, place=f"spec.remoteModels.{name}.keyRef"
            ),
            remote_ca_file=ca_file.absolute() if ca_file else None,
            options=EndpointOptions.of(Endpoint(authentication=spec.authentication, cors=spec.cors)),
        )
        plan = _plan(name, gateway.namespace, remote, endpoint)
        in_clear = plain_http_warning(remote.url) if remote.key_ref else ""
        yield replace(plan, notes=(warning("remote", in_clear),) if in_clear else ())


def _plan(name: str, namespace: str, remote: RemoteModel, endpoint: EndpointPlan) -> ServicePlan:
    return ServicePlan(
        name=name,
        namespace=namespace,
        runtime="",
        model=f"{remote.model or name} at {remote.url}",
        container=ContainerPlan(command=()),
        endpoint=endpoint,
        scaling=ScalingPolicy(minimum=0, maximum=1, target=1, stabilization=0),
        remote=remote,
    )


def with_fallbacks(plans: Sequence[ServicePlan]) -> list[ServicePlan]:
    """Note each plan's fallback. A model whose fallback can't answer is served as if it had none."""
    by_name = {(plan.namespace, plan.name): plan for plan in plans}
    return [_with_fallback(plan, by_name.get((plan.namespace, plan.fallback))) for plan in plans]


def _with_fallback(plan: ServicePlan, other: ServicePlan | None) -> ServicePlan:
    if not plan.fallback:
        return plan
    own_task = plan.endpoint.served.tasks[:1]
    if other is None:
        problem = f"this run doesn't serve {plan.fallback}"
    elif other.endpoint.served.task in {Task.EMBED, Task.RERANK}:
        problem = f"{other.name} is an embedder or reranker"
    elif not (problem := fallback_problem(plan.name, other.name, own_task, [other.name])):
        return replace(plan, notes=(*plan.notes, *_notes(other)))
    said = warning(FALLBACK, f"it has no fallback for now: {problem}")
    return replace(without_fallback(plan), notes=(*plan.notes, said))


def without_fallback(plan: ServicePlan) -> ServicePlan:
    """Return the plan of a model whose requests all wait for the model itself."""
    return replace(plan, endpoint=replace(plan.endpoint, fallback=Fallback()))


def with_alias_notes(plans: Sequence[ServicePlan], aliases: Targets) -> list[ServicePlan]:
    """Note the aliases that send a model's prompts to a remote model."""
    notes = defaultdict[str, list[Note]](list)
    for name, text in alias_notes(aliases, {plan.name: plan.remote.url for plan in plans if plan.remote}):
        notes[name].append(note("alias", text))
    return [replace(plan, notes=(*plan.notes, *notes[plan.name])) for plan in plans]


def _notes(fallback: ServicePlan) -> Iterator[Note]:
    where = f", so prompts may go to {fallback.remote.url}" if fallback.remote else ""
    yield Note(Level.CHOICE, FALLBACK, fallback.name + where)
    if fallback.preload and fallback.scaling.keep_warm == YEAR:
        yield note(FALLBACK, f"{fallback.name} stays loaded, unless you give it a `sleepAfter` of its own")
