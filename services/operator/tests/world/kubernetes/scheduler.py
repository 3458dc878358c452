"""The scheduler, which takes the oldest Pod first, and HAMi's division of GPUs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

from noctaya_core.cluster import cards
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.resources import PODS, PVCS

from world.kubernetes.admission import GPU_MEMORY, HAMI_SCHEDULER
from world.kubernetes.queues import passes_kueue, passes_volcano, set_pod_group
from world.kubernetes.state import CORDON, GPU, Node, Pod, State, amount, selects, with_condition
from world.kubernetes.storage import claims_of, disk_of, provision, provisioning_trouble
from world.machine import monotonic

CARD_MIB = 24576
HAMI_SLOTS = 10
VOLUME_CONFLICT = "node(s) had volume node affinity conflict"
_COUNTED_BY_HAMI = {GPU_MEMORY, "nvidia.com/gpucores", "nvidia.com/gpumem-percentage"}
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def schedule(state: State) -> list[Pod]:
    """Place what can be placed, and return the Pods that lack only a node."""
    schedulers = {"default-scheduler", *state.add_ons, *(f"{name}-scheduler" for name in state.add_ons)}
    unplaced = []
    for pod in [pod for pod in state.pods.values() if pod.node is None]:
        if name := pod.spec.get("nodeName"):
            if name in state.nodes:
                _bind(state, pod, state.nodes[name])
            continue
        if not passes_kueue(state, pod):
            continue
        if pod.spec["schedulerName"] not in schedulers or not passes_volcano(state, pod):
            continue
        if trouble := _claim_trouble(state, pod):
            _refuse(state, pod, trouble)
            continue
        objections = {node: objections_of(state, pod, node) for node in state.nodes.values()}
        if suitable := [node for node, found in objections.items() if not found]:
            _bind(state, pod, max(suitable, key=lambda node: _score(state, pod, node)))
            continue
        counted = Counter(text for found in objections.values() for text in found)
        _refuse(state, pod, ", ".join(sorted(f"{number} {text}" for text, number in counted.items())))
        unplaced.append(pod)
    return unplaced


def allocatable(state: State, node: Node) -> dict[str, str]:
    units = node.gpus * (HAMI_SLOTS if "hami" in state.add_ons else 1)
    usual = {"cpu": node.cpu, "memory": node.memory, "pods": "110", "ephemeral-storage": "500Gi"}
    if node.gpu_memory is not None:
        usual[cards.GPU_MEMORY] = node.gpu_memory
    return usual | ({node.resource: str(units)} if units else {})


def objections_of(state: State, pod: Pod, node: Node) -> list[str]:
    """Say why a node does not take a Pod. The first filter that fails has the word."""
    if CORDON in node.taints and toleration_of(pod, CORDON) is None:
        return ["node(s) were unschedulable"]
    for taint in node.taints:
        if toleration_of(pod, taint) is None:
            return [f"node(s) had untolerated taint {{{taint['key']}: {taint.get('value', '')}}}"]
    spread = pod.spec.get("topologySpreadConstraints", ())
    if any(
        each["whenUnsatisfiable"] == "DoNotSchedule" and each["topologyKey"] not in node.labels
        for each in spread
    ):
        return ["node(s) didn't match pod topology spread constraints (missing required label)"]
    if not _is_selected(pod, node):
        return ["node(s) didn't match Pod's node affinity/selector"]
    if lacking := list(_lacking(state, pod, node)):
        return lacking
    disks = filter(None, (disk_of(state, key) for key in claims_of(pod).values()))
    if any(disk.node not in {"", node.name} or disk.zone not in {"", node.zone} for disk in disks):
        return [VOLUME_CONFLICT]
    if not all(
        _has_company(state, pod, node, term) for term in _affinity(pod, "podAffinity").get(_REQUIRED, ())
    ):
        return ["node(s) didn't match pod affinity rules"]
    if _is_under_hami(pod) and len(_shares(state, pod, node)) < pod.requests[GPU]:
        return ["CardInsufficientMemory"]
    return []


def toleration_of(pod: Pod, taint: Object) -> Object | None:
    for each in pod.spec.get("tolerations", ()):
        is_about_it = all(each.get(name) in {None, "", taint[name]} for name in ("key", "effect"))
        has_value = each.get("operator") == "Exists" or each.get("value") == taint.get("value")
        if is_about_it and has_value:
            return each
    return None


def _affinity(pod: Pod, kind: str) -> Object:
    return pod.spec.get("affinity", {}).get(kind, {})


def _is_selected(pod: Pod, node: Node) -> bool:
    terms = _affinity(pod, "nodeAffinity").get(_REQUIRED, {}).get("nodeSelectorTerms", [{}])
    has_labels = pod.spec.get("nodeSelector", {}).items() <= node.labels.items()
    return has_labels and any(selects(term, node.labels) for term in terms)


def _lacking(state: State, pod: Pod, node: Node) -> Iterator[str]:
    offered = allocatable(state, node)
    together = [pod, *state.pods_on(node)]
    for name in pod.requests.keys() - (_COUNTED_BY_HAMI if _is_under_hami(pod) else set()):
        if sum(each.requests[name] for each in together) > amount(offered.get(name, 0)):
            yield f"Insufficient {name}"


def _has_company(state: State, pod: Pod, node: Node, term: Object) -> bool:
    """The first Pod of a group that selects itself may go anywhere."""
    selector = term["labelSelector"]
    placed = [each for there in state.nodes.values() for each in state.pods_on(there)]
    neighbours = [each for each in placed if each.key.namespace == pod.key.namespace]
    nodes = [each.node for each in neighbours if selects(selector, each.labels)]
    return node in nodes if nodes else selects(selector, pod.labels)


def _is_under_hami(pod: Pod) -> bool:
    return pod.spec["schedulerName"] == HAMI_SCHEDULER


def _shares(state: State, pod: Pod, node: Node) -> dict[int, float]:
    asked = pod.requests[GPU_MEMORY] or CARD_MIB
    used = sum((Counter(each.shares) for each in state.pods_on(node)), Counter())
    free = [card for card in range(node.gpus) if used[card] + asked <= CARD_MIB]
    return dict.fromkeys(free[: int(pod.requests[GPU])], asked)


def _claim_trouble(state: State, pod: Pod) -> str:
    for key in claims_of(pod).values():
        claim = state.store.get(PVCS, key)
        if claim is None:
            return f'persistentvolumeclaim "{key.name}" not found'
        if "deletionTimestamp" in claim["metadata"]:
            return f'persistentvolumeclaim "{key.name}" is being deleted'
        if provisioning_trouble(claim):
            return "pod has unbound immediate PersistentVolumeClaims"
    return ""


def _score(state: State, pod: Pod, node: Node) -> tuple[int, ...]:
    wishes = _affinity(pod, "nodeAffinity").get(_PREFERRED, ())
    weight = sum(each["weight"] for each in wishes if selects(each["preference"], node.labels))
    return weight, node.is_preferred, -len(state.pods_on(node))


def _refuse(state: State, pod: Pod, why: str) -> None:
    message = f"0/{len(state.nodes)} nodes are available: {why}."
    state.set_condition(pod, "PodScheduled", False, reason="Unschedulable", message=message)


def _bind(state: State, pod: Pod, node: Node) -> None:
    for key in claims_of(pod).values():
        if disk_of(state, key) is None:
            provision(state, key, node.name)
    if _is_under_hami(pod):
        pod.shares = _shares(state, pod, node)
        given = "".join(f"GPU-{node.name}-{card},NVIDIA,{mib:.0f},0:" for card, mib in pod.shares.items())
        annotations = pod.annotations | {"hami.io/vgpu-devices-allocated": f"{given};"}
        state.update(PODS, pod.key, metadata={"annotations": annotations})
    set_pod_group(state, pod, "Running")
    pod.node = node
    pod.placed_at = monotonic()
    status = {"conditions": with_condition(pod.stored, "PodScheduled", True)}
    state.update(PODS, pod.key, spec={"nodeName": node.name}, status=status)
