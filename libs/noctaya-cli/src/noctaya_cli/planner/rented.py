"""What a user must know of a model on nodes that come and go: what they cost, and what keeps them away."""

from collections.abc import Iterator, Sequence
from typing import Final

from noctaya_api.duration import parse_duration

from noctaya_cli.models.settings.selector import selector_text
from noctaya_cli.nodes.autoscaling import NODE_POOL, Autoscaling, late_labels
from noctaya_cli.nodes.storage import class_in_use
from noctaya_cli.planner.drivers import library_notes
from noctaya_cli.planner.namespace_rules import device_group_notes
from noctaya_cli.planner.schedulers import stored_queue_warnings
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Object, Target, value_at
from noctaya_cli.text.amounts import duration_text
from noctaya_cli.text.notes import Level, Note, note, warning

_UNNEEDED_TIME: Final = "10m"
"""After which the Cluster Autoscaler removes an empty node, by default."""
_EXAMPLE: Final = "cloud.google.com/gke-accelerator=nvidia-l4"


def where_advice(spec: ModelSpec) -> Iterator[str]:
    """Name the options that say where a model should run."""
    yield f"  name a pool by a label of its nodes, such as {_EXAMPLE}, with {spec.option('nodeSelector')}"
    yield f"  if that label names no card, also give {spec.option('acceleratorMemory')}, such as 24G"


def blocking_labels(engine: Engine, target: Target) -> list[str]:
    """List the keys in a runtime's selector with which no autoscaler would add a node for its Pods."""
    selector = engine.runtime.spec.accelerator.node_labels
    reached = [pool for pool in target.pools if pool.matches(selector)]
    if any(pool.is_coming or not pool.autoscaling for pool in reached):
        return []  # a NodePool promises these labels, or the node stays
    return late_labels(selector) if target.has_rented_nodes and "nodes" not in target.unreadable else []


def blocked_notes(engine: Engine, spec: ModelSpec, target: Target) -> Iterator[Note]:
    """Warn if a runtime's pool can't return once it is empty, and say how to move the model."""
    asked = late_labels(spec.selector) if engine.assumed else []
    if not (keys := blocking_labels(engine, target) or asked):
        return
    text = f"the runtime {engine.runtime.name} selects by {' and '.join(keys)}, which only a running node has"
    selector = engine.runtime.spec.accelerator.node_labels
    devices = (pool.accelerators.get(engine.resource) for pool in target.pools if pool.matches(selector))
    better = next((selector_text(each.selector) for each in devices if each and each.selector), "")
    remedy = f"deploy with {spec.option('nodeSelector')} {better or 'and a label of the pool itself'}"
    if spec.runtime:
        remedy = "change the runtime's spec.accelerator.nodeSelector"
    yield warning(
        "late-label",
        f"{text}, so no autoscaler adds a node for it once its pool is empty. To mend that, {remedy}; "
        "an engine that runs then restarts",
    )


def stored_warnings(spec: ModelSpec, service: Object, target: Target) -> Iterator[Note]:
    """Warn of what an earlier `deploy` chose for a service that stays as it is."""
    if engine := target.engine(value_at(service, "spec.runtime.name", "")):
        yield from blocked_notes(engine, spec, target)
        yield from library_notes(engine, target)
        yield from device_group_notes(engine)
        yield from stored_queue_warnings(service, engine.runtime, target)
    yield from storage_notes(service, target)


def storage_notes(service: Object, target: Target) -> Iterator[Note]:
    """Warn if nothing provisions the volume of a service's cache."""
    defaults = [name for name, is_default in target.storage_classes.items() if is_default]
    # Of several defaults Kubernetes takes the newest, which the target doesn't tell.
    used = class_in_use(service, defaults[0] if len(defaults) == 1 else "")
    if problem := target.storage_problems.get(used):
        yield warning(
            "no-volume",
            f"the cache may stay Pending: {problem}. To change the class, `noctaya remove` the model and "
            "deploy it with --storage-class",
        )


def any_card_notes(engine: Engine, spec: ModelSpec) -> Iterator[Note]:
    """Warn if nothing keeps an engine from cards that the plan could not see."""
    is_open = engine.assumed or any(
        pool.autoscaling and NODE_POOL not in pool.labels for pool in engine.pools
    )
    if engine.resource and is_open and not engine.runtime.spec.accelerator.node_labels:
        yield warning(
            "any-card",
            f"the runtime {engine.runtime.name} selects no nodes, so the model may get any GPU, however "
            f"small; name its pool with {spec.option('nodeSelector')}",
        )


def rented_notes(engine: Engine, service: Object, target: Target, *, has_download: bool) -> Iterator[Note]:
    """Say where a model's node comes from, how long it is paid for, and what may keep it away."""
    accelerator = engine.runtime.spec.accelerator
    if not (engine.is_rented and (engine.resource or accelerator.node_labels)):
        return
    rules = list(
        {pool.autoscaling.node_pool: pool.autoscaling for pool in engine.pools if pool.autoscaling}.values()
    )
    if accelerator.node_labels:
        yield Note(Level.CHOICE, "nodes", selector_text(accelerator.node_labels))
    cost = _cost_note(rules, scaling := service["spec"]["scaling"])
    if not scaling["min"] or cost.level is Level.WARNING:
        yield cost
    for each in rules:
        if each.obstacle:
            yield warning("no-node", f"the NodePool {each.node_pool} can add no node now: {each.obstacle}")
    if has_download:
        yield note(
            "download", "the download runs where the model will, so it rents a node if none is running"
        )
    if accelerator.device_class_name and any(NODE_POOL in pool.labels for pool in target.pools):
        yield warning(
            "dra",
            f"the runtime {engine.runtime.name} claims its devices through DRA, and Karpenter adds no node "
            "for such a Pod unless it runs with IGNORE_DRA_REQUESTS=false",
        )


def _cost_note(rules: Sequence[Autoscaling], scaling: Object) -> Note:
    times = (scaling.get(name) for name in ("scaleDownStabilization", "keepWarm", "standby"))
    idle = max(filter(None, times), key=parse_duration)
    if keeper := next((each.node_pool for each in rules if each.consolidate_after == "Never"), ""):
        return warning(
            "paid",
            f"the NodePool {keeper} never removes an empty node, so you pay while the model sleeps; "
            "see its spec.disruption",
        )
    if delays := [each.consolidate_after for each in rules if each.consolidate_after]:
        delay = max(delays, key=parse_duration)
        total = duration_text(parse_duration(idle) + parse_duration(delay))
        text = f"for about {total} after the last request: {idle} idle, then {delay} of consolidateAfter"
    elif any(each.node_pool for each in rules):
        text = f"for {idle} after the last request, and then for the NodePool's consolidateAfter"
    else:
        text = (
            f"for {idle} after the last request, and then until an autoscaler removes the node "
            f"(the Cluster Autoscaler waits {_UNNEEDED_TIME})"
        )
    return Note(Level.CHOICE, "paid", text)
