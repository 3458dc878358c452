"""`noctaya doctor`: is everything there that services need, and if not, what to do."""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import datetime
from functools import partial
from typing import Any

from noctaya_cli.cluster.access import core_path, gateways_path, services_path
from noctaya_cli.cluster.certificate_checks import check_certificates
from noctaya_cli.doctor.device_checks import check_devices
from noctaya_cli.doctor.fleet_checks import (
    check_gateways,
    check_services,
    check_shared_gateways,
    check_streams,
)
from noctaya_cli.doctor.host import UNKNOWN_HOST, Host
from noctaya_cli.doctor.host_checks import check_own_node
from noctaya_cli.doctor.image_checks import check_images
from noctaya_cli.doctor.key_checks import check_isolation, check_protection
from noctaya_cli.doctor.node_checks import check_nodes
from noctaya_cli.doctor.operator_checks import check_operator
from noctaya_cli.doctor.platform_checks import (
    check_crds,
    check_dns,
    check_keda,
    check_kubernetes,
    check_storage,
)
from noctaya_cli.doctor.queue_checks import check_queues
from noctaya_cli.doctor.rights_checks import Reviewer, check_rights
from noctaya_cli.doctor.standby_checks import check_standby
from noctaya_cli.errors import ClusterError, NotThere
from noctaya_cli.shipped import shipped
from noctaya_cli.text.words import counted
from noctaya_cli.views.finding import SIGN, Finding, Level, look, unknown
from noctaya_cli.views.objects import Object


def examine(cluster: Reviewer, *, now: datetime, host: Host = UNKNOWN_HOST) -> Iterator[Finding]:
    """Every check, in the order in which causes come before effects.

    Raises:
        ClusterError: the cluster can't be reached at all.
    """
    yield from check_kubernetes(cluster)
    try:
        services = cluster.items(services_path(None))
    except ClusterError as error:
        yield from _check_installation(cluster, [], host, now)
        if not isinstance(error, NotThere):  # check_crds says so
            yield unknown("services", f"could not look: {error}")
        return
    yield from _check_installation(cluster, services, host, now)
    gateways: list[Object] = []
    try:
        gateways = cluster.items(gateways_path(None))
    except NotThere:
        pass  # check_crds says so
    except ClusterError as error:
        yield unknown("llmgateways", f"could not look: {error}")
    yield from look("devices", lambda: check_devices(cluster, services))
    yield from look("queues", lambda: check_queues(cluster, services))
    yield from look("nodes", lambda: check_nodes(cluster, services, now=now))
    yield from look("gateways", lambda: check_gateways(cluster, services))
    yield from look("llmgateways", lambda: check_shared_gateways(cluster, gateways, services))
    yield from look("demand", lambda: check_streams(cluster, services))
    yield from look("certificates", lambda: check_certificates(cluster, [*services, *gateways], now=now))
    yield from check_protection(services)
    yield from look("keys", lambda: check_isolation(cluster, services, gateways))
    yield from check_standby(cluster, services, now=now)
    yield from look("services", lambda: check_services(services))


def _check_installation(
    cluster: Reviewer, services: list[Object], host: Host, now: datetime
) -> Iterator[Finding]:
    """Check the parts in the order in which they are installed."""
    nodes: list[Object] = []
    with suppress(ClusterError):  # check_nodes says so
        nodes = cluster.items(core_path("nodes"))
    yield from look("dns", lambda: check_dns(cluster))
    yield from look("gpu", lambda: check_own_node(cluster, nodes, host))
    yield from look("storage", lambda: check_storage(cluster, services, nodes))
    yield from look("keda", lambda: check_keda(cluster, services))
    yield from look("images", lambda: check_images(cluster, nodes))
    operator = list(look("operator", lambda: check_operator(cluster, now=now, has_one_node=len(nodes) == 1)))
    yield from operator
    yield from look(
        "crds", lambda: check_crds(cluster, lacks_operator=any(each.commands for each in operator))
    )
    yield from look("rights", lambda: check_rights(cluster))


def draw_finding(finding: Finding, *, width: int) -> Iterator[str]:
    """Lines of one finding, its remedy below it."""
    head = f"{SIGN[finding.level]} {finding.area:<12} "
    indent = " " * len(head)
    wrap = partial(textwrap.wrap, width=max(width, 30), break_long_words=False, break_on_hyphens=False)
    yield from wrap(finding.what, initial_indent=head, subsequent_indent=indent)
    yield from wrap(finding.remedy, initial_indent=f"{indent}→ ", subsequent_indent=f"{indent}  ")
    yield from (f"{indent}    {command}" for command in finding.commands)


def summary(findings: Iterable[Finding], *, of_cluster: bool = True) -> str:
    """Write the last line. In a cluster, a check that can't be made usually lacks a right."""
    counts = Counter(each.level for each in findings)
    text = "nothing wrong was found"
    if counts[Level.PROBLEM] or counts[Level.WARNING]:
        text = ", ".join(counted(counts[level], level) for level in (Level.PROBLEM, Level.WARNING))
    if not counts[Level.UNKNOWN]:
        return text
    roles = (
        f"the roles noctaya-doctor and noctaya-observer grant access ({shipped('examples/security/roles')})"
    )
    return f"{text}; {counts[Level.UNKNOWN]} could not be checked" + (f": {roles}" if of_cluster else "")


def json_of(findings: Iterable[Finding]) -> list[dict[str, Any]]:
    """The same for programs."""
    return [
        {
            "area": each.area,
            "level": str(each.level),
            "what": each.what,
            "remedy": "\n".join((each.remedy, *each.commands)) or None,
        }
        for each in findings
    ]
