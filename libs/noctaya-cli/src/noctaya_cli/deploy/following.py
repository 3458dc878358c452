"""Follows a deployed service until it is ready, preloads it if asked, and says how to send a request."""

import math
import re
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionStatus, ConditionType, ObservationReason, Phase, Reason, WaitCause
from noctaya_api.duration import parse_duration
from noctaya_api.keep import Keep, KeepError, awake, keep_of
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.llmservice_delivery import CacheStrategy
from noctaya_api.v1alpha1.llmservice_status import StandbyState
from noctaya_api.v1alpha1.llmservice_update import UpdateState
from noctaya_api.v1alpha1.task import Task
from noctaya_core.cluster.quotas import is_quota_full

from noctaya_cli.cluster.access import WRITE_ATTEMPTS, Cluster, core_path, service_path
from noctaya_cli.deploy.ownership import PRELOADED, annotations_of, record_of
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.deploy.updates import awaits_verdict, check_update, update_notes, update_state
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere, OptionError, Outdated
from noctaya_cli.nodes.autoscaling import NODE_MINUTES
from noctaya_cli.planner.manifests import cache_strategy
from noctaya_cli.planner.target import value_at
from noctaya_cli.text.first_request import curl_arguments
from noctaya_cli.text.sizes import size_text
from noctaya_cli.views.objects import Object
from noctaya_cli.views.problems import Problem
from noctaya_cli.views.remedies import REMEDIES, remedy
from noctaya_cli.views.service_advice import advice_for
from noctaya_cli.views.service_view import ServiceView, view_of
from noctaya_cli.views.waterfall import age

POLL_SECONDS: Final = 1.0
FAILURE_GRACE: Final = 30.0
"""Seconds for which a service may be Degraded before following gives up."""
REFUSAL_GRACE: Final = 4.0
"""The same if admission refuses an object. A refusal that was just mended has left the status by then."""
OPERATOR_GRACE: Final = 60.0
"""Seconds for which an operator that has not seen a service may write no other status either."""
NODE_GRACE: Final = 120.0
"""Seconds for which a download may lack a node that is not coming. An autoscaler has answered by then."""
DELETION_GRACE: Final = 900.0
"""Seconds for which a deleted object may stay in the way, as a claim does while its engine drains."""
LOCAL_PORT: Final = 8080
_REFUSAL: Final = re.compile("denied (the )?request")
"""The API server's words for the answer of a webhook or a policy."""
_DENIALS: Final = frozenset({ObservationReason.POD_SECURITY_DENIED, ObservationReason.ADMISSION_DENIED})
_IN_USE: Final = frozenset({WaitCause.ACCELERATORS_IN_USE, WaitCause.QUEUE_IN_USE})
"""Unlike `Outlook.OCCUPIED`, without a broken device plugin, which needs a person."""
_STILL_WAKES: Final = frozenset({Reason.HPA_NOT_READY, Reason.FALLBACK_METRIC})
"""Faults of the HorizontalPodAutoscaler. KEDA starts and stops the model without it."""
_UNSEEN: Final = Problem(
    condition="Ready", reason="NotReconciled", message="no operator has seen this change yet"
)
_PIN_MARGIN: Final = 60
"""Seconds by which the pin outlasts the wait. It has an end in case this process is killed."""


class WaitTimeout(Exception):
    """The service was not ready in time; the cluster goes on with it."""


def follow(
    read: Callable[[], Object],
    *,
    timeout: float,
    clock: Callable[[], float],
    pause: Callable[[float], None],
    gateway_of: Callable[[Object], str] = lambda service: view_of(service).gateway,
    download_interval: float = 0.0,
    operator_worked_at: Callable[[], float] = lambda: -math.inf,
) -> Iterator[str]:
    """A line whenever the service's state changes, until it is ready behind `gateway_of(service)`.

    An empty line ends each look at the service; the caller pauses then. Lines of a download's progress are
    at least `download_interval` seconds apart. Raises OptionError and WaitTimeout.
    """
    begun = healthy_at = placeable_at = quiet_until = clock()
    seen_at = begun
    shown = ""
    while True:
        view = view_of(service := read_patiently(read, clock, pause))
        check_update(service)
        if not (line := _move(view, gateway_of(service)) if is_ready(service) else _progress(service)):
            if view.forecast:
                yield f"warning: {view.forecast.message}"
            if limit := _scaling_limit(view):
                yield f"warning: {limit.text}. {REMEDIES[limit.reason].action}"
            yield from update_notes(service)
            return
        downloads = line == _download_text(view.prewarm) or update_state(service) == UpdateState.DOWNLOADING
        if line != shown and not (downloads and clock() < quiet_until):
            quiet_until = clock() + (download_interval if downloads else 0)
            yield (shown := line)
        problem = view.problem
        if _awaits_operator(view):
            _check_operator(view, idle=clock() - max(seen_at, operator_worked_at()))
            problem = None  # it is of an earlier spec, which this one may mend
        else:
            seen_at = clock()
        awaits_deletion = view.awaited_deletion.get("blocks") and clock() - begun < DELETION_GRACE
        passes = view.awaits_node or awaits_deletion or view.forecast
        if problem is None or passes or not view.degraded:
            healthy_at = clock()
        elif clock() - healthy_at >= (REFUSAL_GRACE if _is_refused(view) else FAILURE_GRACE):
            raise failure(view, problem)
        if problem is None or not _is_download_stuck(view):
            placeable_at = clock()
        elif clock() - placeable_at >= NODE_GRACE:
            raise failure(view, problem)
        if clock() - begun >= timeout:
            raise WaitTimeout(
                f"{view.name} is not ready after {age(timeout)}, but the cluster keeps trying: {line}"
            )
        yield ""


def _scaling_limit(view: ServiceView) -> Problem | None:
    """Find the problem that only keeps a service from scaling by load."""
    return next((each for each in view.problems if each.reason in _STILL_WAKES), None)


def _awaits_operator(view: ServiceView) -> bool:
    """Tell whether the operator has yet to see the current spec."""
    return view.stale or any(each.reason == _UNSEEN.reason for each in view.problems)


def _check_operator(view: ServiceView, *, idle: float) -> None:
    """Raise OptionError if the operator has been `idle` for too long, and the service can't answer."""
    if view.problem and idle >= OPERATOR_GRACE:
        raise failure(view, _UNSEEN if view.stale else view.problem)


def _is_refused(view: ServiceView) -> bool:
    """Tell whether a rule refuses an object of the current spec. A quota that is only full may clear."""
    problem = view.degraded
    if problem is None or is_quota_full(problem.message):
        return False
    return view.is_refused_in_dry_run or problem.reason in _DENIALS or bool(_REFUSAL.search(problem.message))


def _is_download_stuck(view: ServiceView) -> bool:
    """Tell whether the download lacks a node for a cause that doesn't pass by itself."""
    passes = view.awaits_node or view.pod_wait.get("cause") in _IN_USE
    return bool(view.pod_wait.get("download")) and not passes


def failure(view: ServiceView, problem: Problem) -> OptionError:
    """The error for a service's problem, with the engine's own error line and the remedy."""
    advice = remedy(
        problem.reason,
        problem.message,
        of_download=problem.of_download,
        is_tied_to_cache=problem.is_tied_to_cache,
    )
    engine = view.failure
    action = advice_for(advice.action, namespace=view.namespace, name=view.name) if advice else ""
    lines = (
        f"{problem.reason}: {problem.message}",
        engine.message if engine and engine != problem else "",
        (engine and engine.remedy) or action,
        f"the service stays on the cluster; `noctaya explain {view.name} -n {view.namespace}` says more",
    )
    return OptionError("\n".join(filter(None, lines)))


def follow_all(
    followers: Mapping[str, Iterator[str]], say: Callable[[str, str], None], pause: Callable[[float], None]
) -> dict[str, Exception]:
    """Say the lines of several `follow`s, each with its service. Returns the errors, which stop no other."""
    errors: dict[str, Exception] = {}
    pending = dict(followers)
    while pending:
        for name, lines in list(pending.items()):
            try:
                while line := next(lines):
                    say(name, line)
            except StopIteration:
                del pending[name]
            except (OptionError, WaitTimeout, NotThere) as error:
                del pending[name]
                errors[name] = error
        if pending:
            pause(POLL_SECONDS)
    return errors


def is_ready(service: Object) -> bool:
    """Whether the current spec is in force, and a request would be answered or start the model."""
    if awaits_verdict(service):
        return False
    view, true = view_of(service), _true_conditions(service)
    connected = ConditionType.AUTOSCALING_READY in true or view.paused or _scaling_limit(view) is not None
    is_sound = ConditionType.DEGRADED not in true or view.forecast is not None
    return not view.stale and ConditionType.READY in true and connected and is_sound


def usage(
    service: Object,
    *,
    gateway: str,
    gateway_has_keys: bool,
    family: Family = Family.CUSTOM,
    models: Sequence[str] = (),
) -> list[str]:
    """The service's URL once it is behind `gateway`, and commands that call it from the user's machine.

    `models` are the names of all that were deployed with it.
    """
    view = view_of(service)
    host, move = gateway or view.name, _move(view, gateway)
    keyed = needs_key(service, gateway_has_keys=gateway_has_keys)
    embeds = (record := record_of(service)) and record.embeds
    task, url = view.task or (Task.EMBED if embeds else None), f"http://127.0.0.1:{LOCAL_PORT}/v1"
    access = "with an API key" if keyed else "without an API key"
    subject = f"{', '.join(models)} are" if len(models) > 1 else f"{view.name} is"
    return [
        *([f"note: {view.name} is still {move}"] if move else []),
        f"{subject} at {names.endpoint_url(host, view.namespace)}, {access}.",
        *([] if keyed or is_public(service) else [open_warning(view.namespace, gateway, view.name)]),
        "A request starts the model if it sleeps. From this machine:",
        f"  kubectl port-forward -n {view.namespace} service/{host} {LOCAL_PORT}:{names.SERVICE_PORT} &",
        # The retries bridge the start of the port-forward, and the gateway's news of the weights.
        "  curl --retry 5 --retry-connrefused "
        + curl_arguments(view.name, task, url=url, keyed=keyed, family=family),
    ]


def needs_key(service: Object, *, gateway_has_keys: bool) -> bool:
    """Whether a service's clients need a key, which is its gateway's or its own."""
    if is_public(service):
        return False
    status = service.get("status") or {}
    return gateway_has_keys or bool(status.get("authentication"))


def is_public(service: Object) -> bool:
    """Whether a service is meant to be open, which its gateway's keys don't change."""
    return value_at(service, "spec.endpoint.public", default=False)


def open_warning(namespace: str, gateway: str, service: str = "") -> str:
    """The warning for a URL without API keys."""
    owner = f"--gateway {gateway}" if gateway else f"--service {service}"
    command = f"noctaya keys add NAME -n {namespace} {owner}"
    return f"warning: anyone who can reach this URL can use it; to require an API key, run `{command}`"


def read_patiently(
    read: Callable[[], Object], clock: Callable[[], float], pause: Callable[[float], None]
) -> Object:
    """A download of an hour outlasts a restart of the API server or a hiccup of the network."""
    begun = clock()
    while True:
        try:
            return read()
        except ClusterError as error:
            if isinstance(error, NotThere | NotAllowed) or clock() - begun >= FAILURE_GRACE:
                raise
        pause(POLL_SECONDS)


def _move(view: ServiceView, gateway: str) -> str:
    """The move from the service's present URL to `gateway`; empty if there is none."""
    if not view.url or view.gateway == gateway:
        return ""
    return f"moving to the LLMGateway {gateway}" if gateway else "moving to a gateway of its own"


def _progress(service: Object) -> str:
    view = view_of(service)
    prewarm, problem = view.prewarm, view.problem
    if _awaits_operator(view):
        return "waiting for the operator"
    if wait := view.node_text or _deletion_text(view):
        return wait
    if problem and problem.condition == ConditionType.DEGRADED:
        return f"{problem.reason}: {problem.message}"
    if problem and problem.reason == Reason.SCALED_OBJECT_NOT_READY:
        return problem.text
    return (
        _update_progress(service, prewarm) if awaits_verdict(service) else _first_progress(service, prewarm)
    )


def _update_progress(service: Object, prewarm: Mapping[str, object]) -> str:
    download = "" if prewarm.get("state") == "Complete" else _download_text(prewarm)
    return download or value_at(service, "status.update.message", "") or "updating"


def _first_progress(service: Object, prewarm: Mapping[str, object]) -> str:
    if cache_strategy(service) == CacheStrategy.PER_REPLICA:  # only a replica downloads
        starts = value_at(service, "spec.scaling.min", 0) or value_at(service, "status.replicas", 0)
        awaited = "a replica to download and load the model" if starts else "the gateway and KEDA"
        return (prewarm.get("state") != "Complete" and _download_text(prewarm)) or f"waiting for {awaited}"
    if prewarm.get("state") == "Complete":
        return "downloaded and verified; waiting for the gateway and KEDA"
    waiting = ("waiting for the download to start", str(prewarm.get("message") or ""))
    return _download_text(prewarm) or ": ".join(filter(None, waiting))


def _deletion_text(view: ServiceView) -> str:
    """Say which deleted object the operator waits for; empty if there is none."""
    message = view.awaited_deletion.get("message")
    return f"waiting: {message}" if message else ""


def _download_text(prewarm: Mapping[str, object]) -> str:
    """Say how far a download is; empty before its size is known."""
    if not (total := value_at(prewarm, "bytesTotal", 0)):
        return ""
    done, rate = value_at(prewarm, "bytesDone", 0), value_at(prewarm, "bytesPerSecond", 0)
    pace = f", {size_text(rate)}/s, {age(value_at(prewarm, 'etaSeconds', 0))} left" if rate else ""
    if not rate and prewarm.get("message"):
        pace = f": {prewarm['message']}"
    return f"downloading {100 * done // total}% of {size_text(total)}{pace}"


def _true_conditions(service: Object) -> set[object]:
    conditions = value_at(service, "status.conditions", list[Object]())
    return {each.get("type") for each in conditions if each.get("status") == ConditionStatus.TRUE}


def preload(run: RealRun, name: str, timeout: float) -> None:
    """Pin a service until its engine is ready, unless an earlier run started it with these arguments.

    Raises OptionError with the engine's own error, and WaitTimeout.
    """
    path = service_path(run.namespace, name)
    before = run.cluster.get(path)
    if PRELOADED in annotations_of(before):
        return
    timeout = min(timeout, _start_seconds(before) + 60 * NODE_MINUTES)
    pin, done = awake(until=run.cluster.now() + timedelta(seconds=timeout + _PIN_MARGIN)), dict[str, str]()

    def take(service: Object) -> Object:
        with suppress(KeepError):
            if (known := keep_of(annotations_of(service))) and known.holds(run.cluster.now()):
                return {}
        return {names.ANNOTATION_KEEP: pin.text}

    def release(service: Object) -> Object:
        return {**done, **({names.ANNOTATION_KEEP: None} if _has_pin(service, pin) else {})}

    try:
        if not _annotate(run.cluster, path, take):
            run.say(f"note: {name} is pinned or kept asleep, so it is not preloaded")
            return
        run.say(f"preloading {name}")
        seconds = _await_start(run, before, pin, timeout)
        done[PRELOADED] = "true"
    finally:
        with suppress(NotThere):
            _annotate(run.cluster, path, release)
    warm = value_at(before, "spec.scaling.keepWarm", "")
    stays = f", and stays warm for {warm} unless its room is needed" if warm else ""
    if not (warm or view_of(before).standby_period):
        stays = "; without scaling.keepWarm it may stop again now"
    run.say(f"{name} started in {age(seconds)}{stays}")


def _start_seconds(service: Object) -> float:
    return parse_duration(value_at(service, "spec.scaling.activationTimeout", "5m"))


def _await_start(run: RealRun, before: Object, pin: Keep, timeout: float) -> float:
    """Return the seconds until the engine was ready. A wait for a new node is not part of its start."""
    begun = healthy_at = node_at = time.monotonic()
    view = view_of(before)
    shown, earlier = "", view.last_failure
    read = partial(run.cluster.get, service_path(view.namespace, view.name))
    while True:
        view = view_of(service := read_patiently(read, time.monotonic, time.sleep))
        now = time.monotonic()
        if not _has_pin(service, pin):
            raise OptionError(f"{view.name} was pinned, unpinned or put to sleep during its preload")
        check_update(service)
        if view.failure and view.last_failure != earlier:
            raise failure(view, view.failure)
        if _has_started(service) and not awaits_verdict(service) and _is_rolled_out(run, before):
            return now - begun
        problem = view.degraded
        if view.awaits_node:
            healthy_at = node_at = now
        elif problem is None or view.turn or view.phase == Phase.LOADING:
            healthy_at = now
        elif now - healthy_at >= FAILURE_GRACE:
            raise failure(view, problem)
        if (line := str(view.node_text or view.turn.get("message") or view.state)) != shown:
            run.say(f"{now - begun:5.0f} s  {(shown := line)}")
        if now - begun >= timeout or now - node_at >= _start_seconds(before):
            raise WaitTimeout(f"{view.name} has not started after {age(now - begun)}; last seen: {line}")
        time.sleep(POLL_SECONDS)


def _has_started(service: Object) -> bool:
    view, true = view_of(service), _true_conditions(service)
    is_awake = not view.standby_period or view.standby.get("state") == StandbyState.AWAKE
    is_sound = ConditionType.DEGRADED not in true or view.forecast is not None
    return ConditionType.KEPT in true and is_sound and is_awake and not view.stale


def _is_rolled_out(run: RealRun, before: Object) -> bool:
    """Whether the ready replica has the new arguments; the service's status counts an older one too."""
    view = view_of(before)
    try:
        found = run.cluster.get(f"{core_path('deployments', view.namespace, group='apps/v1')}/{view.name}")
    except (NotAllowed, NotThere) as error:
        if value_at(before, "status.replicas", 0):
            run.say(f"note: the replica that is ready may still have the former arguments: {error}")
        return True
    except ClusterError:
        return False
    seen, total, updated, ready = (
        value_at(found, f"status.{name}", 0)
        for name in ("observedGeneration", "replicas", "updatedReplicas", "readyReplicas")
    )
    return seen >= value_at(found, "metadata.generation", 0) and total == updated and ready > 0


def _has_pin(service: Object, pin: Keep) -> bool:
    return annotations_of(service).get(names.ANNOTATION_KEEP) == pin.text


def _annotate(cluster: Cluster, path: str, change: Callable[[Object], Object]) -> bool:
    """Patch the annotations of the service as it is now. Returns whether there was anything to write."""
    for _ in range(WRITE_ATTEMPTS):
        if not (annotations := change(service := cluster.get(path))):
            return False
        version = service["metadata"].get("resourceVersion")
        with suppress(Outdated):
            cluster.merge(path, {"metadata": {"annotations": annotations, "resourceVersion": version}})
            return True
    raise Outdated(f"the LLMService {path.rpartition('/')[2]} keeps changing; try again")
