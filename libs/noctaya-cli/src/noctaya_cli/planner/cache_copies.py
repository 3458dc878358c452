"""Whether a model's cache can have copies on further nodes, and where they would help. Pure."""

from collections.abc import Iterator
from typing import Final

from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy

from noctaya_cli.errors import OptionError
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Engine, Object, Target
from noctaya_cli.text.notes import Level, Note, note

_ZONE: Final = "topology.kubernetes.io/zone"


def copy_fields(spec: ModelSpec, cache: Object, target: Target) -> Object:
    """Return what a planned `cache` needs for the copies that its model asks for. Raises OptionError."""
    if spec.cache_copies < 2:
        return {}
    # The command's option is for those of a file's models that can have copies.
    is_for_all = spec.from_file and "cache_copies" not in spec.stated
    option = "--cache-copies" if is_for_all else spec.option("cacheCopies")
    if obstacle := _obstacle(spec, cache):
        if is_for_all:
            return {}
        raise OptionError(
            f"its cache can't have copies, because {obstacle}; set {option} to 1 for this model"
        )
    if not target.has_cache_copies:
        raise OptionError(f"this cluster's Noctaya is too old for {option}; upgrade its chart and CRDs")
    return {"maxCopies": spec.cache_copies}


def copy_notes(
    spec: ModelSpec, engine: Engine, cache: Object, target: Target, *, is_new: bool
) -> Iterator[Note]:
    """Say what a model's copies take, or suggest copies for a new model that could use them."""
    if obstacle := _obstacle(spec, cache):
        if spec.cache_copies > 1:
            yield note("copies", f"--cache-copies does not apply, because {obstacle}")
    elif spec.cache_copies > 1:
        text = f"up to {spec.cache_copies} PVCs of {cache['size']}, each made when the model needs it"
        yield Note(Level.CHOICE, "copies", text)
    elif is_new and not spec.cache_copies and target.has_cache_copies and (place := _further_place(engine)):
        setting = "`cacheCopies: 2`" if spec.from_file else "--cache-copies 2"
        yield note(
            "copies", f"its cache may tie it to one {place}; with {setting} it can also start elsewhere"
        )


def copy_doubts(spec: ModelSpec) -> Iterator[str]:
    """Say why `deploy` would refuse a model's copies, as far as that needs no cluster."""
    if spec.cache_copies < 2:
        return
    if spec.max_replicas > 1:
        yield "`deploy` refuses `cacheCopies` together with `maxReplicas` above 1; set one of them to 1"
    elif spec.uri.lower().startswith("pvc://"):
        yield "`deploy` refuses `cacheCopies` for a pvc:// source, which has no cache; set it to 1"


def _obstacle(spec: ModelSpec, cache: Object) -> str:
    """Say why a cache can't have copies; empty if it can."""
    strategy = cache.get("strategy", CacheStrategy.NODE_LOCAL_PVC)
    if not cache.get("prewarm"):
        return f"Noctaya does not download {spec.uri}"
    if strategy == CacheStrategy.PER_REPLICA and spec.max_replicas > 1:
        return f"with {spec.option('maxReplicas')} above 1, each replica downloads its own weights"
    if strategy != CacheStrategy.NODE_LOCAL_PVC:
        return f"its strategy is {strategy}, and only NodeLocalPVC has copies"
    return ""


def _further_place(engine: Engine) -> str:
    """Return `node` or `zone` if several of them have accelerators for an engine; else nothing."""
    if not engine.resource or engine.assumed:
        return ""
    if not engine.is_rented:
        return "node" if len(engine.pools) > 1 else ""
    # A cloud's disk follows its model to any node of the zone.
    zones = {zone for pool in engine.pools for zone in _zones(pool)}
    is_unbound = any(pool.is_coming and not _zones(pool) for pool in engine.pools)
    is_pinned = _ZONE in engine.runtime.spec.accelerator.node_selector
    return "zone" if (is_unbound or len(zones) > 1) and not is_pinned else ""


def _zones(pool: Pool) -> list[str]:
    """List the zones that a node or its NodePool names."""
    if _ZONE in pool.labels:
        return [pool.labels[_ZONE]]
    requirements = pool.autoscaling.requirements if pool.autoscaling else ()
    allowed = (each for each in requirements if each["key"] == _ZONE and each["operator"] == "In")
    return [zone for each in allowed for zone in each.get("values") or ()]
