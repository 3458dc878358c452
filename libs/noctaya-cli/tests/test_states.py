"""One word for each state, and the same memory, in every view."""

import asyncio
import json
import re
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.conditions import Phase
from noctaya_api.v1alpha1.llmservice_status import StopState
from noctaya_cli.control.choice import Place, local_controls
from noctaya_cli.fit.size import Size
from noctaya_cli.local.directory.runs import Needs
from noctaya_cli.local.journal.timeline import Activation, Mark
from noctaya_cli.text.sizes import GIB, MIB
from noctaya_cli.ui import views
from noctaya_cli.views.demand import GatewayNumbers
from noctaya_cli.views.explain import Explanation, draw_explanation, json_of
from noctaya_cli.views.gateway_problems import with_numbers
from noctaya_cli.views.hint import DEFAULT
from noctaya_cli.views.memory import DeviceMemory, Holder
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.state import STATE_OF_PHASE

from .cluster import objects
from .planned import bare_plan
from .test_local_status import home, service, start_run
from .test_picture import Screen
from .test_targets import noctaya

__all__ = ["home"]

NO_ROOM = [objects.condition("Degraded", "True", "SchedulingDelayed")]
NO_RUNTIME = [objects.condition("Degraded", "True", "RuntimeResolution")]
CUT_OFF = [objects.condition("Degraded", "True", "EngineUnreachable")]
KEPT_ASLEEP = {"state": "Asleep", "replicas": 0}


@pytest.mark.parametrize(
    ("status", "held", "state"),
    [
        ({"phase": "ScaledToZero"}, 1, "starting"),
        ({"phase": "ScaledToZero", "keep": KEPT_ASLEEP}, 1, "asleep"),
        ({"phase": "ScaledToZero", "turn": {"state": "Waiting"}}, 1, "waiting"),
        ({"phase": "Pending"}, 1, "waiting"),
        ({"phase": "Loading", "conditions": NO_ROOM}, 1, "waiting"),
        ({"phase": "Standby", "standby": {"state": "Waking"}}, 0, "starting"),
        ({"phase": "Standby", "standby": {"state": "Waiting"}}, 1, "waiting"),
        ({"phase": "Ready", "replicas": 1, "turn": {"state": "Waiting"}}, 1, "awake"),
        ({"phase": "Ready", "replicas": 2, "turn": {"state": "Giving"}}, 0, "awake"),
        ({"phase": "Ready", "replicas": 1, "turn": {"state": "Giving"}}, 0, "stopping"),
        ({"phase": "Ready", "replicas": 1, "keep": KEPT_ASLEEP}, 0, "stopping"),
        ({"phase": "Degraded", "lastStop": {"state": "Draining"}}, 0, "failed"),
        ({"phase": "Degraded", "replicas": 1, "conditions": NO_RUNTIME}, 0, "awake"),
        ({"phase": "Degraded", "conditions": NO_RUNTIME}, 0, "failed"),
        ({"phase": "Degraded", "replicas": 1, "conditions": CUT_OFF}, 0, "failed"),
        ({"phase": "OfANewerRelease"}, 0, "unknown"),
    ],
)
def test_the_state_says_what_the_phase_does_not(status: dict[str, Any], held: int, state: str) -> None:
    view = with_numbers(view_of(objects.llm_service(**status)), GatewayNumbers(held, held, held, 1))
    assert view.state == state


def test_every_view_of_one_machine_has_the_same_word_and_none_of_a_cluster() -> None:
    starting = Activation({Mark.REQUESTED: 1.0, Mark.ACTIVATED: 1.1})
    services = {
        str(STATE_OF_PHASE[phase]): service(f"m{number}", phase, activation=starting, maximum=1)
        for number, phase in enumerate(Phase)
    }
    services["stopping"] = replace(
        services["awake"], plan=bare_plan("last", maximum=1), stop=StopState.DRAINING
    )
    asyncio.run(start_run(*services.values()))
    tables = [noctaya("status").stdout, noctaya("list").stdout, "\n".join(Screen(*services.values()).lines())]
    page = {each["name"]: each["state"] for each in views.fleet(local_controls(Place())[0])["services"]}
    for word, each in services.items():
        name = each.plan.name
        explained = noctaya("explain", name).stdout
        assert (page[name], explained.splitlines()[0]) == (word, f"{name} on this machine: {word}")
        assert all(re.search(rf"{name} +(- +)?{word}\b", table) for table in tables), word
        shown = " ".join([*tables, explained]).replace("ReplicaFailed", "").lower()
        assert not re.search("gateway|replica|namespace|keda|autoscal", shown)


def test_programs_still_get_the_states_that_list_has_offered() -> None:
    asyncio.run(start_run(*(service(phase.lower(), phase) for phase in Phase)))
    assert {each["name"]: each["state"] for each in json.loads(noctaya("list", "-o", "json").stdout)} == {
        "pending": "pending",
        "prewarming": "downloading",
        "loading": "loading",
        "ready": "loaded",
        "scaledtozero": "not loaded",
        "degraded": "failing",
        "standby": "on standby",
    }


def test_status_says_why_a_model_that_takes_no_turns_waits() -> None:
    asyncio.run(start_run(service("chat", Phase.PENDING, reason="needs 2.0 GiB more on GPU 0")))
    assert noctaya("status").stdout.endswith("chat: needs 2.0 GiB more on GPU 0\n")


def test_ps_shows_the_parts_of_the_bars_apart_and_marks_estimates() -> None:
    on_gpu, old = Holder(service="chat", size=10 * GIB, is_measured=True), Holder(service="old", size=GIB)
    memory = (
        DeviceMemory(name="GPU 0", total=24 * GIB, holders=(on_gpu, old)),
        DeviceMemory(name="RAM", total=64 * GIB, holders=(Holder(service="chat", size=7 * GIB),)),
    )
    chat = replace(
        service("chat", Phase.READY, maximum=1), measured_size=Size(device=9 * GIB, host=186 * MIB)
    )
    leaving = replace(service("old", Phase.SCALED_TO_ZERO, maximum=1), replica_names=("old-1",))
    asyncio.run(start_run(chat, leaving, memory=memory))
    *table, note = noctaya("ps").stdout.splitlines()
    assert [re.split("  +", line)[:5] for line in table] == [
        ["NAME", "STATE", "PROCESSOR", "GPU MEMORY", "RAM"],
        ["chat", "awake", "GPU 0", "10.0 GiB", "~7.0 GiB"],
        ["old", "stopping", "GPU 0", "~1.0 GiB", "-"],
    ]
    assert note.startswith("~ marks an estimate")
    assert "7.0 GiB  chat (estimated)" in noctaya("status").stdout
    explained = " ".join(noctaya("explain", "chat").stdout.split())
    assert "10.0 GiB on GPU 0 (measured), 7.0 GiB of RAM (estimated; it used 186 MiB after" in explained
    row = json.loads(noctaya("ps", "-o", "json").stdout)[0]
    assert (row["memoryBytes"], row["memoryByDevice"]["RAM"]["bytes"]) == (17 * GIB, 7 * GIB)


def test_a_user_without_a_cluster_hears_of_no_kubeconfig(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBECONFIG")
    monkeypatch.setenv("HOME", str(home))
    for words in (["status"], ["explain", "chat"]):
        assert "running here, and no cluster is set up" in noctaya(*words).stderr
    for words in (["chat", "llama3.2"], ["chat", "llama3.2:3b"], ["chat", "coder", "--local"]):
        assert noctaya(*words).stderr.count("Start `noctaya run` in another terminal") == 1
    assert "`noctaya run` serves your models" in noctaya("serve").stderr
    assert "there is no kubeconfig" in noctaya("status", "-n", "models").stderr


@pytest.mark.parametrize("reason", ["ReplicaFailed", "StartFailed"])
def test_a_failed_start_is_one_finding_with_its_cause(reason: str) -> None:
    conditions = [objects.condition("Degraded", "True", reason)]
    view = view_of(
        objects.llm_service(phase="Degraded", conditions=conditions, lastFailure={"message": "q9"})
    )
    found = Explanation(service=view, now=datetime.now(UTC), target=replace(DEFAULT, local=True))
    assert [line for line in draw_explanation(found, width=80) if "✖" in line] == ["✖ EngineFailed"]
    assert [each["reason"] for each in json_of(found)["problems"]] == [reason, "EngineFailed"]


@pytest.mark.parametrize(
    ("accelerators", "verdict"),
    [(1, "but it has no room to start beside what is kept awake: coder."), (2, "Nothing is wrong.")],
)
def test_a_sleeping_model_is_fine_only_if_pinned_models_leave_room(accelerators: int, verdict: str) -> None:
    needs = Needs(replica=1, kept=0, total=accelerators)
    chat = replace(service("chat", Phase.SCALED_TO_ZERO), needs=needs)
    coder = replace(service("coder", Phase.READY), needs=needs.model_copy(update={"kept": 1}))
    asyncio.run(start_run(chat, coder))
    assert verdict in " ".join(noctaya("explain", "chat").stdout.split())
