"""Whether a replica can run on a node, by what the scheduler never gives way on. Pure.

Room is not looked at: that is what turns are about.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from noctaya_operator.kube.objects import Object, labels_of

_KEEPS_OFF: Final = frozenset({"NoSchedule", "NoExecute"})
_CORDONED: Final = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}


def can_run(pod: Mapping[str, Any], node: Object, volumes: Iterable[Object] = ()) -> bool:
    """Whether selectors, affinity, taints and its PersistentVolumes let a Pod spec onto a node."""
    affinity = (pod.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    return (
        (pod.get("nodeSelector") or {}).items() <= labels_of(node).items()
        and (required is None or _selects(required, node))
        and can_mount(node, volumes)
        and all(tolerated(taint, pod.get("tolerations") or ()) for taint in _taints(node))
    )


def is_discouraged(pod: Mapping[str, Any], node: Object) -> bool:
    """Whether a taint makes the node the scheduler's last choice for a Pod spec."""
    soft = (taint for taint in node["spec"].get("taints") or () if taint.get("effect") == "PreferNoSchedule")
    return not all(tolerated(taint, pod.get("tolerations") or ()) for taint in soft)


def can_mount(node: Object, volumes: Iterable[Object]) -> bool:
    """Whether the affinity of these PersistentVolumes admits a node."""
    places = ((volume["spec"].get("nodeAffinity") or {}).get("required") for volume in volumes)
    return all(_selects(selector, node) for selector in places if selector is not None)


def runs_like(pod: Mapping[str, Any], node: str, other: Mapping[str, Any]) -> bool:
    """The same without knowing the node: whether `other`, which runs there, asks no less of it."""
    selector, tolerations = pod.get("nodeSelector") or {}, pod.get("tolerations") or []
    labels = other.get("nodeSelector") or {}
    return (
        all(any(_implied(term, node, labels, met) for term in _node_terms(pod)) for met in _node_terms(other))
        and selector.items() <= labels.items()
        and all(toleration in tolerations for toleration in other.get("tolerations") or [])
    )


def required_values(pod: Mapping[str, Any], label: str) -> list[str]:
    """List the values of a label that a Pod spec names for its node; empty if it may take others too."""
    if value := (pod.get("nodeSelector") or {}).get(label):
        return [value]
    values: set[str] = set()
    for term in _node_terms(pod):
        expressions = term.get("matchExpressions") or ()
        lists = [
            set(each["values"]) for each in expressions if (each["key"], each["operator"]) == (label, "In")
        ]
        if not lists:
            return []
        values |= set.intersection(*lists)
    return sorted(values)


def _node_terms(pod: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """The alternatives of a Pod's required node affinity; one without requirements when it has none."""
    affinity = (pod.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
    return required.get("nodeSelectorTerms") or [{}]


def _implied(term: Mapping[str, Any], node: str, labels: Mapping[str, str], met: Mapping[str, Any]) -> bool:
    """Whether a term holds on a node that has at least `labels` and meets the term `met`."""
    return all(_holds(field, {"metadata.name": node}) for field in term.get("matchFields") or ()) and all(
        requirement in (met.get("matchExpressions") or ())
        or (requirement.get("key") in labels and _holds(requirement, labels))
        for requirement in term.get("matchExpressions") or ()
    )


def _taints(node: Object) -> list[Mapping[str, Any]]:
    spec = node.get("spec") or {}
    taints = [taint for taint in spec.get("taints") or () if taint.get("effect") in _KEEPS_OFF]
    return [*taints, _CORDONED] if spec.get("unschedulable") else taints


def tolerated(taint: Mapping[str, Any], tolerations: Iterable[Mapping[str, Any]]) -> bool:
    """Whether one of the tolerations matches a taint, for however long."""
    return any(
        toleration.get("effect") in {None, "", taint.get("effect")}
        and toleration.get("key") in {None, "", taint.get("key")}
        and (
            toleration.get("operator") == "Exists"
            or (toleration.get("value") or "") == (taint.get("value") or "")
        )
        for toleration in tolerations
    )


def selects_pod(term: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Whether a term of Pod affinity selects a Pod with these labels, in whichever namespace."""
    selector = term.get("labelSelector")
    return (
        selector is not None
        and (selector.get("matchLabels") or {}).items() <= labels.items()
        and all(_holds(each, labels) for each in selector.get("matchExpressions") or ())
    )


def _selects(selector: Mapping[str, Any], node: Object) -> bool:
    """Whether any term of a NodeSelector holds; a term without conditions never does."""
    name = {"metadata.name": str(node["metadata"]["name"])}
    return any(
        (term.get("matchExpressions") or term.get("matchFields"))
        and all(_holds(each, labels_of(node)) for each in term.get("matchExpressions") or ())
        and all(_holds(each, name) for each in term.get("matchFields") or ())
        for term in selector.get("nodeSelectorTerms") or ()
    )


def _holds(requirement: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    value = labels.get(str(requirement.get("key")))
    values: Sequence[str] = requirement.get("values") or ("",)
    operator = str(requirement.get("operator"))
    if operator in {"In", "NotIn"}:
        return (value in values) == (operator == "In")
    if operator in {"Exists", "DoesNotExist"}:
        return (value is not None) == (operator == "Exists")
    least, most = (values[0], value) if operator == "Gt" else (value, values[0])
    return _number(least) < _number(most)


def _number(text: str | None) -> float:
    """Not a number is neither more nor less than anything."""
    try:
        return int(text or "")
    except ValueError:
        return float("nan")
