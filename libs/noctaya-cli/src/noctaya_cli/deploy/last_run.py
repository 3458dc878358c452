"""The options of the run that last wrote a service: what `--keep` keeps, and what a run drops. Pure."""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy
from noctaya_core.cluster.queues import VOLCANO
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine
from noctaya_core.source_server import server_of

from noctaya_cli.deploy.local_files import with_kept_files
from noctaya_cli.deploy.older_records import guess_request
from noctaya_cli.deploy.ownership import options_of, record_of
from noctaya_cli.models.settings.declaration import Setting
from noctaya_cli.models.settings.declared import SETTINGS
from noctaya_cli.models.settings.kinds import CONTEXT, SIZE, SWITCH, WHOLE_CONTEXT
from noctaya_cli.models.settings.selector import merged_labels, selector_text
from noctaya_cli.planner.arguments import flags_of, merged, without
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target, engine_args_of, value_at
from noctaya_cli.text.sizes import size_text
from noctaya_cli.views.objects import Object

_OF_RUNTIME: Final = ("image", "node_selector", "toleration", "runtime_class", "scheduler", "queue")
"""The settings that become a part of the runtime, and so contradict --runtime."""


@dataclass(frozen=True, kw_only=True)
class LastRun:
    """The command line that a service was last deployed with."""

    spec: ModelSpec
    fields: Object
    """The labels and the spec that it wrote."""
    family: Family | None
    """Of the service's runtime, if that is still there."""
    exact: bool = True
    """False if the options were not recorded, so that `spec` also holds what `deploy` chose by itself."""


def last_run(name: str, live: Object, target: Target) -> LastRun | None:
    """None for a service that `deploy` did not make."""
    if (record := record_of(live)) is None:
        return None
    runtime_name = value_at(record.fields, "spec.runtime.name", "")
    runtime = engine.runtime if (engine := target.engine(runtime_name)) else None
    family, words = runtime.spec.family if runtime else None, tuple(engine_args_of(record.fields))
    if record.options is None:
        spec, exact = guess_request(name, record, runtime, live)
        return LastRun(spec=spec, fields=record.fields, family=family, exact=exact)
    spec = ModelSpec(
        uri=value_at(record.fields, "spec.model.source.uri", ""),
        name=name,
        endpoint=value_at(record.fields, "spec.model.source.endpoint", ""),
        engine_args=words[-record.engine_words :] if record.engine_words else (),
        **record.options,
    )
    return LastRun(spec=spec, fields=record.fields, family=family)


def keeping(last: LastRun, new: ModelSpec) -> ModelSpec:
    """The last run's options and the new ones. A new one also wins over those that contradict it."""
    kept = _for_source(last.spec.without(new.turned_off), new)
    if new.runtime:
        kept = kept.without(("engine", *_OF_RUNTIME))
    if any(map(new.has, _OF_RUNTIME)) or new.engine not in {None, last.family}:
        kept = replace(kept, runtime="")
    if new.max_replicas > 1:
        kept = replace(kept, cache_copies=0)
    if new.queue and kept.scheduler != VOLCANO:
        kept = replace(kept, scheduler="")
    if new.scheduler not in {"", VOLCANO}:
        kept = replace(kept, queue="")
    if new.engine not in {None, last.family or kept.engine}:
        kept = replace(kept, image="", engine_args=())
    family = last.family or kept.engine or Family.VLLM
    sizing, settings = FAMILIES[family].sizing, FAMILIES[family].settings(CommandLine(new.engine_args))
    if new.context_length:
        kept = replace(kept, engine_args=without(kept.engine_args, sizing.context.flags))
    if new.concurrency:
        kept = replace(kept, engine_args=without(kept.engine_args, sizing.max_sequences.flags))
    if settings.max_sequences:
        kept = replace(kept, concurrency=0)
    if new.accelerators is not None:
        kept = replace(kept, engine_args=without(kept.engine_args, sizing.tensor_parallel.flags))
    if settings.context or settings.auto_context:
        kept = replace(kept, context_length=0)
    if settings.devices:
        kept = replace(kept, accelerators=None)
    options: dict[str, Any] = options_of(kept) | options_of(new)
    options["label"] = selector_text(merged_labels(kept.label, new.label))
    spec = replace(
        new,
        **options,
        endpoint=new.endpoint or kept.endpoint,
        endpoint_is_kept=bool(kept.endpoint) and not new.endpoint,
        engine_args=merged(kept.engine_args, new.engine_args),
    )
    return with_kept_files(spec, value_at(last.fields, "spec.runtime.files", dict[str, str]()))


def _for_source(kept: ModelSpec, new: ModelSpec) -> ModelSpec:
    """Leave out the options that belong to another model, or to another model's server."""
    if new.uri == kept.uri:
        return kept
    if server_of(new.uri, new.endpoint or kept.endpoint) != server_of(kept.uri, kept.endpoint):
        kept = replace(kept, secret="", endpoint="")
    return replace(kept, local_copy="")


def dropped(last: LastRun, spec: ModelSpec, planned: Object, namespace: str) -> Iterator[str]:
    """Each option of the last run that `spec` leaves out, and what follows. `planned` is its service."""
    before, now = options_of(last.spec), options_of(spec)
    labels, new_labels = (
        value_at(each, "metadata.labels", dict[str, str]()) for each in (last.fields, planned)
    )
    common = value_at(last.fields, "spec.commonMetadata.labels", dict[str, str]())
    labels = dict(labels.items() - common.items())
    # An LLMGateway without a selector keeps the service.
    if (gateway := last.spec.gateway) and not labels.items() <= new_labels.items():
        url = names.endpoint_url(gateway, namespace)
        yield f"--gateway {gateway}: the service leaves that gateway, and {url} will answer 404 for it"
    unchanged = {
        "min_replicas": 0,
        "max_replicas": 1,
        "cache_copies": 1,
        "update_policy": UpdatePolicy.ROLLBACK,
    }
    unchanged |= {} if last.exact else _choices(planned)
    if spec.from_file:
        before.pop("preload", None)
    consequences = {name: each.dropped for name, each in SETTINGS.items() if each.dropped}
    for option, consequence in (consequences | _without_effect(last.fields, planned)).items():
        if option in before and option not in now and before[option] != unchanged.get(option):
            yield f"{_as_typed(SETTINGS[option], before[option])}: {consequence}"
    given = {flag.name for flag in flags_of(spec.engine_args)}
    chosen = [] if last.exact else flags_of(engine_args_of(planned))
    lost = [flag for flag in flags_of(last.spec.engine_args) if flag.name not in given and flag not in chosen]
    if lost:
        words = [word for flag in lost for word in flag.masked().words]
        yield f"the engine's arguments {shlex.join(words)}"


def _as_typed(setting: Setting, value: Any) -> str:
    if setting.kind is SWITCH:
        return setting.flag("deploy")
    if setting.kind is CONTEXT and value == WHOLE_CONTEXT:
        value = 0
    return f"{setting.flag('deploy')} {size_text(value) if setting.kind is SIZE else value}"


def _without_effect(before: Object, planned: Object) -> dict[str, str]:
    """Say of the options whose outcome is chosen again that nothing changes."""
    old, new, texts = _choices(before), _choices(planned), dict[str, str]()
    if old["runtime"] == new["runtime"]:
        text = f"the model stays on the runtime {new['runtime']}, so nothing changes"
        texts |= dict.fromkeys(("engine", "runtime", *_OF_RUNTIME), text)
        texts["image"] = f"the runtime {new['runtime']} keeps that image; to change it, give another --image"
    if old["accelerators"] == new["accelerators"]:
        texts["accelerators"] = "the number of accelerators stays the same"
    return texts


def _choices(service: Object) -> dict[str, Any]:
    """The options that would pin a service's runtime and number of accelerators."""
    return {
        "runtime": value_at(service, "spec.runtime.name", ""),
        "accelerators": value_at(service, "spec.resources.accelerators", 0),
    }
