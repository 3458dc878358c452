"""Who brings the weights of one service, and where to: the prewarm Job as far as it is decided.

Prewarmed weights are a plain directory, named after what it holds, and the engine is pointed at it. Weights
are *required* when the engine can't bring them itself: an artifact, a bucket, a cache that it mounts
read-only. Otherwise prewarming is a head start: after a failed one the engine fetches for itself.

With PerReplica each replica downloads the weights, and the Job only pins their revision.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, Final

from noctaya_api import names
from noctaya_api.conditions import StepReason
from noctaya_api.model_source import FileFilter, ModelSource, ModelSourceError, Scheme, cache_dir
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.llmservice_status import LLMServiceStatus
from noctaya_core.engine.plan import EnginePlan
from noctaya_core.engine.storage import is_prewarmed

from noctaya_operator.kube.objects import Object, annotations_of, deleting
from noctaya_operator.kube.pods import node_of, template_of
from noctaya_operator.plan.download import JobState, job_state, last_report, was_evicted
from noctaya_operator.plan.error import PlanError
from noctaya_operator.plan.hashes import DATA_PREFIX

DIGEST_PLACEHOLDER: Final = "{digest}"
"""In the arguments of a stage whose tag was not resolved yet; the agent fills it in."""
DEFAULT_TIMEOUT: Final = 12 * 3600
"""Seconds the agent gives a download by default."""
REVISION_ARG: Final = "--revision="
SIDECAR_ARG: Final = "--sidecar"
_COMMIT: Final = re.compile("[0-9a-f]{40}")
_REVISION: Final = re.compile(r"[\w:.-]{1,128}", re.ASCII)


class Way(StrEnum):
    """How weights get into the cache ahead of the engine."""

    DOWNLOAD = "Download"
    """From a hub or bucket into a directory of their own."""
    STAGE = "Stage"
    """From an OCI registry into a directory of their own."""
    HUB_CACHE = "HubCache"
    """Into the hub client's own cache, as the v0.4 alpha did; only for Jobs that already did so."""


@dataclass(frozen=True, kw_only=True)
class Prewarm:
    """The one-time download into the cache."""

    way: Way
    target: str
    """Directory the weights go to."""
    marker: str
    """File that says they are complete."""
    files: FileFilter
    required: bool
    """Whether the engine can't bring them itself."""
    engine_reads: bool
    """Whether the engine is pointed at them; not so in a hub client's cache, nor when it has to fetch for
    itself because the download failed."""
    secret: str
    """Name of the Secret with the credentials; empty for none."""
    what: str
    """What identifies the weights, as the user named them: a tag stays a tag."""
    place: str
    """What identifies their place in the cache."""
    per_replica: bool = False
    """Whether each replica downloads them, so that the Job only finds their revision."""
    revision: str = ""
    """What those replicas download from a hub or bucket; empty until it is known."""
    repairs: bool = False
    """Whether the download replaces lost or damaged files, and keeps what people have added."""
    served_revision: str = ""
    """What the download asks the source for first."""

    @property
    def staged(self) -> bool:
        """Whether an OCI artifact is pulled first and then promoted, instead of a download."""
        return self.way is Way.STAGE

    @property
    def waited_for(self) -> bool:
        """Whether an engine must not start before they are there."""
        return self.required or self.engine_reads


@dataclass(frozen=True, kw_only=True)
class DownloadSite:
    """What keeps a download on nodes that can run the engine."""

    nodes: tuple[str, ...] = ()
    """The names of such nodes."""
    preferred: tuple[str, ...] = ()
    """Those of them that the scheduler should try first, the best one first."""
    instance_types: tuple[str, ...] = ()
    """Their types instead, if Karpenter has made them all. It adds no node for a Pod that names nodes."""
    reserve: Object | None = None
    """The engine's resources, which the download asks for while there is no such node."""


@dataclass(frozen=True, kw_only=True)
class Precedent:
    """Cluster state that binds a plan: decisions of former passes, and what the v0.4 alpha left."""

    digest: str = ""
    """What the tag of an artifact was resolved to, without `sha256:`."""
    revision: str = ""
    """With PerReplica: what the URI of a hub or bucket was resolved to."""
    hub_cache: bool = False
    """Whether the prewarm Job that is there fills a hub client's own cache, as the alpha's did."""
    failed: bool = False
    """Whether it failed."""
    repairs: bool = False
    """Whether it is a repair. An engine that stood in for it would take any commit, and an accelerator."""
    node: str = ""
    """Node that the download ran on."""


NO_PRECEDENT: Final = Precedent()


def way_of(service: LLMService, source: ModelSource, precedent: Precedent) -> Way | None:
    """Whether and how weights are brought ahead. Raises PlanError."""
    always = source.scheme in {Scheme.OCI, Scheme.S3}
    if always and service.spec.cache.strategy is CacheStrategy.NONE:
        raise PlanError(
            StepReason.PREWARM,
            f"an {source.scheme}:// model needs a cache; set cache.strategy to NodeLocalPVC, SharedPVC or "
            "HostPath",
        )
    if always:
        return Way.STAGE if source.scheme is Scheme.OCI else Way.DOWNLOAD
    if not is_prewarmed(service, source):
        return None
    return Way.HUB_CACHE if precedent.hub_cache and not is_per_replica(service) else Way.DOWNLOAD


def is_per_replica(service: LLMService) -> bool:
    """Tell whether each replica has a cache of its own."""
    return service.spec.cache.strategy is CacheStrategy.PER_REPLICA


def is_commit(revision: str) -> bool:
    """Tell whether a revision is a commit, and not a branch or a tag that may move."""
    return _COMMIT.fullmatch(revision) is not None


def is_required(service: LLMService, source: ModelSource) -> bool:
    """Whether an engine can't bring its weights itself without a download ahead."""
    cache = service.spec.cache
    if not source.is_hub or (cache.prewarm and cache.strategy is CacheStrategy.SHARED_PVC):
        return True
    if is_per_replica(service):
        return True
    spec = service.spec.model.source
    # No engine takes the token of ModelScope from a file.
    return source.scheme is Scheme.MODELSCOPE and spec is not None and spec.secret_ref is not None


def engine_reads(way: Way | None, *, required: bool, precedent: Precedent) -> bool:
    """Whether the engine is pointed at the directory that is brought ahead."""
    return way in {Way.STAGE, Way.DOWNLOAD} and (required or not precedent.failed)


def check_token(service: LLMService, source: ModelSource) -> None:
    """Raises PlanError when an engine that fetches for itself can't be given the token it needs."""
    if source.is_hub and is_required(service, source):
        raise PlanError(
            StepReason.MODEL_RESOLUTION,
            "no engine takes the token of ModelScope from a file: set cache.prewarm, so that the weights are "
            "downloaded ahead, and a cache.strategy other than None",
        )


def plan_prewarm(
    service: LLMService, source: ModelSource, serving: EnginePlan, *, way: Way, precedent: Precedent
) -> Prewarm:
    """The download in detail. Raises PlanError."""
    spec = service.spec.model.source
    files = spec.file_filter if spec is not None else FileFilter()
    what, place = source.reference or source.path, ""
    match way:
        case Way.STAGE:
            target = source.path
            if spec is not None and spec.parsed().tag:
                # Whatever the tag stands for: a resolved one is the same download.
                what, place = spec.parsed().reference, names.OCI_CACHE_DIR
            if source.tag:
                target = f"{names.OCI_CACHE_DIR}/sha256-{DIGEST_PLACEHOLDER}"
        case Way.DOWNLOAD:
            target = cache_dir(source, files)
        case Way.HUB_CACHE:
            target = _hub_cache(source, serving)
    required = is_required(service, source) or precedent.repairs
    revision = "" if way is Way.STAGE else precedent.revision
    if is_per_replica(service) and source.scheme is Scheme.HF and is_commit(source.revision):
        revision = source.revision
    return Prewarm(
        way=way,
        target=target,
        marker=f"{names.CACHE_MOUNT if way is Way.HUB_CACHE else target}/{names.READY_MARKER}",
        files=files,
        required=required,
        engine_reads=engine_reads(way, required=required, precedent=precedent),
        secret=spec.secret_ref.name if spec is not None and spec.secret_ref is not None else "",
        what=what,
        place=place or target,
        per_replica=is_per_replica(service),
        revision=revision,
    )


def _hub_cache(source: ModelSource, serving: EnginePlan) -> str:
    """Where the engine will look for the weights, which the runtime's environment may have moved."""
    variable = names.ENV_HF_HOME if source.scheme is Scheme.HF else names.ENV_MODELSCOPE_CACHE
    value = next((entry.get("value") for entry in serving.env if entry["name"] == variable), None)
    path = posixpath.normpath(value) if value else ""
    if not path.startswith(f"{names.CACHE_MOUNT}/"):
        raise PlanError(
            StepReason.PREWARM,
            f"the runtime sets {variable}, but not to a directory below {names.CACHE_MOUNT}: the engine "
            "would not find prewarmed weights; remove the variable or switch cache.prewarm off",
        )
    return path


def find_precedent(
    service: LLMService,
    status: LLMServiceStatus,
    *,
    job: Object | None,
    pods: Sequence[Object],
    backend: Object | None = None,
) -> Precedent:
    """Find what the stored status, the prewarm Job, its Pods and the backend fix for a service's plan."""
    source = service.spec.model.source
    if source is None:
        return NO_PRECEDENT
    job = None if job is None or deleting(job) else job
    annotations, state = annotations_of(job or {}), job_state(job)
    ours = annotations.get(names.ANNOTATION_MODEL_SOURCE) == source.uri
    model = status.model if status.model is not None and status.model.uri == source.uri else None
    report = last_report(pods) if ours and state is JobState.COMPLETE else None
    digest = (model and model.digest) or (report and report.digest) or ""
    # The backend outlasts the status, which a backup omits and a mistyped URI resets.
    known = _revision_in(backend, service) or (model and model.revision)
    revision = (report and report.revision) or known or ""
    if not is_per_replica(service) or not _REVISION.fullmatch(revision):
        revision = ""
    try:
        digest = source.parsed().pinned(digest).digest if digest else ""
    except ModelSourceError:
        digest = ""  # a Pod may report anything
    if job is None or only_resolves(job):
        return Precedent(digest=digest, revision=revision)
    from_alpha = not annotations.get(names.ANNOTATION_CREATE_ONCE_HASH, "").startswith(DATA_PREFIX)
    stored, started = status.prewarm, (job.get("status") or {}).get("startTime")
    stored_node = stored.node if stored and started is not None and stored.started_at == started else ""
    repairs = mentions(job.get("spec"), names.ENV_PREWARM_REPAIR)
    failed = state is JobState.FAILED and not was_evicted(job, pods) and not repairs
    return Precedent(
        digest=digest,
        revision=revision,
        hub_cache=(ours or from_alpha) and not mentions(job.get("spec"), f"{names.PREWARMED_DIR}/"),
        failed=failed and (ours or names.ANNOTATION_MODEL_SOURCE not in annotations),
        repairs=repairs,
        node=node_of(pods) or stored_node or "",
    )


def only_resolves(job: Object) -> bool:
    """Tell whether a Job pins a revision, and downloads nothing."""
    containers = (template_of(job).get("spec") or {}).get("containers") or ()
    return any((container.get("args") or ())[:1] == ["resolve"] for container in containers)


def has_download(deployment: Object | None) -> bool:
    """Tell whether the Pods of a Deployment download their weights with the agent."""
    return bool(_download_args(deployment))


def _download_args(deployment: Object | None) -> Sequence[str]:
    steps = (template_of(deployment).get("spec") or {}).get("initContainers") or ()
    named = (step.get("args") or () for step in steps if step["name"] == names.CONTAINER_PREWARM)
    # With another strategy, a user's container may have that name.
    return next((args for args in named if SIDECAR_ARG in args), ())


def _revision_in(deployment: Object | None, service: LLMService) -> str:
    """Read the revision that a Deployment's Pods download; empty unless it is of the service's model."""
    args, source = _download_args(deployment), service.spec.model.source
    try:
        if not args or source is None or source.parsed().canonical_uri not in args:
            return ""
    except ModelSourceError:
        return ""
    return next((arg.removeprefix(REVISION_ARG) for arg in args if arg.startswith(REVISION_ARG)), "")


def mentions(value: Any, text: str | re.Pattern[str]) -> bool:
    """Whether a text or pattern occurs in any string of an object."""
    if isinstance(value, str):
        return text in value if isinstance(text, str) else text.search(value) is not None
    if isinstance(value, Mapping):
        return any(mentions(item, text) for item in value.values())
    return isinstance(value, list) and any(mentions(item, text) for item in value)
