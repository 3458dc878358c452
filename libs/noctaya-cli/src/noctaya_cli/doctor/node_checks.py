"""Accelerator nodes: whether their devices can be used, and whether rented nodes can go and come back."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_api.duration import parse_duration

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.autoscalers import read_autoscalers, read_optional
from noctaya_cli.cluster.node_keepers import Autoscalers, Keeper, pod_keepers
from noctaya_cli.cluster.objects import OURS, path_of, seconds_since
from noctaya_cli.cluster.pods import gateway_pods, is_ready
from noctaya_cli.cluster.status import ask_gateways
from noctaya_cli.doctor.card_checks import check_shared_cards
from noctaya_cli.doctor.device_checks import demands_of, read_runtimes
from noctaya_cli.doctor.reach_checks import check_reach
from noctaya_cli.errors import NotAllowed
from noctaya_cli.nodes.autoscaling import late_labels
from noctaya_cli.nodes.labels import NVIDIA_GPU, product_label
from noctaya_cli.nodes.offers import vendor_of
from noctaya_cli.text.words import counted, listed
from noctaya_cli.views.finding import Finding, good, look, unknown, warning
from noctaya_cli.views.next_sleep import Cause, next_sleep, sleep_text
from noctaya_cli.views.objects import Object, field, key_of
from noctaya_cli.views.service_view import ServiceView, view_of

AREA: Final = "nodes"
PLUGIN_GRACE: Final = 600.0
"""Seconds that a ready node may take to install its driver and start its device plugin."""


def check_nodes(cluster: Reader, services: Sequence[Object], *, now: datetime) -> Iterator[Finding]:
    """Check the accelerator nodes, and the runtimes that must bring such nodes back."""
    nodes = cluster.items(core_path("nodes"))
    autoscalers = read_autoscalers(cluster)
    with_dra = nodes_with_dra(cluster)
    accelerated = [
        node
        for node in nodes
        if (_has_accelerator(node) or key_of(node)[1] in with_dra)
        and not field(node, "metadata").get("deletionTimestamp")
    ]
    for node in accelerated:
        if key_of(node)[1] not in with_dra:
            yield from _check_plugin(node, now)
    yield from look(AREA, partial(_check_selectors, cluster, services, nodes, autoscalers))
    yield from look(AREA, partial(check_shared_cards, cluster, services, nodes))
    if accelerated:
        yield from _check_use(cluster, services, accelerated, autoscalers, now)
    fixed = [node for node in accelerated if is_ready(node) and not autoscalers.of(node)]
    if fixed and services:
        yield from look(AREA, partial(check_reach, cluster, services, fixed))


def nodes_with_dra(cluster: Reader) -> set[str | None]:
    """Name the nodes whose accelerators a DRA driver publishes."""
    slices = read_optional(cluster, core_path("resourceslices", group="resource.k8s.io/v1"))
    return {
        field(each, "spec").get("nodeName")
        for each in slices
        if vendor_of(str(field(each, "spec").get("driver")))
    }


def offers_devices(node: Object) -> bool:
    """Tell whether a device plugin offers accelerators of a node."""
    offered = field(node, "status", "allocatable")
    # A node may offer its cards under a name of its own, for example to virtual machines.
    is_renamed = any(key.startswith("nvidia.com/") and str(amount) != "0" for key, amount in offered.items())
    return is_renamed or _devices(offered) > 0


def _devices(amounts: Object) -> int:
    """Count the accelerators among a node's or a container's resources."""
    return sum(int(amount) for name, amount in amounts.items() if vendor_of(name) and str(amount).isdigit())


def _has_accelerator(node: Object) -> bool:
    labels = field(node, "metadata", "labels")
    return bool(_devices(field(node, "status", "capacity")) or product_label(NVIDIA_GPU, labels))


def _check_plugin(node: Object, now: datetime) -> Iterator[Finding]:
    """Find a ready node that offers none of its accelerators."""
    status, name = field(node, "status"), key_of(node)[1]
    if not is_ready(node) or offers_devices(node):
        return
    ready = next(each for each in status["conditions"] if each.get("type") == "Ready")
    if count := _devices(field(status, "capacity")):
        what = f"{name} has {counted(count, 'accelerator')} and offers none"
    elif seconds_since(ready.get("lastTransitionTime"), now) > PLUGIN_GRACE:
        what = f"{name} has the label of a GPU and offers no GPU"
    else:
        return
    yield warning(
        AREA,
        f"{what}, so its device plugin or its driver does not work",
        remedy=f"Find the plugin's Pod with `kubectl get pods -A --field-selector spec.nodeName={name}`, and "
        "read its log. If there is none, install the plugin and let it tolerate the node's taints.",
    )


def _check_selectors(
    cluster: Reader, services: Sequence[Object], nodes: Sequence[Object], autoscalers: Autoscalers
) -> Iterator[Finding]:
    """Find the runtimes in use that select rented nodes by a label that only a running node has."""
    if not (autoscalers.node_pools or autoscalers.groups or any(map(autoscalers.of, nodes))):
        return
    declared = {
        label
        for pool in autoscalers.node_pools.values()
        for label in (
            *field(pool, "template", "metadata", "labels"),
            *(each.get("key") for each in field(pool, "template", "spec").get("requirements") or ()),
        )
    }
    for name, runtime in read_runtimes(cluster).items():
        accelerator = runtime.spec.accelerator
        late = [label for label in late_labels(accelerator.node_labels) if label not in declared]
        matching = (node for node in nodes if accelerator.selects(field(node, "metadata", "labels")))
        if late and all(map(autoscalers.of, matching)) and any(demands_of(services, {name: runtime})):
            yield warning(
                AREA,
                f"runtime {name} selects nodes by {listed(late)}, which only a running node has, so a pool "
                "at zero may never get a node for it",
                remedy="Put the pool's name, the instance type or the cloud's GPU label into its "
                "accelerator.nodeSelector, or declare the label in the pool's template.",
            )


def _check_use(
    cluster: Reader,
    services: Sequence[Object],
    nodes: Sequence[Object],
    autoscalers: Autoscalers,
    now: datetime,
) -> Iterator[Finding]:
    """Name each node without a model. Only a rented node gets a warning, since a fixed node can't go."""
    views = {view.key: view for view in map(view_of, services)}
    namespaces = sorted({namespace for namespace, _ in views})
    models: dict[str, list[ServiceView]] = {}
    for pod in _read_pods(cluster, namespaces, labels=f"{OURS},{names.LABEL_RUNTIME}")[0]:
        if view := views.get((key_of(pod)[0], _service_of(pod))):
            models.setdefault(field(pod, "spec").get("nodeName", ""), []).append(view)
    rented = [node for node in nodes if autoscalers.of(node)]
    free = [key_of(node)[1] for node in nodes if key_of(node)[1] not in models and not autoscalers.of(node)]
    yield good(
        AREA,
        f"{counted(len(nodes), 'accelerator node')}, {len(rented)} of them from an autoscaler"
        + (f"; no model runs on {listed(free)}" if free else ""),
    )
    budgets = read_optional(cluster, core_path("poddisruptionbudgets", group="policy/v1")) if rented else []
    for node in rented:
        if running := models.get(name := key_of(node)[1]):
            yield from look(AREA, partial(_check_idle_models, cluster, name, running, now))
            continue
        pods, complete = _read_pods(cluster, namespaces, fields=f"spec.nodeName={name}")
        head, autoscaler = f"{name} has no model", autoscalers.of(node)
        keepers = pod_keepers(pods, autoscaler, budgets, now)
        if working := next(filter(_needs_node, pods), None):
            yield good(AREA, f"{head}, but Pod {path_of(working)} works on it")
        elif keeper := autoscalers.setting_that_keeps(node) or next(iter(keepers), None):
            more = f"; {counted(len(keepers), 'Pod')} must leave in all" if len(keepers) > 1 else ""
            yield warning(AREA, f"{head}, and {keeper.what}{more}", remedy=keeper.remedy)
        elif complete:
            yield good(AREA, f"{head}, and no Pod keeps {autoscaler} from removing it")
        else:
            yield unknown(AREA, f"{head}; a Pod that you may not list could keep it")


class NodeUse(NamedTuple):
    """Why a node stays. `is_complete` says whether all its Pods could be listed."""

    working: Object | None
    keeper: Keeper | None
    is_complete: bool


def read_node_use(
    cluster: Reader, node: Object, autoscalers: Autoscalers, namespace: str, now: datetime
) -> NodeUse:
    """Find a Pod that works on a node, and whatever else keeps the node."""
    pods, complete = _read_pods(cluster, [namespace], fields=f"spec.nodeName={key_of(node)[1]}")
    budgets = read_optional(cluster, core_path("poddisruptionbudgets", group="policy/v1"))
    keepers = pod_keepers(pods, autoscalers.of(node) or "the autoscaler", budgets, now)
    keeper = autoscalers.setting_that_keeps(node) or next(iter(keepers), None)
    return NodeUse(next(filter(_needs_node, pods), None), keeper, complete)


def _read_pods(
    cluster: Reader, namespaces: Sequence[str], *, labels: str = "", fields: str = ""
) -> tuple[list[Object], bool]:
    """List active Pods, and say whether those are all. Without that right, list only `namespaces`."""
    try:
        pods, complete = cluster.items(core_path("pods"), labels=labels, fields=fields), True
    except NotAllowed:
        pods, complete = [], False
        for namespace in namespaces:
            with suppress(NotAllowed):
                pods += cluster.items(core_path("pods", namespace), labels=labels, fields=fields)
    active = [
        pod
        for pod in pods
        if field(pod, "status").get("phase") not in {"Succeeded", "Failed"}
        and not field(pod, "metadata").get("deletionTimestamp")
    ]
    return active, complete


def _service_of(pod: Object) -> str:
    return str(field(pod, "metadata", "labels").get(names.LABEL_LLMSERVICE, ""))


def _needs_node(pod: Object) -> bool:
    """Tell a Pod that uses an accelerator, or downloads a model's weights, from other Pods."""
    spec = field(pod, "spec")
    devices = any(_devices(field(each, "resources", "limits")) for each in spec.get("containers") or ())
    return devices or bool(spec.get("resourceClaims") or _service_of(pod))


def _check_idle_models(
    cluster: Reader, node: str, models: Sequence[ServiceView], now: datetime
) -> Iterator[Finding]:
    """Find a node whose models would all be asleep without `keepWarm` or `standby`."""
    scalings = [field(model.stored, "spec", "scaling") for model in models]
    if not all(each.get("keepWarm") or each.get("standby") for each in scalings):
        return
    pods = [pod for name in {model.namespace for model in models} for pod in gateway_pods(cluster, name)]
    stays = [_idle_stay(model, now) for model in ask_gateways(cluster, pods, models, clock=lambda: now)]
    if all(stays):
        yield warning(
            AREA,
            f"{node} is kept only by idle models: {listed(stays)}",
            remedy="To pay less, shorten or remove their scaling.keepWarm and scaling.standby. "
            "`noctaya stop` ends an idle model at once.",
        )


def _idle_stay(model: ServiceView, now: datetime) -> str:
    """Say how long an idle model stays; empty for a model that is in use, pinned or scheduled."""
    sleep = next_sleep(model, now)
    if sleep is None or sleep.cause is not Cause.IDLE:
        return ""
    usual = parse_duration(field(model.stored, "spec", "scaling").get("scaleDownStabilization", "5m"))
    if not (sleep.on_standby or (sleep.kept_warm and now.timestamp() - model.last_request.latest > usual)):
        return ""
    if sleep.is_never:
        return f"{'/'.join(model.key)} is kept {'on standby' if sleep.on_standby else 'warm'} for a year"
    stay = "is on standby, and is" if sleep.on_standby else "is kept warm, and sleeps"
    return f"{'/'.join(model.key)} {stay} {sleep_text(sleep, now)}"
