"""`noctaya check-standby` in a run that shares devices by size: the comparison, and who is in its way."""

import pytest
from noctaya_cli.check.standby.report import Report, draw_report, json_of
from noctaya_cli.check.standby.sizes import comparisons
from noctaya_cli.check.standby.swaps import in_the_way
from noctaya_cli.fit.size import Size
from noctaya_cli.local.directory.runs import RunningService, RunState
from noctaya_cli.local.report.status import Phase
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_cli.views.memory import DeviceMemory, Holder

from .test_local_status import service

PLANNED = Size(device=10 * GIB, remains=GIB, host=8 * GIB)


def running(name: str, **changes: object) -> RunningService:
    return service(name, Phase.READY).published.model_copy(update=changes)


def state_of(*services: RunningService, devices: list[str]) -> RunState:
    """Each of `devices` names its holders with one letter each."""
    memory = tuple(
        DeviceMemory(name="", total=GIB, holders=tuple(Holder(service=name, size=MIB) for name in names))
        for names in devices
    )
    return RunState(pid=1, born="", url="", services=services, memory=memory)


def report_of(planned: Size, measured: Size | None) -> Report:
    state = state_of(running("a", planned_size=planned, measured_size=measured), devices=[""])
    return Report(models=("a", "b"), sizes=list(comparisons(state, "a")))


def test_each_part_is_compared_and_a_difference_fails_nothing() -> None:
    report = report_of(PLANNED, Size(device=13 * GIB, remains=900 * MIB))
    rows = [" ".join(line.split()) for line in draw_report(report, width=None)]
    assert rows[2:5] == [
        "a device, awake 10.0 GiB 13.0 GiB +30 %",
        "a device, on standby 1.0 GiB 900 MiB -12 %",
        "a host 8.0 GiB not measured -",
    ]
    assert rows[6].startswith("Note a takes 3.0 GiB more on the device than estimated.")
    found = json_of(report)
    assert found["passed"]
    assert [(each["part"], each["measuredBytes"], each["differsMuch"]) for each in found["sizes"]] == [
        ("awake", 13 * GIB, True),
        ("standby", 900 * MIB, False),
        ("host", None, False),
    ]


@pytest.mark.parametrize(
    ("planned", "measured", "advice"),
    [
        (PLANNED, Size(device=5 * GIB), "set resources.fraction.memory to 5632Mi."),
        (PLANNED, Size(host=12 * GIB), "set resources.memory to 13517Mi."),
        (PLANNED, Size(remains=2 * GIB), "count the measured size from now on."),
        (PLANNED, Size(host=GIB), "unless that holds under load."),
        (Size(host=GIB), Size(host=2 * GIB), "set resources.fraction.memory to 2253Mi."),
        (PLANNED, Size(device=11 * GIB), None),
        (Size(host=100 * MIB), Size(host=300 * MIB), None),
        (PLANNED, None, None),
    ],
)
def test_only_a_large_difference_gets_advice(
    planned: Size, measured: Size | None, advice: str | None
) -> None:
    notes = json_of(report_of(planned, measured))["notes"]
    assert [note.endswith(advice or "?") for note in notes] == [True] * bool(advice)


@pytest.mark.parametrize(
    ("devices", "is_in_the_way"),
    [
        (["p", "p"], True),
        (["ap", "", "ap"], True),
        (["p"], True),
        (["a", "p", "ap"], False),
        (["p", "", "p"], False),
        (["", "p"], False),
        (["ar", "ar"], False),
    ],
)
def test_a_model_without_standby_is_in_the_way_only_on_the_pairs_device(
    devices: list[str], is_in_the_way: bool
) -> None:
    """`p` has no standby, and the last device is the host."""
    residents = (running(name, object={"spec": {"scaling": {"standby": "1h"}}}) for name in "abr")
    state = state_of(*residents, running("p"), devices=devices)
    assert in_the_way(state, ("a", "b")) == [("default", "p")] * is_in_the_way
