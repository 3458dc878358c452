"""The LLMService and InferenceRuntime of a model that was given without manifests."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from noctaya_api._shared.gateway.aliases import is_model_name
from noctaya_api._shared.scaling.keep_warm import MAX_STABILIZATION
from noctaya_api.duration import format_duration
from noctaya_api.engine.families import FAMILIES
from noctaya_api.model_source import ModelSource
from noctaya_api.quantity import canonical_quantity
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.task import Task
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.local.given.fitting import Circumstances, Fitted
from noctaya_cli.local.plan.engine_key import has_own_key
from noctaya_cli.local.plan.given_model import GivenModel
from noctaya_cli.local.plan.inherited import contradicting
from noctaya_cli.manifests.runtimes import STALL_TIMEOUT, health_of, installed_runtime
from noctaya_cli.models.builds import device_names
from noctaya_cli.models.contents import Contents
from noctaya_cli.models.engines import PROGRAMS
from noctaya_cli.models.fit_text import fit_rows
from noctaya_cli.models.hardware import Hardware
from noctaya_cli.models.on_disk.ollama_engines import linking_container
from noctaya_cli.models.on_disk.ollama_store import OllamaModel
from noctaya_cli.models.size import Size
from noctaya_cli.models.templates import in_weights, literal
from noctaya_cli.models.visibility import interchangeable
from noctaya_cli.text.sizes import MIB

START_LIMIT: Final = 1800
"""Seconds. Large weights from a slow disk, and vLLM's first compilation, take longer than the defaults."""
MAX_QUEUE: Final = 4096
"""Requests that wait or run. Chat programs send all parts of a document at once, and don't retry a 429.
The gateway's budget for bodies bounds their bytes."""
_PURPOSES: Final = {
    Task.GENERATE: "chat",
    Task.EMBED: "embeddings",
    Task.RERANK: "reranking",
    Task.TRANSCRIBE: "transcription",
}


def make_objects(contents: Contents, fitted: Fitted, run: Circumstances, *, name: str) -> GivenModel:
    """The family's example runtime, and a service for it."""
    devices = fitted.fit.choice.devices
    runtime = _runtime(fitted, run.hardware.vendor if devices else Vendor.CPU, run.environment)
    if contents.ollama and fitted.model.is_imported:
        spec = runtime["spec"]
        spec["container"] = linking_container(contents.ollama, spec["container"])
    model: dict[str, Any] = {"source": _source(contents, claim=name)}
    if fitted.model.task_is_certain:
        model["task"] = fitted.model.task
    settings = fitted.settings
    scaling: dict[str, Any] = {"activationTimeout": f"{START_LIMIT}s"}
    if settings.sleep_after is not None:
        scaling["scaleDownStabilization"] = format_duration(min(settings.sleep_after, MAX_STABILIZATION))
        if settings.sleep_after > MAX_STABILIZATION:
            scaling["keepWarm"] = format_duration(settings.sleep_after)
    if settings.priority:
        scaling["priority"] = settings.priority
    service = {
        "model": model,
        "runtime": {
            "name": runtime["metadata"]["name"],
            "argsOverride": [*fitted.launch.args, *map(literal, fitted.arguments)],
        },
        "resources": {"accelerators": len(devices) or 1, **_sizes(fitted.size)},
        "scaling": scaling,
        "cache": {"prewarm": contents.source is not None},
        "endpoint": {"stallTimeout": STALL_TIMEOUT, "maxQueue": MAX_QUEUE},
    }
    return GivenModel(
        label=contents.label,
        service=LLMService.model_validate({"metadata": {"name": name}, "spec": service}),
        runtime=InferenceRuntime.model_validate(runtime),
        volumes={} if contents.source else {name: contents.directory},
        aliases=hub_names(contents.ollama or contents.source),
        cards=fitted.cards or interchangeable(devices, run.hardware.cards),
        device_names=device_names(fitted.family, fitted.fit.choice.build, run.cards, fitted.line),
        revision=contents.listing.revision,
        host_memory=fitted.fit.estimate.host.total,
        preload=bool(settings.preload),
        has_own_key=has_own_key(fitted.line.words, fitted.line.env, fitted.family),
        inherited=frozenset(run.environment.keys() & contradicting(FAMILIES[fitted.family])),
        summary=tuple(_summary(fitted, run.hardware)),
    )


def _sizes(size: Size | None) -> dict[str, Any]:
    if size is None:
        return {}
    device, host = (canonical_quantity(f"{each // MIB}Mi") for each in (size.device, size.host))
    return {"fraction": {"memory": device}, "memory": host} if size.device else {"fraction": {"memory": host}}


def _runtime(fitted: Fitted, vendor: Vendor, environment: Mapping[str, str]) -> dict[str, Any]:
    runtime = installed_runtime(fitted.family, fitted.fit.choice.build)
    spec = runtime["spec"]
    spec["vendor"] = vendor
    spec["accelerator"] = {"resourceName": f"local/{vendor}"}
    spec["health"] = health_of(fitted.family, start_seconds=START_LIMIT, example_image=False)
    # The user's variables win over the example's settings, but not over what its script needs to know.
    variables = {
        each["name"]: each["value"]
        for each in spec["container"].get("env", [])
        if each["name"] not in environment or "{{" in each["value"]
    }
    if FAMILIES[fitted.family].imports_gguf:
        variables["WEIGHTS"] = in_weights(fitted.model.model_file)
    variables |= fitted.launch.env
    variables |= {name: literal(value) for name, value in fitted.settings.env.items()}
    spec["container"]["env"] = [{"name": name, "value": value} for name, value in variables.items()]
    return runtime


def _source(contents: Contents, *, claim: str) -> dict[str, Any]:
    """A claim stands for the folder of weights that are on this machine already."""
    if contents.source is None:
        return {"uri": f"pvc://{claim}"}
    source: dict[str, Any] = {"uri": contents.source.uri}
    if contents.source.endpoint:
        source["endpoint"] = contents.source.endpoint
    if contents.include:
        source["files"] = {"include": list(contents.include)}
    return source


def _summary(fitted: Fitted, hardware: Hardware) -> Iterator[str]:
    task = fitted.model.task
    purposes = dict.fromkeys([*([_PURPOSES[task]] if task else []), *fitted.launch.features])
    where = f"runs with {PROGRAMS[fitted.family]} on {_place(fitted, hardware)}"
    yield f"{where}, for {', '.join(purposes)}" if purposes else where
    yield from (f"{label.lower()}: {text}" for label, text in fit_rows(fitted.fit).items())
    yield from (*fitted.notes, *fitted.launch.notes)
    yield from (f"warning: {text}" for text in (*fitted.warnings, *fitted.fit.warnings))


def _place(fitted: Fitted, hardware: Hardware) -> str:
    products = [device.product for device in fitted.fit.choice.devices]
    if not products:
        return "the CPU"
    if not all(products):
        return f"{len(products)} of {hardware.description}" if hardware.count > 1 else hardware.description
    if len(products) > 1 and len(set(products)) == 1:
        return f"{len(products)} x {products[0]}"
    return " and ".join(products)


def hub_names(model: ModelSource | OllamaModel | Path | None) -> tuple[str, ...]:
    """The URI without its scheme, and the repository alone; or the name in Ollama's store."""
    names: tuple[str, ...] = ()
    if isinstance(model, OllamaModel):
        names = (model.name,)
    elif isinstance(model, ModelSource) and model.is_hub:
        names = (model.uri.partition("://")[2], model.repository)
    return tuple(filter(is_model_name, dict.fromkeys(names)))
