"""What the commands show of a service with standby and do to it, against a fake API server."""

import json
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.keep import parse_keep, time_text
from noctaya_cli.control import keeping
from noctaya_cli.main import app
from noctaya_cli.views.explain import standby_line
from noctaya_cli.views.service_view import view_of
from typer.testing import CliRunner, Result

from . import objects
from .fake_api import FakeApi, Object

KEEP = "serving.noctaya.io/keep"
CHAT = f"{objects.OWN_SERVICES}/chat"
WAKE = {
    "outcome": "Succeeded",
    "resident": True,
    "requested": "2026-11-30T09:55:00.000Z",
    "deviceRequested": "2026-11-30T09:55:00.000Z",
    "otherSleepStarted": "2026-11-30T09:55:00.500Z",
    "wakeStarted": "2026-11-30T09:55:03.500Z",
    "ready": "2026-11-30T09:55:04.500Z",
    "otherModel": "models/coder",
}


def resident(name: str = "chat", state: str = "Standby", **status: Any) -> Object:
    standby = {"state": state, "device": "GPU-1", **status.pop("standby", {})}
    status.setdefault("conditions", [objects.condition("Ready", "False", "WaitingForDevice")])
    service = objects.llm_service(name, phase="Standby", replicas=1, standby=standby, **status)
    service["spec"]["scaling"] = {"max": 1, "standby": "8h"}
    return service


@pytest.fixture
def call(api: FakeApi, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    file = api.kubeconfig(tmp_path)
    api.objects[CHAT] = resident()
    monkeypatch.setattr(keeping, "INTERVAL", 0.01)

    def run(*words: str) -> Result:
        return CliRunner().invoke(app, [*words, "--kubeconfig", str(file)])

    return run


def operator(api: FakeApi, *, wakes: bool) -> None:
    """Play an operator for which the replica is ready at once; the model is awake only if it `wakes`."""

    def act(service: Object) -> None:
        keep, status = parse_keep(service["metadata"]["annotations"][KEEP]), service["status"]
        until = {"until": time_text(keep.until)} if keep.until else {}
        status["keep"] = {"state": str(keep.state), "replicas": keep.replicas, **until}
        status["conditions"] = [objects.condition("Kept", "True", "Awake")]
        status["standby"] = (
            {"state": "Awake"}
            if wakes
            else {"state": "Waiting", "message": "waiting for GPU-1, held by coder"}
        )

    api.on_patch = act


def written(api: FakeApi) -> list[str]:
    return [patch["metadata"]["annotations"][KEEP] for patch in api.patches]


def test_status_shows_wakes_apart_from_cold_starts_and_who_waits(api: FakeApi, call: Any) -> None:
    api.collections[objects.OWN_SERVICES] = [
        resident(lastActivation=WAKE, recentActivations=[objects.ACTIVATION]),
        resident("coder", "Waiting", standby={"message": "chat is\npinned\x1b", "failedWakes": 2}),
    ]
    header, chat, _, line = call("status").stdout.splitlines()
    assert "LAST COLD START  LAST WAKE" in header
    assert chat.split()[1:] == ["standby", "1/1", "0", "0", "20.0s", "4.5s", "?", "-"]
    assert line == r"coder: waiting for its device, chat is pinned\x1b; 2 failed wakes"
    first = json.loads(call("status", "-o", "json").stdout)[0]
    assert (first["standby"]["state"], first["lastWake"], first["lastColdStart"]) == (
        "Standby",
        "4.5s",
        "20.0s",
    )


def test_nothing_mentions_standby_for_a_service_without_it(api: FakeApi, call: Any) -> None:
    api.objects[CHAT] = objects.llm_service(lastActivation=objects.ACTIVATION)
    for words in (["status"], ["explain", "chat"]):
        for output in ("text", "json"):
            said = call(*words, "-o", output).stdout.lower()
            assert "chat" in said
            assert "standby" not in said
            assert "wake" not in said


@pytest.mark.parametrize(
    ("period", "shown"), [("8h0m0s", "8h"), ("1h30m0s", "1h30m"), ("1h0m5s", "1h0m5s"), ("20s", "20s")]
)
def test_explain_names_the_device_once_and_the_period_as_people_write_it(period: str, shown: str) -> None:
    service = resident(state="Waiting")
    service["spec"]["scaling"]["standby"] = period
    service["status"]["standby"]["message"] = "waiting for device GPU-1, held by models/coder"
    assert standby_line(view_of(service)) == (
        f"waiting for device GPU-1, held by models/coder; stays in memory for {shown} after a request"
    )


def test_explain_draws_the_wait_the_other_sleep_and_the_wake(api: FakeApi, call: Any) -> None:
    api.objects[CHAT] = resident(lastActivation=WAKE, recentActivations=[WAKE, objects.ACTIVATION])
    page = call("explain", "chat").stdout
    assert "standby  on standby; device GPU-1; stays in memory for 8h after a request" in page
    assert "Nothing is wrong." in page
    assert "models/chat: wake of 4.50 s" in page
    bars = {line[:14].strip(): line.rstrip(" ←").split()[-2] for line in page.splitlines() if "█" in line}
    assert bars == {"device wait": "0.50", "other sleep": "3.00", "wake": "1.00"}
    assert "it took over the device from models/coder" in page
    assert "z other sleep" in " ".join(page.split())
    assert "other sleep" in call("explain", "chat", "-o", "svg").stdout


def test_explain_says_why_an_engine_was_ended(api: FakeApi, call: Any) -> None:
    why = "the sleep failed: the engine kept 20.0 GiB"
    api.objects[CHAT] = resident(state="Down", standby={"message": why, "failedSleeps": 1})
    page = " ".join(call("explain", "chat").stdout.split())
    assert f"The engine was ended, because {why}." in page
    assert "Nothing is wrong" not in page


def test_explain_says_why_a_wake_became_a_full_start(api: FakeApi, call: Any) -> None:
    record = {**WAKE, "started": WAKE["wakeStarted"], "startReason": "another token"}
    del record["wakeStarted"]
    api.objects[CHAT] = resident(lastActivation=record)
    api.collections[objects.OWN_SERVICES] = [api.objects[CHAT]]
    page = call("explain", "chat").stdout
    assert "full start from standby of 4.50 s" in page
    assert "it had to start anew: another token" in page
    assert "4.5s (full start)" in call("status").stdout


def test_a_wake_that_goes_on_is_not_drawn_as_autoscaling(api: FakeApi, call: Any) -> None:
    begun = {name: WAKE[name] for name in ("resident", "requested", "deviceRequested")}
    api.objects[CHAT] = resident(lastActivation={**begun, "outcome": "InProgress"})
    page = call("explain", "chat").stdout
    assert "wake going on" in page
    assert "\n  swap " in page


@pytest.mark.parametrize("options", [(), ("--for", "8h")])
def test_wake_pins_a_resident_only_until_it_is_awake(api: FakeApi, call: Any, options: tuple[str]) -> None:
    operator(api, wakes=True)
    result = call("wake", "chat", *options)
    assert result.exit_code == 0, result.output
    pin, after = map(parse_keep, written(api))
    assert (pin.yielding, after.yielding) == (False, True)
    assert pin.until is not None
    assert after.until is not None
    # A command that is killed leaves a pin of its time limit, not of --for.
    assert ((after.until - pin.until).total_seconds() > 7 * 3600) == bool(options)
    assert "unless another model needs its device" in result.stdout


def test_wake_does_not_take_a_ready_sleeper_for_awake_and_leaves_no_pin(api: FakeApi, call: Any) -> None:
    operator(api, wakes=False)
    result = call("wake", "chat", "--timeout", "50ms")
    assert result.exit_code == 3
    assert "waiting: waiting for GPU-1, held by coder" in result.stderr
    assert parse_keep(written(api)[-1]).yielding


def test_ctrl_c_during_a_wake_leaves_no_pin(api: FakeApi, call: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(keeping, "_look", interrupt)
    assert call("wake", "chat").exit_code == 130
    assert [parse_keep(text).yielding for text in written(api)] == [False, True]


def test_wake_leaves_a_pin_alone_also_one_that_comes_meanwhile(api: FakeApi, call: Any) -> None:
    api.on_patch = lambda service: service["metadata"]["annotations"].update({KEEP: "awake 1"})
    assert call("wake", "chat").exit_code == 1
    api.objects[CHAT]["status"]["standby"]["state"] = "Awake"
    api.objects[CHAT]["status"]["keep"] = {"state": "Awake", "replicas": 1}
    api.objects[CHAT]["status"]["conditions"] = [objects.condition("Kept", "True", "Awake")]
    assert call("wake", "chat").exit_code == 0
    assert len(api.patches) == 1


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["pin"], "other models on its device wait meanwhile"),
        (["pin", "--replicas", "2"], "has standby, which allows one replica"),
        (["sleep"], "no engine runs, not even on standby"),
        (["unpin"], "when idle, it goes on standby"),
        (["stop", "--no-wait"], "it leaves host memory, and the next request gets a full start"),
    ],
)
def test_commands_say_what_they_do_to_a_resident(
    api: FakeApi, call: Any, words: list[str], said: str
) -> None:
    if words == ["unpin"]:
        api.objects[CHAT]["metadata"]["annotations"] = {KEEP: "awake 1"}
    assert said in call(*words, "chat").output
