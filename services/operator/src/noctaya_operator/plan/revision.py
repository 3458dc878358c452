"""A revision is what a service and its runtime say about the engine and its weights.

The last revision that served is remembered as inputs, and not as objects. So it is planned and rendered like
any other, with today's keys, limits and images of the operator.
"""

from __future__ import annotations

import base64
import json
import zlib
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.model_source import ModelSourceError
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.base import KubeModel
from noctaya_api.v1alpha1.inference_runtime import InferenceRuntimeSpec
from noctaya_api.v1alpha1.llmservice import Resources
from noctaya_api.v1alpha1.llmservice_delivery import Cache, CacheStrategy, Model
from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy, UpdateState, UpdateStatus
from noctaya_api.v1alpha1.pod_template import PodTemplate
from noctaya_core.manifests.readable import mapping
from noctaya_core.update.baseline import baseline_for_update
from noctaya_core.update.failure import PROBE_FAILED
from noctaya_core.update.states import PENDING, has_second_chance
from pydantic import Field

from noctaya_operator.kube.objects import Key, Object, annotations_of
from noctaya_operator.kube.resources import PVCS
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.prewarm import Precedent, is_per_replica
from noctaya_operator.plan.service import ServicePlan

CACHE_VOLUME_FIELDS: Final = frozenset({"strategy", "storage_class_name", "claim_name"})
CACHE_LAYOUT: Final = CACHE_VOLUME_FIELDS | {"prewarm", "kernels", "read_ahead"}
_NO_NEW_REVISION: Final[dict[str, Any]] = {
    "model": {"served_names": True, "task": True, "source": {"secret_ref"}},
    "description": True,
    "cache": set(Cache.model_fields) - CACHE_LAYOUT,
    "runtime": {"priority", "keep_image", "wake_paths", "allowed_admin_paths", "metrics"},
}


class Inputs(KubeModel):
    """The engine's part of a service, and its runtime."""

    model: Model
    description: str = ""
    """The annotation from which gateways describe the model."""
    args_override: list[str]
    files: dict[str, str] = Field(default_factory=dict, exclude_if=lambda value: not value)
    resources: Resources
    cache: Cache
    pod_template: PodTemplate | None = None
    runtime_name: str
    runtime: InferenceRuntimeSpec | None = None
    """None if the service asks for a runtime that doesn't exist."""
    adapters: str = Field(default="", exclude_if=lambda value: not value)
    """Names the launch in the record of adapters, which would be too large to repeat here."""

    @property
    def revision(self) -> str:
        """A short hash. It leaves defaults out, so that a field of a later release doesn't change it."""
        return short_hash(self.model_dump(mode="json", exclude_defaults=True, exclude=_NO_NEW_REVISION))

    @property
    def pod_reads_source(self) -> bool:
        """Whether the engine's Pod fetches the weights, and not a Job."""
        if self.cache.strategy is CacheStrategy.PER_REPLICA:
            return True
        is_prewarmed = self.cache.prewarm and self.cache.strategy is not CacheStrategy.NONE
        if is_prewarmed or self.model.source is None:
            return False
        try:
            return self.model.source.parsed().is_hub
        except ModelSourceError:
            return False

    @property
    def secret_in_pod(self) -> str:
        """The source's Secret, if the engine's Pod mounts it."""
        source = self.model.source
        if source is None or source.secret_ref is None or not self.pod_reads_source:
            return ""
        return source.secret_ref.name


class Record(KubeModel):
    """The content of `status.update.lastGood.inputs`."""

    inputs: Inputs
    stamp: str = ""
    """The annotation on its Pods; empty if its Pod template is older than the policy."""
    digest: str = ""
    """What the tag of its artifact was resolved to."""
    commit: str = ""
    """What the URI of its hub or bucket was resolved to."""
    node: str = ""
    """Where its weights are with HostPath."""
    loads_slowly: bool = False
    """Whether a load has taken longer than `scaling.activationTimeout`."""
    compared: str = ""
    """The time of the last rollback after which it got the gateway's probe too."""
    excuses: str = ""
    """The revision that needs no probe, because this one failed that comparison."""
    successor_status: int | None = None
    """The `probe_status` of the last failure of an update."""
    successor_missed: str = ""
    """The `missed` path of that failure."""
    probed_path: str | None = None
    """Where it answers the probe: empty for nowhere, None if that is unknown."""
    client_paths: list[str] = Field(default_factory=list)
    """The probe's paths at which it has answered clients while that was unknown."""
    failed_alike: bool = False
    """Whether this revision failed the comparison as the update had failed its probe."""
    agent_images: dict[str, str] = Field(default_factory=dict)
    """By container: the images of an earlier release of ours that its running Pods still have."""
    waits_long: bool = False
    """Whether those Pods wait for the weights for as long as releases before 0.11 did."""
    unprobed: str = ""
    """Why a ready replica was taken as its proof."""
    awaits_answer: bool = False
    """Whether the weights of its predecessor stay until a client has got an answer."""

    def pin(self, precedent: Precedent, service: LLMService, *, is_downloaded: bool) -> Precedent:
        """Add what this source was resolved to, which `status.model` forgets while another one is tried."""
        ours = self.inputs.model.source
        theirs = service.spec.model.source
        if ours is None or theirs is None or ours.uri != theirs.uri:
            return precedent
        commit = self.commit if is_per_replica(service) else ""
        node = self.node if is_downloaded else ""  # another download may go to another node
        return replace(
            precedent,
            node=precedent.node or node,
            digest=precedent.digest or self.digest,
            revision=precedent.revision or commit,
        )

    def trusts_probe(self, status: UpdateStatus) -> bool:
        """Tell whether the probe can judge another try, because this revision would not fail it too."""
        may_share_failure = status.reason == PROBE_FAILED and not self.probed_path
        return self.excuses != status.revision and not may_share_failure

    def encode(self) -> str:
        """Pack the record into one short string."""
        text = json.dumps(self.manifest(), separators=(",", ":"))
        return base64.b64encode(zlib.compress(text.encode())).decode()


OF_THE_DOWNLOAD: Final = frozenset(
    {StepReason.PREWARM_FAILED, StepReason.APPLY_CACHE_PVC, StepReason.APPLY_PREWARM_JOB}
)
"""The reasons for which an update fails before its Pod is tried."""


@dataclass(frozen=True, kw_only=True)
class Update:
    """The two revisions of a service with an update policy, at the beginning of a pass."""

    status: UpdateStatus
    """The stored state, brought up to date with the spec."""
    wanted: Inputs
    wanted_plan: ServicePlan | None
    """None if it can't be planned."""
    good: Record | None
    good_plan: ServicePlan | None
    """The way back. None if there is none, or if the wanted revision is the last good one."""
    barred_plan: ServicePlan | None = None
    """The last good revision if it may not run again. It only shows what its replicas ask of a node."""

    @property
    def runs_former(self) -> bool:
        """Whether the pass plans from the last good revision instead of the spec."""
        return self.status.state in {UpdateState.DOWNLOADING, UpdateState.ROLLED_BACK}

    @property
    def runs_successor(self) -> bool:
        """Whether the pass plans from a revision that has not served, and follows one that has."""
        return self.good is not None and not self.runs_good

    @property
    def is_retry(self) -> bool:
        """Whether the successor has been rolled back before, for a cause in its own Pod."""
        has_failed = self.status.reason not in {None, StepReason.RUNTIME_RESOLUTION, *OF_THE_DOWNLOAD}
        return has_failed and self.runs_successor and self.good_plan is not None

    def spares_replicas(self, *, is_busy: bool) -> bool:
        """Tell whether this try must not take a working replica's place, because the successor has failed."""
        minimum = self.wanted_plan.scaling.min if self.wanted_plan else 0
        is_probed = self.good is None or self.good.trusts_probe(self.status)
        has_chance = has_second_chance(self.status, minimum, is_busy=is_busy, is_probed=is_probed)
        return self.is_retry and not has_chance

    @property
    def is_excused(self) -> bool:
        """Whether the last good revision has failed the probe that the wanted one failed."""
        return self.good is not None and self.good.excuses == self.status.revision

    @property
    def baseline(self) -> tuple[str, ...]:
        """The paths at which the revision that runs must not fail or refuse the probe."""
        if self.good is None or self.runs_good:
            return ()
        return baseline_for_update(
            self.good.probed_path,
            self.good.client_paths,
            has_same_task=self.good.inputs.model.task == self.wanted.model.task,
            can_go_back=self.good_plan is not None,
        )

    @property
    def runs_good(self) -> bool:
        """Whether the pass plans from a revision that has served."""
        return self.runs_former or self.status.state is UpdateState.VERIFIED


def has_update_policy(service: Object) -> bool:
    """Tell whether a service asks for rollbacks."""
    return mapping(service.get("spec")).get("updatePolicy") in (UpdatePolicy.ROLLBACK, UpdatePolicy.VERIFY)


def inputs_of(service: LLMService, runtime: InferenceRuntime | None, adapters: str = "") -> Inputs:
    """Pick the inputs from a service and the runtime that it selects."""
    spec = service.spec
    return Inputs(
        model=spec.model,
        description=service.metadata.annotations.get(names.ANNOTATION_DESCRIPTION, ""),
        args_override=spec.runtime.args_override,
        files=spec.runtime.files,
        resources=spec.resources,
        cache=spec.cache,
        pod_template=spec.pod_template,
        runtime_name=runtime.name if runtime else spec.runtime.name or "",
        runtime=runtime.spec if runtime else None,
        adapters=adapters,
    )


def revision_of(inputs: Inputs, stored: UpdateStatus | None) -> str:
    """Name the revision of these inputs.

    Another Secret in the Pod makes a new revision. Stored hashes don't cover the Secret, so it is hashed only
    where nothing else differs from the last good revision.
    """
    revision = inputs.revision
    good = record_of(stored)
    if good is None or stored is None or stored.last_good is None or good.inputs.revision != revision:
        return revision
    if good.inputs.secret_in_pod == inputs.secret_in_pod:
        return stored.last_good.revision
    return short_hash([revision, inputs.secret_in_pod])


def attempt_of(service: LLMService, *, is_refused: bool) -> str:
    """Hash the settings that make no new revision, but may repair one that has failed."""
    spec = service.spec
    repairs: dict[str, Any] = {
        "model": True,
        "cache": True,
        "image_pull_secrets": True,
        "common_metadata": True,
        "scaling": {"activation_timeout", "standby"},
    }
    settings = spec.model_dump(mode="json", exclude_defaults=True, include=repairs)
    asked = service.metadata.annotations.get(names.ANNOTATION_RETRY_UPDATE)
    return short_hash([{name: value for name, value in settings.items() if value}, asked, is_refused])


def record_of(status: UpdateStatus | None) -> Record | None:
    """Read the last good revision; None if there is none, or if it can't be read."""
    return _decode(status.last_good.inputs) if status and status.last_good else None


def stamp_of(pod: Object) -> str:
    """Read for which revision a Pod or a Pod template was made; empty if it was made without a policy."""
    return annotations_of(pod).get(names.ANNOTATION_REVISION, "")


def foreign_claims(update: Update | None) -> list[ObjectRef]:
    """List the user's claims that an untried revision needs."""
    if update is None or update.wanted_plan is None or update.status.state not in PENDING:
        return []
    plan = update.wanted_plan
    claims = [plan.shared_claim] if plan.shared_claim else []
    if plan.source.claim:
        claims.append(ObjectRef(PVCS, Key(plan.names.namespace, plan.source.claim)))
    return claims


def changing_names(update: Update | None) -> set[str]:
    """List the main names of both revisions, if they differ.

    Further names may be those of adapters, for which other weights must not stand in.
    """
    if update is None or update.good_plan is None or update.wanted_plan is None:
        return set()
    return set(update.good_plan.engine.models[:1]) ^ set(update.wanted_plan.engine.models[:1])


@lru_cache(maxsize=256)
def _decode(text: str) -> Record | None:
    try:
        return Record.model_validate(json.loads(zlib.decompress(base64.b64decode(text))))
    except (ValueError, zlib.error):
        return None
