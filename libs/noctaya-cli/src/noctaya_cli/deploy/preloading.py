"""Starts a deployed model once, so that a bad flag shows and the caches are filled."""

import time
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionStatus, ConditionType, Phase
from noctaya_api.duration import parse_duration
from noctaya_api.keep import Keep, KeepError, awake, keep_of
from noctaya_api.v1alpha1.llmservice_status import StandbyState

from noctaya_cli.cluster.access import (
    WRITE_ATTEMPTS,
    Cluster,
    ClusterError,
    NotAllowed,
    NotThere,
    Outdated,
    core_path,
    service_path,
)
from noctaya_cli.deploy.following import FAILURE_GRACE, POLL_SECONDS, WaitTimeout, failure, read_patiently
from noctaya_cli.deploy.ownership import PRELOADED, annotations_of
from noctaya_cli.models.errors import OptionError
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.waterfall import age

_PIN_MARGIN: Final = 60
"""Seconds by which the pin outlasts the wait. It has an end in case this process is killed."""


def preload(cluster: Cluster, namespace: str, name: str, timeout: float, say: Callable[[str], None]) -> None:
    """Pin a service until its engine is ready, unless an earlier run started it with these arguments.

    Raises OptionError with the engine's own error, and WaitTimeout.
    """
    path = service_path(namespace, name)
    before = cluster.get(path)
    if PRELOADED in annotations_of(before):
        return
    timeout = min(timeout, parse_duration(value_at(before, "spec.scaling.activationTimeout", "5m")))
    pin, done = awake(until=cluster.now() + timedelta(seconds=timeout + _PIN_MARGIN)), dict[str, str]()

    def take(service: Object) -> Object:
        with suppress(KeepError):
            if (known := keep_of(annotations_of(service))) and known.holds(cluster.now()):
                return {}
        return {names.ANNOTATION_KEEP: pin.text}

    def release(service: Object) -> Object:
        return {**done, **({names.ANNOTATION_KEEP: None} if _has_pin(service, pin) else {})}

    try:
        if not _annotate(cluster, path, take):
            say(f"note: {name} is pinned or kept asleep, so it is not preloaded")
            return
        say(f"preloading {name}")
        seconds = _await_start(cluster, before, pin, timeout, say)
        done[PRELOADED] = "true"
    finally:
        with suppress(NotThere):
            _annotate(cluster, path, release)
    warm = value_at(before, "spec.scaling.keepWarm", "")
    stays = f", and stays warm for {warm} unless its room is needed" if warm else ""
    if not (warm or view_of(before).standby_period):
        stays = "; without scaling.keepWarm it may stop again now"
    say(f"{name} started in {age(seconds)}{stays}")


def _await_start(
    cluster: Cluster, before: Object, pin: Keep, timeout: float, say: Callable[[str], None]
) -> float:
    """Returns the seconds until the engine was ready."""
    begun = healthy_at = time.monotonic()
    view = view_of(before)
    shown, earlier = "", view.last_failure
    read = partial(cluster.get, service_path(view.namespace, view.name))
    while True:
        view = view_of(service := read_patiently(read, time.monotonic, time.sleep))
        now = time.monotonic()
        if not _has_pin(service, pin):
            raise OptionError(f"{view.name} was pinned, unpinned or put to sleep during its preload")
        if view.failure and view.last_failure != earlier:
            raise failure(view, view.failure)
        if _has_started(service) and _is_rolled_out(cluster, before, say):
            return now - begun
        problem = next((each for each in view.problems if each.condition == ConditionType.DEGRADED), None)
        if problem is None or view.turn or view.phase == Phase.LOADING:
            healthy_at = now
        elif now - healthy_at >= FAILURE_GRACE:
            raise failure(view, problem)
        if (line := str(view.turn.get("message") or view.phase)) != shown:
            say(f"{now - begun:5.0f} s  {(shown := line)}")
        if now - begun >= timeout:
            raise WaitTimeout(f"{view.name} has not started after {age(timeout)}; last seen: {line}")
        time.sleep(POLL_SECONDS)


def _has_started(service: Object) -> bool:
    view, conditions = view_of(service), value_at(service, "status.conditions", list[Object]())
    true = {each.get("type") for each in conditions if each.get("status") == ConditionStatus.TRUE}
    is_awake = not view.standby_period or view.standby.get("state") == StandbyState.AWAKE
    return ConditionType.KEPT in true and ConditionType.DEGRADED not in true and is_awake and not view.stale


def _is_rolled_out(cluster: Cluster, before: Object, say: Callable[[str], None]) -> bool:
    """Whether the ready replica has the new arguments; the service's status counts an older one too."""
    view = view_of(before)
    try:
        found = cluster.get(f"{core_path('deployments', view.namespace, group='apps/v1')}/{view.name}")
    except (NotAllowed, NotThere) as error:
        if value_at(before, "status.replicas", 0):
            say(f"note: the replica that is ready may still have the former arguments: {error}")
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
