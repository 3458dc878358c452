"""Guesses the facts that records before version 0.9 lack. Pure.

The settings and numbers here are those of the earlier releases, so a new setting needs no line here.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import product
from typing import Any, Final

from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine

from noctaya_cli.deploy.gateways import GATEWAY_LABEL
from noctaya_cli.deploy.ownership import Record, digest_of
from noctaya_cli.planner.manifests import token_secret_name
from noctaya_cli.planner.spec import ModelSpec, engine_settings
from noctaya_cli.planner.target import engine_args_of, value_at
from noctaya_cli.text.sizes import GIB
from noctaya_cli.views.objects import Object

_MOST_GENERATED_WORDS: Final = 16
"""Of the arguments that `deploy` puts before the user's."""


def guess_same_engine(spec: ModelSpec, record: Record) -> bool:
    """Tell whether the last run asked for the same `engine_settings`, by trying its other settings."""
    options = record.options or {}
    scaling, endpoint = (
        value_at(record.fields, f"spec.{part}", Object()) for part in ("scaling", "endpoint")
    )
    last = replace(
        engine_settings(spec),
        min_replicas=options.get("min_replicas"),
        max_replicas=options.get("max_replicas", 0),
        shared_storage_class=options.get("shared_storage_class", ""),
        preload=options.get("preload", False),
        isolate_engine=options.get("isolate_engine", False),
        priority=scaling.get("priority", 0),
        fallback=endpoint.get("fallback", ""),
        fallback_after=endpoint.get("fallbackAfter", ""),
        overflow_after=endpoint.get("overflowAfter", ""),
        requests_to_wake=endpoint.get("requestsToWake", 0),
    )
    # Some records lack the idle time, which is a file's default or shows in the service.
    idle_times = [options.get("sleep_after", ""), "1h"]
    idle_times += [scaling.get(name, "") for name in ("keepWarm", "scaleDownStabilization")]
    return any(
        digest_of(replace(last, sleep_after=idle, is_fallback=is_fallback)) == record.request
        for idle, is_fallback in product(idle_times, (False, True))
    )


def guess_pool_scales(fields: Object, weights: int) -> bool:
    """Tell whether the activation timeout has the 15 minutes that were added for a new node."""
    start = 20 if value_at(fields, "spec.resources.accelerators", 0) else 10
    load = weights // (6 * GIB)
    minutes = value_at(fields, "spec.scaling.activationTimeout", "").removesuffix("m")
    # The nearer answer counts, since the timeout may be that of other weights.
    return minutes.isdecimal() and int(minutes) > start + load + 15 / 2


def guess_request(
    name: str, record: Record, runtime: InferenceRuntime | None, live: Object
) -> tuple[ModelSpec, bool]:
    """Find the command line of a record of version 0.5, and tell whether its digest confirms it."""
    written = _written_request(name, record, live)
    for candidate in _candidates(written, runtime, live):
        if digest_of(candidate) == record.request:
            return candidate, True
    return written, False


def _written_request(name: str, record: Record, live: Object) -> ModelSpec:
    """Make a request that asks for everything that the record's fields have."""
    fields = record.fields
    secret = value_at(fields, "spec.model.source.secretRef.name", "")
    labels = value_at(fields, "metadata.labels", dict[str, str]())
    return ModelSpec(
        uri=value_at(fields, "spec.model.source.uri", ""),
        name=name,
        endpoint=value_at(fields, "spec.model.source.endpoint", ""),
        storage_class=value_at(fields, "spec.cache.storageClassName", ""),
        secret="" if secret == token_secret_name(name) else secret,
        gateway=value_at(labels, GATEWAY_LABEL, "")
        or (value_at(live, "status.gateway", "") if labels else ""),
        standby=value_at(fields, "spec.scaling.standby", ""),
        engine_args=tuple(engine_args_of(fields)),
        runtime=value_at(fields, "spec.runtime.name", ""),
        accelerators=value_at(fields, "spec.resources.accelerators", 0),
    )


def _candidates(written: ModelSpec, runtime: InferenceRuntime | None, live: Object) -> Iterator[ModelSpec]:
    """Yield the command lines that may have led to a service whose record has only their digest.

    They lack --accelerator-memory, whose value leaves no exact trace.
    """
    words = written.engine_args
    values: dict[str, set[Any]] = {
        "accelerators": {None, written.accelerators},
        "storage_class": {"", written.storage_class},
        "secret": {written.secret, value_at(live, "spec.model.source.secretRef.name", "")},
        "gateway": {written.gateway, value_at(live, "status.gateway", ""), ""},
        "engine_args": {words[start:] for start in range(_MOST_GENERATED_WORDS + 1)},
    }
    origins = [{"runtime": ""}, {"runtime": written.runtime}]
    if runtime is not None:
        origins.append({"runtime": "", "image": runtime.spec.container.image})
        values["engine"] = {None, runtime.spec.family}
        line = CommandLine((*runtime.spec.container.args, *words))
        values["context_length"] = {0, FAMILIES[runtime.spec.family].settings(line).context}
    for origin, choice in product(origins, product(*values.values())):
        changes: dict[str, Any] = origin | dict(zip(values, choice, strict=True))
        yield replace(written, **changes)
