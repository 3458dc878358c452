"""Services under Volcano: whether their queues would run their engines."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from noctaya_core.complaint import Complaint

from noctaya_cli.cluster.access import Reader
from noctaya_cli.cluster.queues import list_queues
from noctaya_cli.doctor.device_checks import read_runtimes, with_runtimes
from noctaya_cli.nodes.queues import parent_warning, queue_of, queue_problem
from noctaya_cli.text.words import listed
from noctaya_cli.views.finding import Finding, good, problem, warning
from noctaya_cli.views.objects import Object

AREA: Final = "queues"


def check_queues(cluster: Reader, services: Sequence[Object]) -> Iterator[Finding]:
    """Report on each queue that a service uses. Services with the same trouble share a finding."""
    runtimes = read_runtimes(cluster) if services else {}
    queued = [
        (service, runtime) for service, runtime in with_runtimes(services, runtimes) if queue_of(runtime)
    ]
    queues = list_queues(cluster) if queued else {}
    users = defaultdict[tuple[str, Complaint | None], list[str]](list)
    for service, runtime in queued:
        trouble = queue_problem(service, runtime, queues)
        users[queue_of(runtime), trouble].append(f"{service.namespace}/{service.name}")
    for name, trouble in sorted(users, key=lambda each: (each[0], str(each[1] or ""))):
        who = listed(users[name, trouble], most=1)
        if complaint := trouble or parent_warning(name, queues):
            finding = problem if trouble else warning
            yield finding(AREA, f"{who}: {complaint.cause}", remedy=complaint.remedy_sentence)
        else:
            yield good(AREA, f"{who}: the Volcano queue {name} is open and large enough")
