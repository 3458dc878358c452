"""`noctaya status --runtime NAME`: what became of a change in each service of one runtime. Pure."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace

from noctaya_api.v1alpha1.llmservice_update import UpdatePolicy

from noctaya_cli.text.table import draw_table
from noctaya_cli.text.terminal import folded
from noctaya_cli.text.words import counted
from noctaya_cli.views.objects import field
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.status import Fleet


def of_runtime(fleet: Fleet, runtime: str) -> Fleet:
    """Keep the services that run with a runtime, and those that ask for it but were rolled back."""
    services = tuple(
        each
        for each in fleet.services
        if runtime in (each.runtime, field(each.stored, "spec", "runtime").get("name"))
    )
    return replace(fleet, services=services, gateways=())


def draw_updates(fleet: Fleet, *, everywhere: bool, width: int | None) -> Iterator[str]:
    """Draw a row for each service, the number of services in each state, and each problem in full."""
    services = fleet.services
    columns = {
        "NAMESPACE": [each.namespace for each in services],
        "NAME": [each.name for each in services],
        "STATE": [str(each.state) for each in services],
        "POLICY": [_policy(each) for each in services],
        "UPDATE": [_outcome(each) for each in services],
        "LAST GOOD IMAGE": [_last_good_image(each) for each in services],
    }
    if not everywhere:
        del columns["NAMESPACE"]
    rows = list(zip(*columns.values(), strict=True))
    yield from draw_table(tuple(columns), rows, width=width, spare=("POLICY", "STATE"))
    counts = ", ".join(f"{count} {word}" for word, count in Counter(columns["UPDATE"]).most_common())
    yield ""
    yield from folded(f"{counted(len(services), 'model')}: {counts}", width=width, first="", rest="  ")
    for service in services:
        name = f"{service.namespace}/{service.name}" if everywhere else service.name
        if service.update and (trial := service.update.trial_text):
            yield from folded(f"{name}: trial {trial}", width=width, first="", rest="  ")
        for problem in service.problems:
            yield from folded(f"✖ {name}: {problem.text}", width=width, first="", rest="  ")


def _policy(service: ServiceView) -> str:
    return str(field(service.stored, "spec").get("updatePolicy") or UpdatePolicy.REPLACE)


def _outcome(service: ServiceView) -> str:
    if service.stale:  # its status is about an earlier spec
        return "not seen yet"
    return service.update.word if service.update else "not tracked"


def _last_good_image(service: ServiceView) -> str:
    return str(service.update.last_good.get("image") or "-") if service.update else "-"
