"""`noctaya status` of what runs on this machine, without a cluster and beside one."""

import asyncio
import json
import os
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from kubernetes.config import kube_config
from noctaya_api.gateway_services import ListedService, ListedStandby, ServiceState
from noctaya_api.keep import awake, parse_keep, time_text
from noctaya_api.v1alpha1.llmservice_status import TurnState, TurnStatus
from noctaya_cli.control.local import LocalControl
from noctaya_cli.local.directory.machine import make_run_directory
from noctaya_cli.local.directory.runs import Needs, read_runs
from noctaya_cli.local.journal.changes import Changes
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.journal.timeline import Activation, Mark
from noctaya_cli.local.report.run_file import RunFile
from noctaya_cli.local.report.sentences import describe_in_lines, describe_keep
from noctaya_cli.local.report.status import Phase, ServiceStatus, object_of
from noctaya_cli.main import app
from noctaya_cli.state import state_directory
from noctaya_cli.text.notes import SHORTAGE, note
from noctaya_cli.views.memory import DeviceMemory
from noctaya_kit import eventually
from typer.testing import CliRunner, Result

from .cluster import objects
from .cluster.fake_api import FakeApi
from .planned import bare_plan

URL = "http://127.0.0.1:8080/v1"
IDLE = ListedService(namespace="default", name="chat", state=ServiceState.COLD)
BUSY = IDLE.model_copy(update={"demand": 3, "pending": 3, "held": 2})


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """No cluster and no run."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    # The client reads the variable once, when it is imported.
    monkeypatch.setattr(kube_config, "KUBE_CONFIG_DEFAULT_LOCATION", str(tmp_path / "kubeconfig"))
    return tmp_path


def status(*words: str) -> Result:
    return CliRunner().invoke(app, ["status", *words])


def service(
    name: str, phase: Phase, *, reason: str = "", activation: Activation | None = None, maximum: int = 2
) -> ServiceStatus:
    return ServiceStatus(
        plan=bare_plan(name, model=f"hf://org/{name}", runtime="llamacpp", maximum=maximum),
        url=f"http://127.0.0.1:8080/{name}",
        phase=phase,
        reason=reason,
        ready=int(phase is Phase.READY),
        listed=BUSY if phase in {Phase.READY, Phase.LOADING} else IDLE,
        activation=activation,
    )


async def start_run(
    *services: ServiceStatus,
    url: str = URL,
    stamp: str = "1",
    stopping: bool = False,
    memory: tuple[DeviceMemory, ...] = (),
) -> Path:
    """A run of this process that says so much of itself."""
    directory = make_run_directory(state_directory(), stamp=stamp)
    fields = {"url": url, "stopping": stopping, "memory": memory}
    run_file = RunFile(directory, statuses=lambda: services, fields=lambda: fields)
    writing = asyncio.create_task(run_file.run(Changes(EventLog())))
    await eventually((directory / "status.json").exists)
    writing.cancel()
    return directory


COLD = Activation({Mark.REQUESTED: 10.0, Mark.READY: 11.0, Mark.FIRST_BYTE: 12.5})


async def test_without_a_cluster_the_services_of_this_machine_are_shown() -> None:
    await start_run(
        service("qwen", Phase.READY, activation=COLD),
        service("phi", Phase.DEGRADED, reason="phi-1: exit code 3"),
    )
    result = await asyncio.to_thread(status)
    assert result.exit_code == 0, result.output
    title, _, phi, qwen = result.stdout.splitlines()
    assert title == f"On this machine, all models at {URL}:"
    assert qwen.split() == ["qwen", "awake", "1/2", "1", "2", "1.0s", "?", "http://127.0.0.1:8080/qwen", "-"]
    assert phi.endswith("ReplicaFailed: phi-1: exit code 3")


async def test_mistakes_in_a_key_file_are_problems_with_advice_for_this_machine() -> None:
    await start_run(
        replace(service("phi", Phase.READY), listed=IDLE.model_copy(update={"key_file_malformed": True})),
        replace(
            service("qwen", Phase.READY), listed=IDLE.model_copy(update={"problem": "api: holds no key"})
        ),
    )
    phi, qwen = (await asyncio.to_thread(status)).stdout.splitlines()[2:]
    assert "KeyFileMalformed: " in phi
    assert qwen.endswith("KeyFileUnreadable: requests get 503: api: holds no key")
    for name in ("phi", "qwen"):
        explained = await asyncio.to_thread(CliRunner().invoke, app, ["explain", name, "-o", "json"])
        (problem,) = json.loads(explained.stdout)["problems"]
        assert "save" in problem["remedy"]


async def test_a_path_that_is_not_utf8_hides_no_service() -> None:
    await start_run(
        replace(service("qwen", Phase.READY), plan=bare_plan("qwen", model="/models/caf\udce9.gguf"))
    )
    (found,) = json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
    assert found["model"] == "/models/caf?.gguf"


async def test_programs_get_them_in_the_form_of_a_clusters_services() -> None:
    await start_run(service("qwen", Phase.READY))
    (found,) = json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
    assert found["name"] == "qwen"
    assert found["address"] == URL
    assert found["replicas"] == {"ready": 1, "max": 2}


async def test_a_wait_for_a_turn_is_explained_and_is_no_failure() -> None:
    expected = time_text(datetime.now(UTC) + timedelta(minutes=10))
    turn = TurnStatus(
        state=TurnState.WAITING,
        since=expected,
        message="waits for phi",
        reason="Protected",
        expected_at=expected,
    )
    await start_run(replace(service("qwen", Phase.PENDING, reason="waits for phi"), turn=turn))
    *_, row, remark = (await asyncio.to_thread(status)).stdout.splitlines()
    assert row.endswith(" -")
    assert remark == "qwen: waits for phi; ready in about 10 min"
    (found,) = json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
    assert (found["turn"]["expectedAt"], found["problems"]) == (expected, [])


async def test_beside_a_cluster_both_are_shown_and_programs_get_the_clusters(home: Path) -> None:
    await start_run(service("qwen", Phase.READY), url="")
    with FakeApi() as api:
        api.collections[objects.OWN_SERVICES] = [objects.llm_service()]
        api.collections["/api/v1/namespaces/models/pods"] = []
        api.kubeconfig(home).rename(home / "kubeconfig")
        both = (await asyncio.to_thread(status)).stdout.splitlines()
        assert both[0] == "On this machine:"
        assert both[2].startswith("qwen")
        assert both[-1].startswith("chat")
        assert [
            each["name"] for each in json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
        ] == ["chat"]
        assert "qwen" not in (await asyncio.to_thread(status, "-n", "models")).stdout
        assert "chat" not in (await asyncio.to_thread(status, "--local")).stdout


def test_where_there_is_neither_the_error_says_both() -> None:
    result = status()
    assert result.exit_code == 1
    assert "no `noctaya run` is running here, and there is no kubeconfig at" in result.stderr
    result = status("--local")
    assert (result.exit_code, result.stdout) == (0, "No `noctaya run` is running here.\n")


async def test_a_run_that_has_ended_is_not_shown_even_if_another_process_has_its_number() -> None:
    directory = await start_run(service("old", Phase.READY), stamp="1")
    state = json.loads((directory / "status.json").read_text())
    (directory / "status.json").write_text(json.dumps(state | {"born": "12"}))
    ended = await start_run(service("killed", Phase.READY), stamp="2")
    (ended / "pid").write_text("999999999")
    (make_run_directory(state_directory(), stamp="3") / "status.json").write_text("{")
    assert os.getpid() == state["pid"]
    assert (await asyncio.to_thread(status, "--local")).stdout == "No `noctaya run` is running here.\n"


async def test_programs_get_the_order_of_the_manifests() -> None:
    await start_run(service("z", Phase.READY), service("m", Phase.DEGRADED), service("a", Phase.READY))
    found = json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
    assert [each["name"] for each in found] == ["z", "m", "a"]


async def test_a_run_that_stops_says_so() -> None:
    await start_run(service("qwen", Phase.READY), url="", stopping=True)
    assert (await asyncio.to_thread(status)).stdout.startswith("On this machine, stopping:")


@pytest.mark.parametrize(
    ("phase", "ended", "obstacle", "shown", "headline"),
    [
        (Phase.SCALED_TO_ZERO, 12.0, "", "called off", "cold start that was called off"),
        (Phase.SCALED_TO_ZERO, 12.0, "qwen-1: exit code 1", "failed", "cold start that failed"),
        (Phase.DEGRADED, None, "qwen-1: exit code 1", "failed", "cold start that failed"),
    ],
)
async def test_a_start_without_a_ready_replica_has_failed_only_if_an_engine_has(
    phase: Phase, ended: float | None, obstacle: str, shown: str, headline: str
) -> None:
    activation = Activation({Mark.REQUESTED: 10.0, Mark.ACTIVATED: 10.1}, ended=ended, obstacle=obstacle)
    await start_run(service("qwen", phase, activation=activation))
    (found,) = json.loads((await asyncio.to_thread(status, "-o", "json")).stdout)
    assert found["lastColdStart"] == shown
    assert headline in (await asyncio.to_thread(CliRunner().invoke, app, ["explain", "qwen"])).stdout


@pytest.mark.parametrize(
    ("total", "other_keeps", "warning"),
    [
        (1, 0, "phi can't start while qwen is kept awake"),
        (1, 1, "there is no room for qwen beside phi, kept awake too"),
        (2, 0, ""),
        (2, 1, ""),
    ],
)
async def test_a_pin_warns_where_room_is_short(total: int, other_keeps: int, warning: str) -> None:
    await start_run(
        replace(service("qwen", Phase.READY), needs=Needs(replica=1, kept=1, total=total)),
        replace(service("phi", Phase.READY), needs=Needs(replica=1, kept=other_keeps, total=total)),
    )
    assert LocalControl(read_runs()[0]).crowding("qwen").partition(";")[0] == warning


async def test_a_pin_is_in_the_way_of_a_model_that_suits_only_the_same_card() -> None:
    confined = Needs(replica=1, kept=0, total=2, among=(0,))
    await start_run(
        replace(service("qwen", Phase.READY), needs=confined.model_copy(update={"kept": 1})),
        replace(service("phi", Phase.SCALED_TO_ZERO), needs=confined),
        replace(service("small", Phase.SCALED_TO_ZERO), needs=Needs(replica=1, kept=0, total=2)),
    )
    assert LocalControl(read_runs()[0]).crowding("qwen").startswith("phi can't start")


@pytest.mark.parametrize(("pinned", "blocked"), [(True, "phi, plain"), (False, "plain")])
async def test_a_woken_resident_is_in_the_way_only_of_models_without_standby(
    pinned: bool, blocked: str
) -> None:
    await start_run(
        replace(service("qwen", Phase.READY), needs=Needs(replica=1, kept=1, total=1, shares=not pinned)),
        replace(service("phi", Phase.STANDBY), needs=Needs(replica=1, kept=0, total=1, shares=True)),
        replace(service("plain", Phase.SCALED_TO_ZERO), needs=Needs(replica=1, kept=0, total=1)),
    )
    assert LocalControl(read_runs()[0]).crowding("qwen").startswith(f"{blocked} can't start")


@pytest.mark.parametrize(
    ("standby", "total", "warning"),
    [
        (True, 1, "phi can't start while qwen is kept awake"),
        (True, 2, ""),
        (False, 1, "there is no room for qwen beside phi, kept awake too"),
    ],
)
async def test_a_pinned_resident_has_room_beside_one_that_is_woken_or_at_its_minimum(
    standby: bool, total: int, warning: str
) -> None:
    await start_run(
        replace(service("qwen", Phase.READY), needs=Needs(replica=1, kept=1, total=total, hosts=standby)),
        replace(service("phi", Phase.STANDBY), needs=Needs(replica=1, kept=1, total=total, shares=True)),
    )
    assert LocalControl(read_runs()[0]).crowding("qwen").partition(";")[0] == warning


@pytest.mark.parametrize(
    ("state", "pending", "kept"),
    [("awake", False, "True"), ("awake", True, "False"), ("waking", False, "False")],
)
def test_a_resident_is_kept_awake_once_it_was_seen_awake_after_the_pin(
    state: str, pending: bool, kept: str
) -> None:
    pinned = replace(
        service("qwen", Phase.READY), keep=awake(), standby=ListedStandby(state=state), policy_pending=pending
    )
    assert [each["status"] for each in object_of(pinned)["status"]["conditions"]] == [kept]


async def test_explain_lists_scaling_between_zero_and_one_which_the_run_does_not_print() -> None:
    events = tuple(
        Event(EventKind.SCALED, "qwen", 0.0, 0.0, details={"from": before, "to": after})
        for before, after in ((1, 0), (2, 1), (0, 1))
    )
    await start_run(replace(service("qwen", Phase.READY), events=events))
    explained = await asyncio.to_thread(CliRunner().invoke, app, ["explain", "qwen", "-o", "json"])
    assert [each["reason"] for each in json.loads(explained.stdout)["events"]] == ["Scaled"] * 3
    assert list(map(describe_in_lines, events)) == [[], ["goes from 2 to 1 replicas"], []]


@pytest.mark.parametrize(
    ("annotation", "said"),
    [
        ("awake 1", "kept awake"),
        ("awake 2", "kept awake with at least 2 replicas"),
        ("asleep until 2030-01-01T00:00:00Z", "kept asleep until 2030-01-01T00:00:00Z"),
    ],
)
def test_a_run_words_a_pin_or_a_sleep(annotation: str, said: str) -> None:
    assert describe_keep(parse_keep(annotation)) == said


@pytest.mark.parametrize("phase", [Phase.SCALED_TO_ZERO, Phase.READY])
async def test_explain_names_a_shortage_of_memory_asleep_and_awake(phase: Phase) -> None:
    qwen = service("qwen", phase)
    await start_run(replace(qwen, plan=replace(qwen.plan, notes=(note(SHORTAGE, "one context"),))))
    explained = await asyncio.to_thread(CliRunner().invoke, app, ["explain", "qwen"])
    assert "limits   one context" in explained.stdout
