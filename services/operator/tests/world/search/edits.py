"""Edits, drawn from the schemas of the CRDs. A new field is tried as soon as it is in a schema.

A schema can't say which images or Secrets exist, so `MEANINGFUL` has values for the fields that name such
things. Any word in a value may also get a typo.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from typing import Any

from hypothesis import strategies as st
from noctaya_api.structural import structural_schema
from noctaya_operator.kube.objects import Object

from world import GPU
from world.outside import Outside
from world.search.manifests import GATEWAY, KINDS, RUNTIMES, SERVICES, changed, field
from world.search.story import Changes

NOT_SIMULATED = {
    "scaling.standby": "the world's supervisor is only a sketch",
    "accelerator.deviceClassName": "the world has no dynamic resource allocation",
    "scaling.externalScaler": "the world has no TLS",
    "externalScaler": "the world has no TLS",
    "remoteModels": "the world has no providers",
    "family": "the images of stories have vLLM's command line",
    "model.task": "the world's clients only chat",
}


def _serving(**fields: Any) -> Object:
    return {"containers": [{"name": "serving", **fields}]}


def mounting(**volume: Object) -> Object:
    mounts = _serving(volumeMounts=[{"name": "extra", "mountPath": "/extra"}])
    return {"spec": mounts | {"volumes": [{"name": "extra", **volume}]}}


def variants(**repositories: str) -> list[Object]:
    return [{"name": name, "adapter": {"uri": f"hf://org/{each}"}} for name, each in repositories.items()]


_KEYS = [{"secretRef": {"name": name, "key": "key"}} for name in ("keys", "new-keys")]
_FLAGS = [["--max-model-len", "8192"], ["--max-model-len", "65536"], ["--max-modle-len", "8192"]]
_FLAGS += [["--trust-remote-code"]]
HOURS = {"name": "morning", "start": "30 8 * * *", "end": "0 10 * * *", "timeZone": "UTC"}
DAY = HOURS | {"name": "day", "start": "0 0 * * *", "end": "59 23 * * *"}
MEANINGFUL: dict[str, list[Any]] = {
    "container.image": [name for name in Outside().images if "/engine:" in name],
    "container.args": [["{{ .Model.Path }}", *flags] for flags in _FLAGS],
    "container.env": [
        [{"name": "VLLM_ALLOW_LONG_MAX_MODEL_LEN", "value": "1"}],
        [{"name": "HF_TOKEN", "valueFrom": {"secretKeyRef": {"name": "hub", "key": "HF_TOKEN"}}}],
    ],
    "accelerator.resourceName": [GPU],
    "accelerator.nodeSelector": [{"pool": "gpu"}],
    "accelerator.nodeSelectorIn": [{"kubernetes.io/hostname": ["gpu-1", "gpu-2", "gpu-3"]}],
    "accelerator.scheduler.queue": ["team"],
    "podTemplate": [
        mounting(configMap={"name": "templates"}),
        mounting(secret={"secretName": "hub"}),
        mounting(persistentVolumeClaim={"claimName": "models"}),
        {"spec": _serving(resources={"requests": {"memory": "640Gi"}})},
    ],
    "model.source": [
        *({"uri": uri} for uri in (*Outside().sources, "pvc://models/new")),
        {"uri": "hf://org/gated", "secretRef": {"name": "hub"}},
        {"uri": "s3://bucket/model", "secretRef": {"name": "s3"}},
    ],
    "model.source.secretRef": [{"name": "hub"}],
    "model.servedNames": [["assistant"]],
    "variants": [
        variants(sql="sql"),
        variants(sql="sql", law="law"),
        variants(sql="law", law="sql"),
        variants(sql="sql", law="deep"),
        variants(sql="sql", law="narrow"),
        [{"name": "exact", "overrides": {"temperature": 0}}],
    ],
    "runtime.name": list(RUNTIMES),
    "runtime.argsOverride": _FLAGS,
    "resources.accelerators": [2, 4],
    "resources.memory": ["256Mi", "40Gi", "640Gi"],
    "resources.fraction.memory": ["12Gi", "20Gi"],
    "cache.storageClassName": ["shared"],
    "cache.claimName": ["models"],
    "imagePullSecrets": [[{"name": "registry"}]],
    "scaling.schedules": [[HOURS | {"min": 1}], *([each | {"asleep": True}] for each in (HOURS, DAY))],
    "endpoint.authentication": _KEYS,
    "endpoint.fallback": [SERVICES[1]],
    "authentication": _KEYS,
    "labels.gateway": [GATEWAY],
}
_USUAL = (
    "container.image",
    "model.source",
    "resources.accelerators",
    "scaling.schedules",
    "labels.gateway",
    "authentication",
)
"""What owners change most: the engine, the weights, the size, the hours, and who may ask."""
_TEXTS = ["45s", "10m", "/other", "other", "https://example.com"]
_QUANTITIES = ["2", "8Gi", "100Gi"]
_NOT_NAMES = {"serving", "extra", "/extra"}


@cache
def fields_of(name: str) -> dict[str, Object]:
    """The schema of each field of an object, by its path."""
    found = dict(_walk(structural_schema(KINDS[name])["properties"]["spec"], ""))
    return found | ({"labels.gateway": {"type": "string"}} if name in SERVICES else {})


def _walk(schema: Object, prefix: str) -> Iterator[tuple[str, Object]]:
    for name, child in schema.get("properties", {}).items():
        path = prefix + name
        if path not in NOT_SIMULATED:
            yield path, child
            yield from _walk(child, f"{path}.")


def values_of(schema: Object) -> st.SearchStrategy[Any]:
    match schema:
        case {"enum": choices}:
            return st.sampled_from(choices)
        case {"x-kubernetes-int-or-string": True}:
            return st.sampled_from(_QUANTITIES)
        case {"type": "boolean"}:
            return st.booleans()
        case {"type": "integer" | "number"}:
            least = max(0, schema.get("minimum", 0))
            return st.sampled_from([least, least + 1, least + 2])
        case {"type": "string"}:
            return st.sampled_from(
                [text for text in _TEXTS if re.search(schema.get("pattern", ""), text)] or [""]
            )
        case {"items": item}:
            return values_of(item).map(lambda value: [value])
        case {"properties": members}:
            return st.fixed_dictionaries(
                {name: values_of(members[name]) for name in schema.get("required", ())}
            )
    return st.just({"other": SERVICES[0]})


def typos(value: Any) -> Iterator[Any]:
    """Yield a value with each of its names misspelt in turn."""
    if isinstance(value, dict):
        for name, member in value.items():
            yield from (value | {name: typo} for typo in typos(member))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from ([*value[:index], typo, *value[index + 1 :]] for typo in typos(item))
    elif isinstance(value, str) and value[:1].islower() and value not in _NOT_NAMES:
        yield f"{value}s"


def _stated(manifest: Object, path: str) -> list[Changes]:
    """List what may happen to a field that has a value: it is removed, or misspelt."""
    value = field(manifest, path)
    return [] if value is None else [{path: each} for each in (None, *typos(value))]


@st.composite
def _any_edit(draw: st.DrawFn, manifest: Object, favourites: list[str]) -> Changes:
    fields = fields_of(manifest["metadata"]["name"])
    named = [path for path in fields if path in MEANINGFUL]
    match draw(st.sampled_from(["usual"] * 4 + ["favourite", "meaningful"] * 2 + ["stated", "any"])):
        case "usual":
            path = draw(st.sampled_from([path for path in _USUAL if path in fields]))
            return {path: draw(st.sampled_from([None, *MEANINGFUL[path]]))}
        case "favourite":
            path = draw(st.sampled_from([path for path in favourites if path in fields] or named))
            misspelt = [typo for value in MEANINGFUL[path] for typo in typos(value)]
            return {path: draw(st.sampled_from([None, *MEANINGFUL[path], *misspelt]))}
        case "meaningful":
            return draw(st.sampled_from([{path: value} for path in named for value in MEANINGFUL[path]]))
        case "stated":
            return draw(st.sampled_from([edit for path in fields for edit in _stated(manifest, path)]))
    path = draw(st.sampled_from(list(fields)))
    return {path: draw(values_of(fields[path]))}


@st.composite
def edits_of(draw: st.DrawFn, manifest: Object, favourites: list[str]) -> Changes:
    """An edit that the API server accepts; empty if a few draws have found none.

    A story edits its `favourites` again and again, so that edits of the same fields meet.
    """
    for _ in range(10):
        edit = draw(_any_edit(manifest, favourites))
        if changed(manifest, edit) != manifest:
            return edit
    return {}
