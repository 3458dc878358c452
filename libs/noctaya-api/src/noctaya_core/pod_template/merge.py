"""Strategic merge of Pod templates: objects by field, lists by their merge key, other lists as a whole.

New list items follow the existing ones. So the main container stays the first, init containers find the
weights, and a variable can refer to those of the runtime.
"""

from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import Any

from noctaya_api.structural import Path

from noctaya_core.pod_template.shape import PATCH, REQUIRED, field_of, merge_key

_Object = dict[str, Any]


def merge_templates(rendered: Mapping[str, Any], templates: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """A copy of the PodTemplateSpec `rendered` with templates merged over it; the last one wins.

    The tolerations and the required affinity of `rendered` stay in force: they lead a Pod to its accelerator
    and its weights. The templates must be free of `refusals.template_problems`.
    """
    merged = deepcopy(dict(rendered))
    for template in templates:
        merged = _merge_object(merged, template, ())
    pod, original = merged.setdefault("spec", {}), rendered.get("spec", {})
    _keep_tolerations(pod, deepcopy(original.get("tolerations", [])))
    _keep_affinity(pod, deepcopy(original.get("affinity", {})))
    return merged


def container_of(template: Mapping[str, Any], name: str) -> dict[str, Any]:
    """The container of that name in a template; empty when there is none."""
    containers = template.get("spec", {}).get("containers", ())
    return next((item for item in containers if item["name"] == name), {})


def _merge(base: Any, patch: Any, path: Path) -> Any:
    if isinstance(patch, dict):
        return _merge_object(base if isinstance(base, dict) else {}, patch, path)
    if not isinstance(patch, list):
        return patch
    if not merge_key(path, {}):
        return [_merge(None, item, path) for item in patch if not _deletes(item)]
    items = {merge_key(path, item): item for item in base or ()}
    for item in patch:
        key = merge_key(path, item)
        if _deletes(item):
            items.pop(key, None)
        else:
            items[key] = _merge(items.get(key), item, path)
    return list(items.values())


def _merge_object(base: _Object, patch: Mapping[str, Any], path: Path) -> _Object:
    merged = {} if patch.get(PATCH) == "replace" else dict(base)
    if field_of(path) in {"spec.volumes", "spec.resourceClaims", "spec.containers.env"} and len(patch) > 1:
        # These have a name and exactly one source, so another source replaces the former one.
        merged = {name: value for name, value in merged.items() if name in patch and name != "valueFrom"}
    for name, value in patch.items():
        if _deletes(value):
            merged.pop(name, None)
        elif name != PATCH:
            merged[name] = _merge(merged.get(name), value, (*path, name))
    return merged


def _deletes(value: Any) -> bool:
    return value is None or (isinstance(value, dict) and value.get(PATCH) == "delete")


def _keep_tolerations(pod: _Object, original: list[_Object]) -> None:
    def taint(toleration: _Object) -> list[Any]:
        return [toleration.get(field) for field in ("key", "value", "effect")]

    given = pod.get("tolerations", [])
    if missing := [item for item in original if taint(item) not in map(taint, given)]:
        pod["tolerations"] = [*missing, *given]


def _keep_affinity(pod: _Object, original: _Object) -> None:
    if terms := original.get("podAffinity", {}).get(REQUIRED):
        affinity = pod.setdefault("affinity", {}).setdefault("podAffinity", {})
        affinity[REQUIRED] = _union(terms, affinity.get(REQUIRED, []))
    if terms := original.get("nodeAffinity", {}).get(REQUIRED, {}).get("nodeSelectorTerms"):
        selector = pod.setdefault("affinity", {}).setdefault("nodeAffinity", {}).setdefault(REQUIRED, {})
        given = selector.get("nodeSelectorTerms") or [{}]
        if given != terms:
            # Node selector terms are alternatives, so each one needs the requirements of both sides.
            selector["nodeSelectorTerms"] = [_both(term, other) for term in terms for other in given]


def _both(term: _Object, other: _Object) -> _Object:
    shared = [field for field in ("matchExpressions", "matchFields") if field in term and field in other]
    return term | other | {field: _union(term[field], other[field]) for field in shared}


def _union(first: list[Any], second: list[Any]) -> list[Any]:
    return [*first, *(item for item in second if item not in first)]
