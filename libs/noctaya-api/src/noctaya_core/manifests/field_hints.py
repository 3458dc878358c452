"""Hints for fields that don't exist: the words of other tools, fields in the wrong place, typing mistakes."""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Mapping
from typing import Final

from noctaya_api.structural import Path, Schema, format_path, schema_at

_ENGINE_FLAG: Final = "that is a flag of the engine; list it in spec.runtime.argsOverride"
_SERVICE_WORDS: Final = {
    "use spec.scaling.scaleDownStabilization": (
        "idleTimeout idleTime idle ttl keepAlive cooldown cooldownPeriod scaleDownDelay "
        "scaleDownDelaySeconds scaledownPeriod scaledownWindow unloadAfter"
    ),
    "use spec.scaling.min": "minReplicas minReplicaCount minScale",
    "use spec.scaling.max": "maxReplicas maxReplicaCount maxScale",
    "use spec.scaling.min and spec.scaling.max": "replicas replicaCount",
    "use spec.scaling": "autoscaling",
    "use spec.scaling.target": "targetRequests targetConcurrency scaleTarget containerConcurrency",
    "use spec.scaling.activationTimeout": "startupTimeout healthCheckTimeout loadTimeout coldStartTimeout",
    "use spec.resources.accelerators": (
        "gpu gpus gpuCount numGpus npu npus accelerator nvidia.com/gpu amd.com/gpu resourceProfile"
    ),
    "use spec.model.source.uri": "url modelUrl storageUri modelUri modelId modelPath repo repoId",
    "use spec.model.source.secretRef, with the key token": "token hfToken",
    "use spec.model.servedNames, or an LLMGateway's spec.aliases": "servedModelName alias aliases",
    "use spec.runtime.argsOverride": "args extraArgs engineArgs flags",
    "use spec.runtime.name, the name of an InferenceRuntime": "engine backend",
    "it belongs in the InferenceRuntime, under spec.container": "image command cmd",
    "set it in spec.podTemplate or in the InferenceRuntime": "env nodeSelector tolerations affinity volumes",
    "use spec.cache.size": "storage pvcStorage",
    "use spec.endpoint.authentication": "apiKey apiKeys",
    _ENGINE_FLAG: (
        "maxModelLen contextLength contextSize ctxSize numCtx tensorParallelSize gpuMemoryUtilization "
        "dtype quantization"
    ),
}
_RUNTIME_WORDS: Final = {
    "use spec.family": "engine backend",
    "use spec.container.command": "cmd entrypoint",
    "use spec.container.port.containerPort": "ports",
    "use spec.container": "containers",
    "use spec.accelerator.resourceName": "gpu gpus",
    "use spec.health.readiness": "readinessProbe checkEndpoint",
    "use spec.health.liveness": "livenessProbe",
    "use spec.health.startup": "startupProbe",
    "it belongs in the LLMService": "resources model scaling",
}


def _plain(name: str) -> str:
    return name.lower().replace("_", "").replace("-", "")


_HINTS: Final[Mapping[str, Mapping[str, str]]] = {
    kind: {_plain(word): hint for hint, words in table.items() for word in words.split()}
    for kind, table in (("LLMService", _SERVICE_WORDS), ("InferenceRuntime", _RUNTIME_WORDS))
}


def unknown_field(kind: str, schema: Schema, path: Path) -> str:
    """The message for the unknown field at `path` of an object with this schema."""
    name = _plain(str(path[-1]))
    siblings = {_plain(known): known for known in schema_at(schema, path[:-1]).get("properties", {})}
    if name in siblings:
        return f"unknown field; did you mean {siblings[name]}?"
    if path[0] != "metadata" and (hint := _HINTS.get(kind, {}).get(name)):
        return f"unknown field; {hint}"
    if (kind, path[:-1]) == ("LLMService", ("spec", "resources")) and name in {"limits", "requests"}:
        return "unknown field; write accelerators, cpu and memory directly under spec.resources"
    places = [
        place for place in _fields(schema["properties"]["spec"], ("spec",)) if _plain(place[-1]) == name
    ]
    if len(places) == 1:
        return f"unknown field; it belongs at {format_path(places[0])}"
    close = difflib.get_close_matches(name, siblings, n=1, cutoff=0.65)
    return f"unknown field; did you mean {siblings[close[0]]}?" if close else "unknown field"


def _fields(schema: Schema, path: tuple[str, ...]) -> Iterator[tuple[str, ...]]:
    """The paths of all fields below an object, outside lists."""
    for name, inner in schema.get("properties", {}).items():
        yield (*path, name)
        yield from _fields(inner, (*path, name))
