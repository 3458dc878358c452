"""Plans the cache of a service that gets a new source, adapters or a further copy of its weights."""

import math
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

from noctaya_api.model_source import parse_model_source
from noctaya_api.quantity import parse_quantity
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.llmservice_status import ActivationOutcome
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.deploy.lookup import find
from noctaya_cli.deploy.ownership import record_of
from noctaya_cli.deploy.updates import good_source, rolls_back
from noctaya_cli.errors import NotAllowed, OptionError
from noctaya_cli.models.file.sources import canonical_uri
from noctaya_cli.nodes.storage import Growth, class_in_use
from noctaya_cli.planner.downloads import cache_size
from noctaya_cli.planner.manifests import cache_strategy
from noctaya_cli.planner.planning import PlannedModel
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target, value_at
from noctaya_cli.text.notes import Note, note, warning
from noctaya_cli.text.sizes import GIB
from noctaya_cli.views.cache_copies import mounted_claim
from noctaya_cli.views.objects import Object, key_of

_CLAIMS: Final = {CacheStrategy.NODE_LOCAL_PVC, CacheStrategy.SHARED_PVC}
_DEFAULT_SIZE: Final = "50Gi"
_OF_DOWNLOADS: Final = ("prewarm", "kernels", "replaceStranded")
"""The fields of `cache` that come and go with a source that is downloaded."""


class _Volume(NamedTuple):
    size: str
    notes: tuple[Note, ...] = ()
    is_replaced: bool = False


def with_new_weights(
    model: PlannedModel, live: Object, target: Target, cluster: Reader, *, prune: bool
) -> PlannedModel:
    """Plan how the service `live` changes to the model's source. Raises OptionError and ClusterError.

    `prune` allows deleting the old weights that are in the way, and overwriting edits of the engine.
    """
    spec = model.spec
    claims = core_path("persistentvolumeclaims", live["metadata"]["namespace"])
    planned = model.manifest["spec"]["cache"]
    changes: Object = {}
    fields = dict(model.manifest["spec"])
    notes = model.notes
    if spec.uri.startswith("pvc://"):
        _require_claim(spec, cluster, claims)
        changes = dict.fromkeys(_OF_DOWNLOADS)
    elif not (target.has_update_policy or prune):
        raise OptionError(
            "it keeps its model, because this cluster's Noctaya is too old to hold new weights beside the "
            f"old ones; upgrade its chart and CRDs, or {_way_out(spec, live)}"
        )
    else:
        if value_at(live, "spec.model.source.uri", "").startswith("pvc://"):
            changes = {name: planned.get(name) for name in _OF_DOWNLOADS}
        changes["replace"] = True
        claim = None
        with suppress(NotAllowed):
            claim = find(cluster, f"{claims}/{mounted_claim(live)}")
        if not value_at(live, "spec.cache.claimName", ""):
            volume = _volume(model, live, claim or {}, target, prune=prune)
            changes["size"] = volume.size
            notes += volume.notes
            if volume.is_replaced and target.has_update_policy:  # no other policy gives up a claim
                fields["updatePolicy"] = UpdatePolicy.REPLACE.value
    fields["cache"] = {name: value for name, value in (planned | changes).items() if value is not None}
    return replace(
        model,
        manifest=model.manifest | {"spec": fields},
        cache_changes=changes,
        may_prune=prune,
        notes=notes,
    )


def with_larger_cache(model: PlannedModel, live: Object, target: Target, cluster: Reader) -> PlannedModel:
    """Let an existing cache grow for further files of the same model, if it can."""
    needed = value_at(model.manifest, "spec.cache.size", "")
    present = value_at(live, "spec.cache.size", "")
    purpose = _further_files(model, live)
    if not all((purpose, needed, present)):
        return model
    if parse_quantity(needed) <= parse_quantity(present) or not _can_grow(live, target, cluster):
        return model
    said = note("cache", f"the cache grows from {present} to {needed} for {purpose}")
    return replace(model, cache_changes={"size": needed}, notes=(*model.notes, said))


def _further_files(model: PlannedModel, live: Object) -> str:
    """Name what a cache may have to grow for; empty for nothing."""
    if model.spec.has_adapters:
        return "the adapters"
    record = record_of(live)
    former = value_at(record.fields if record else live, "spec.runtime", Object())
    keeps_engine = former == model.manifest["spec"]["runtime"]
    # A new size restarts replicas that have their own volumes, so it waits for a change of the engine.
    if keeps_engine and cache_strategy(live) == CacheStrategy.PER_REPLICA:
        return ""
    has_copies = model.manifest["spec"]["cache"].get("size") != cache_size(model.spec, model.placement.traits)
    return "a further copy of the weights" if has_copies else ""


def _can_grow(live: Object, target: Target, cluster: Reader) -> bool:
    """Ask the claim itself for its class, since the operator refuses a size that the claim can't get."""
    if cache_strategy(live) == CacheStrategy.PER_REPLICA:
        return True
    namespace, _ = key_of(live)
    claim = None
    with suppress(NotAllowed):
        claim = find(cluster, f"{core_path('persistentvolumeclaims', namespace)}/{mounted_claim(live)}")
    return target.storage_growth.get(value_at(claim or {}, "spec.storageClassName", "")) is Growth.EXPANDS


def require_way_back(model: PlannedModel, live: Object, patch: Object) -> None:
    """Raise OptionError if the plan costs downloaded weights that the update policy is expected to keep."""
    has_consent = model.may_prune or model.spec.update_policy == UpdatePolicy.REPLACE
    if has_consent or good_source(live) or not (rolls_back(live) or rolls_back(patch)):
        return
    if not rolls_back(live) and _may_have_served(live):
        return  # the operator tells once the service has its policy
    deletes = "replace" in model.cache_changes and not value_at(live, "spec.cache.claimName", "")
    if not deletes or value_at(live, "status.prewarm.state", "") != "Complete":
        return
    name = model.spec.name
    option = "--prune" if model.spec.from_file else "--update-policy Replace"
    raise OptionError(
        f"{name} keeps its model, which is not known to have served, so an update would delete its weights\n"
        f"start it once with `noctaya wake {name} -n {live['metadata']['namespace']}` and deploy again, "
        f"or give up the old weights with {option}"
    )


def _may_have_served(live: Object) -> bool:
    has_started = value_at(live, "status.lastActivation.outcome", "") == ActivationOutcome.SUCCEEDED
    return has_started or value_at(live, "status.replicas", 0) > 0


def _require_claim(spec: ModelSpec, cluster: Reader, claims: str) -> None:
    name = parse_model_source(spec.uri).claim
    with suppress(NotAllowed):
        if find(cluster, f"{claims}/{name}") is None:
            raise OptionError(f"it keeps its model, because there is no PVC {name} in its namespace")


def _volume(model: PlannedModel, live: Object, claim: Object, target: Target, *, prune: bool) -> _Volume:
    """Choose `cache.size`. `claim` is empty if there is none, or it can't be read. Raises OptionError."""
    alone = model.manifest["spec"]["cache"]["size"]
    had_claim = claim or cache_strategy(live) in _CLAIMS
    if not had_claim or cache_strategy(model.manifest) not in _CLAIMS:
        return _Volume(alone)
    stated = value_at(live, "spec.cache", Object()).get("size", _DEFAULT_SIZE)
    present = value_at(claim, "spec.resources.requests.storage", str(stated))
    needed = int(parse_quantity(alone)) + _old_bytes(model, live, present)
    if needed <= parse_quantity(present):
        return _Volume(present)

    size = f"{math.ceil(needed / GIB)}Gi"
    subject = f"the PVC {mounted_claim(live)}"
    default = next((name for name, is_default in target.storage_classes.items() if is_default), "")
    storage_class = value_at(claim, "spec.storageClassName", "") or class_in_use(live, default)
    growth = target.storage_growth.get(storage_class, Growth.UNKNOWN)
    if growth is Growth.EXPANDS:
        return _Volume(
            size, (note("cache", f"{subject} grows from {present} to {size} for the old and new weights"),)
        )
    if growth is Growth.UNKNOWN:
        text = f"{subject} stays at {present}; the update works if the disk behind it has room for {size}"
        return _Volume(present, (note("cache", text),))
    if not _keeps_old_weights(model, live) and parse_quantity(alone) <= parse_quantity(present):
        return _Volume(present)
    problem = f"the old and new weights need {size}, but {subject} has {present} and can't grow"
    if not prune or _protection(model.spec, live):
        raise OptionError(
            f"{problem}, so it keeps its model\nset allowVolumeExpansion in the StorageClass "
            f"{storage_class}, give the new model another name, or {_way_out(model.spec, live)}"
        )
    sleep = f"`noctaya sleep {model.spec.name} -n {live['metadata']['namespace']} --for 5m`"
    text = (
        f"{problem}; it is replaced once the model sleeps, as after {sleep}. There is no way back, "
        "and the policy is Replace until you deploy another change"
    )
    return _Volume(size, (warning("cache", text),), is_replaced=True)


def _keeps_old_weights(model: PlannedModel, live: Object) -> bool:
    is_as_planned = model.spec.update_policy or "updatePolicy" not in live["spec"]
    return rolls_back(model.manifest if is_as_planned else live)


def _old_bytes(model: PlannedModel, live: Object, claim_size: str) -> int:
    """Estimate what other weights take of the claim. Without a finished download, they may fill it."""
    if canonical_uri(good_source(live)) == canonical_uri(model.spec.uri):
        return 0  # the edit is undone
    is_complete = value_at(live, "status.prewarm.state", "") == "Complete"
    downloaded = value_at(live, "status.prewarm.bytesTotal", 0) if is_complete else 0
    return int(downloaded * model.placement.traits.cache_copies or parse_quantity(claim_size))


def _protection(spec: ModelSpec, live: Object) -> str:
    """Say how to lift a user's own setting that protects the old weights; empty if there is none."""
    if value_at(live, "spec.cache.retain", default=False):
        return "turn off spec.cache.retain"
    record = record_of(live)
    written = value_at(record.fields if record else {}, "spec.updatePolicy", "")
    if rolls_back(live) and live["spec"]["updatePolicy"] != written:
        return "set spec.updatePolicy to Replace"
    if spec.update_policy not in {"", UpdatePolicy.REPLACE}:
        return f"set {spec.option('updatePolicy')} to Replace"
    return ""


def _way_out(spec: ModelSpec, live: Object) -> str:
    if spec.from_file and (step := _protection(spec, live)):
        return f"{step} and give up the old weights with --prune"
    remove = f"`noctaya remove {spec.name} -n {live['metadata']['namespace']}`"
    return f"give up the old weights with {'--prune' if spec.from_file else remove}"
