"""Services with standby: their namespaces, devices, isolation and resident replicas."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final

from noctaya_api import names
from noctaya_api.keep import KeepError, keep_of
from noctaya_api.v1alpha1.llmservice_status import StandbyState
from noctaya_core.pod_template.merge import container_of
from noctaya_core.pod_template.shape import REQUIRED
from noctaya_core.standby.problems import pod_security_complaint

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.objects import path_of, read_engines
from noctaya_cli.doctor.key_checks import admits_others, ingress_policies, read_policies
from noctaya_cli.nodes.offers import Pool, read_nodes
from noctaya_cli.text.status_text import failures_text
from noctaya_cli.text.words import listed
from noctaya_cli.views.finding import Finding, good, look, problem, warning
from noctaya_cli.views.objects import Object, field
from noctaya_cli.views.service_view import ServiceView, view_of

AREA: Final = "standby"


def check_standby(cluster: Reader, services: list[Object], *, now: datetime) -> Iterator[Finding]:
    """What conditions don't say of services with standby; nothing where there is none."""
    using = [(view, raw) for raw in services if (view := view_of(raw)).standby_period]
    if not using:
        return
    views = [view for view, _ in using]
    findings = [
        *look(AREA, lambda: _namespaces(cluster, views)),
        *look(AREA, lambda: _engines(cluster, views)),
        *_residents(views),
        *_pins(using, now),
    ]
    resident = sum(bool(view.standby) for view in views)
    yield from findings or [good(AREA, f"{resident} of {len(views)} models with standby are resident")]


def _namespaces(cluster: Reader, views: Sequence[ServiceView]) -> Iterator[Finding]:
    for namespace in sorted({view.namespace for view in views}):
        labels = field(cluster.get(f"{core_path('namespaces')}/{namespace}"), "metadata", "labels")
        if found := pod_security_complaint(namespace, labels):
            yield problem(AREA, f"standby {found.cause}", remedy=found.remedy_sentence)


def _engines(cluster: Reader, views: Sequence[ServiceView]) -> Iterator[Finding]:
    wanted, pods = {_label(view) for view in views}, read_engines(cluster)
    own = {name: pod for name, pod in pods.items() if name in wanted}
    yield from look(AREA, lambda: _isolation(cluster, own))
    yield from _devices(cluster, own, {name: pod for name, pod in pods.items() if name not in own})


def _isolation(cluster: Reader, pods: dict[str, Object]) -> Iterator[Finding]:
    policies = read_policies(cluster)
    for name, pod in pods.items():
        restricting = ingress_policies(pod, policies[name.partition("/")[0]])
        if not restricting:
            what = f"{name}: no NetworkPolicy keeps other Pods from its engine and supervisor"
            yield problem(AREA, what, remedy="The operator creates one: see its findings above.")
        elif wide := [path_of(policy) for policy in restricting if admits_others(policy, pod)]:
            what = (
                f"{name}: NetworkPolicy {listed(wide)} admits more than gateways to its engine or supervisor"
            )
            yield warning(AREA, what, remedy="Narrow it, or leave this service's Pods out of its selector.")


def _selects(pod: Object, node: Pool) -> bool:
    """Tell whether a node meets a Pod's selector, and the lists of values in its required affinity."""
    terms = field(pod, "spec", "affinity", "nodeAffinity", REQUIRED).get("nodeSelectorTerms") or [{}]
    alternatives = (
        {each["key"]: each["values"] for each in term.get("matchExpressions", ()) if each["operator"] == "In"}
        for term in terms
    )
    return node.matches(field(pod, "spec", "nodeSelector")) and any(map(node.matches, alternatives))


def _devices(cluster: Reader, own: dict[str, Object], others: dict[str, Object]) -> Iterator[Finding]:
    users = defaultdict(list)
    for name, pod in own.items():
        for resource in _accelerators(pod):
            users[resource].append(name)
    nodes = read_nodes(cluster.items(core_path("nodes"))) if users else ()
    for resource, services in users.items():
        suitable = [
            node
            for node in nodes
            if resource in node.accelerators and any(_selects(own[name], node) for name in services)
        ]
        shares = sum(node.accelerators[resource].pods for node in suitable)
        if not shares:
            yield problem(
                AREA,
                f"{listed(services)}: no suitable node offers {resource}",
                remedy="Turn on time-slicing in the device plugin, or correct the runtime's accelerator.",
            )
        elif shares < sum(_accelerators(own[name])[resource] for name in services):
            yield warning(
                AREA,
                f"{len(services)} models with standby share {shares} x {resource}, so some need full starts",
                remedy="Raise the replicas of the device plugin's time-slicing, if memory allows.",
            )
        if split := [node.name for node in suitable if node.accelerators[resource].mps]:
            yield problem(
                AREA,
                f"{listed(split)}: MPS limits each Pod to a part of the memory of {resource}",
                remedy="Use time-slicing: with standby, the model that is awake needs most of the device.",
            )
        lockless = [
            name
            for name, pod in others.items()
            if resource in _accelerators(pod) and any(_selects(pod, node) for node in suitable)
        ]
        if lockless:
            yield warning(
                AREA,
                f"{listed(lockless)}: uses {resource} without standby, and may take memory that wakes need",
                remedy="Set spec.scaling.standby there too, or move it to another accelerator.",
            )


def _residents(views: Sequence[ServiceView]) -> Iterator[Finding]:
    for view in views:
        where = f"{view.name} -n {view.namespace}"
        if failures := failures_text(view.standby):
            yield warning(
                AREA,
                f"{_label(view)}: {failures}, which cost full starts",
                remedy=f"Read `noctaya logs {where}`. If memory ran out, lower the engine's share of the "
                "device, or raise spec.resources.memory.",
            )
        if view.standby.get("state") == StandbyState.UNKNOWN:
            yield warning(
                AREA,
                f"{_label(view)}: no gateway reports its supervisor, so requests may be held",
                remedy=f"If it lasts, check its NetworkPolicies, and run `noctaya explain {where}`.",
            )


def _pins(services: Sequence[tuple[ServiceView, Object]], now: datetime) -> Iterator[Finding]:
    for view, raw in services:
        try:
            keep = keep_of(field(raw, "metadata", "annotations"))
        except KeepError:
            continue  # its condition says so
        device = view.standby.get("device")
        if keep is None or keep.asleep or keep.yielding or not keep.holds(now) or device in {None, "cpu"}:
            continue
        if blocked := [
            _label(each) for each, _ in services if each is not view and each.standby.get("device") == device
        ]:
            yield warning(
                AREA,
                f"{_label(view)} is pinned, so {listed(blocked)} can't wake on {device}",
                remedy=f"`noctaya unpin {view.name} -n {view.namespace}` lets them take turns.",
            )


def _accelerators(pod: Object) -> dict[str, int]:
    """How many of each extended resource an engine's container has."""
    limits = field(container_of(pod, names.CONTAINER_SERVING), "resources", "limits")
    return {name: int(each) if str(each).isdecimal() else 1 for name, each in limits.items() if "/" in name}


def _label(view: ServiceView) -> str:
    return f"{view.namespace}/{view.name}"
