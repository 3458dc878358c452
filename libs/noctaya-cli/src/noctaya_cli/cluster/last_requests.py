"""When the running services had their last request, from their gateways' `/noctaya/activity`."""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from noctaya_api import names
from noctaya_api._shared.gateway.operations_port import operations_port
from noctaya_api._shared.turns.gateways import Activity

from noctaya_cli.cluster.access import ClusterError, Reader
from noctaya_cli.cluster.demand import AT_ONCE, Key, gateway_of, gateways_of, pod_path
from noctaya_cli.cluster.pod_metrics import is_ready
from noctaya_cli.views.activity import last_request, parse_activity, unseen_before
from noctaya_cli.views.next_sleep import LastRequest, is_running
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import ServiceView


def read_last_requests(
    cluster: Reader, pods: Sequence[Object], services: Iterable[ServiceView], *, clock: Callable[[], datetime]
) -> dict[Key, LastRequest]:
    """By namespace and name. Only those of the gateway `pods` that serve a running service are asked."""
    running = [each for each in services if is_running(each)]
    wanted = {gateway for each in running for gateway in gateways_of(each.namespace, each.name, each.gateway)}
    asked = [pod for pod in pods if is_ready(pod) and gateway_of(pod) in wanted]
    reports = defaultdict(list)
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for pod, report in zip(asked, pool.map(lambda pod: _ask(cluster, pod), asked), strict=True):
            reports[gateway_of(pod)].append((pod, report, clock()))
    found = {}
    for each in running:
        answers = [
            LastRequest()
            if report is None
            else last_request(
                report.get(f"{each.namespace}/{each.name}" if gateway.shared else ""),
                now,
                unseen_until=_unseen_until(pod, each),
            )
            for gateway in gateways_of(each.namespace, each.name, each.gateway)
            for pod, report, now in reports.get(gateway, ())
        ]
        if answers:
            found[each.namespace, each.name] = LastRequest(
                earliest=max(answer.earliest for answer in answers),
                latest=max(answer.latest for answer in answers),
                busy=any(answer.busy for answer in answers),
            )
    return found


def _unseen_until(pod: Object, service: ServiceView) -> float:
    """A gateway Pod begins when it becomes ready."""
    conditions = pod["status"]["conditions"]
    since = next((each.get("lastTransitionTime") for each in conditions if each.get("type") == "Ready"), None)
    try:
        return unseen_before(datetime.fromisoformat(str(since)), service)
    except (ValueError, TypeError):
        return -math.inf


def _ask(cluster: Reader, pod: Object) -> Mapping[str, Activity] | None:
    try:
        return parse_activity(cluster.text(pod_path(pod, operations_port(pod), names.PATH_ACTIVITY)))
    except ClusterError:
        return None
