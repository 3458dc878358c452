"""Which place a command means, and what it shows of a run's files."""

import asyncio
import json
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
import typer.main
from noctaya_api.keep import awake
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.facts.ending import Exit
from noctaya_cli.local.facts.failure import Failure
from noctaya_cli.local.report.status import Phase
from noctaya_cli.main import app
from noctaya_core.engine.errors import known_cause
from typer.testing import CliRunner, Result

from .cluster import objects
from .cluster.fake_api import FakeApi
from .terminal import Terminal
from .test_local_status import home, service, start_run

__all__ = ["home"]
CHAT = f"{objects.OWN_SERVICES}/chat"
NO_MEMORY = (
    "ggml_backend_cuda_buffer_type_alloc_buffer: cudaMalloc failed: out of memory " + "x/" * 150 + "end"
)


@pytest.fixture(autouse=True)
def no_confirmation(monkeypatch: pytest.MonkeyPatch) -> None:
    """These runs are only files, so nobody takes a request."""
    monkeypatch.setattr("noctaya_cli.control.local.CONFIRMATION_TIMEOUT", 0)


@pytest.fixture
def api(home: Path) -> Iterator[FakeApi]:
    """The cluster of the default kubeconfig, with the service chat."""
    with FakeApi() as server:
        server.objects[CHAT] = objects.llm_service()
        server.collections[objects.OWN_SERVICES] = [objects.llm_service()]
        server.kubeconfig(home).rename(home / "kubeconfig")
        yield server


def run_with(*names: str, stamp: str = "1") -> Path:
    return asyncio.run(start_run(*(service(name, Phase.READY) for name in names), stamp=stamp))


def noctaya(*words: str) -> Result:
    return CliRunner().invoke(app, list(words))


def kept(directory: Path, name: str) -> str | None:
    keep = RequestFiles(directory, name).keep(None)
    return None if keep is None else keep.text


def kept_in(api: FakeApi) -> object:
    return (api.objects[CHAT]["metadata"].get("annotations") or {}).get("serving.noctaya.io/keep")


def test_a_name_in_both_places_means_the_cluster_and_the_command_says_so(api: FakeApi) -> None:
    directory = run_with("chat")
    result = noctaya("sleep", "chat")
    assert (result.exit_code, kept_in(api), kept(directory, "chat")) == (0, "asleep", None)
    assert "add --local for the one on this machine" in result.stderr
    assert noctaya("pin", "chat", "-n", "models").stderr == ""
    result = noctaya("stop", "chat")
    assert result.exit_code == 1
    assert "add --local or -n models" in result.stderr
    api.seen.clear()
    result = noctaya("sleep", "chat", "--local")
    assert (kept(directory, "chat"), api.seen) == ("asleep", [])
    assert "`noctaya unpin chat --local` ends that" in result.stdout


def test_stop_on_a_cluster_warns_of_a_minimum_and_waits_for_the_operator(api: FakeApi) -> None:
    api.objects[CHAT]["spec"]["scaling"]["min"] = 1
    result = noctaya("stop", "chat", "--now", "--timeout", "1ms")
    assert (result.exit_code, result.stdout.splitlines()[0]) == (3, "Stopping models/chat.")
    assert "because of spec.scaling.min; `noctaya sleep chat -n models` keeps it down" in result.stderr
    assert api.objects[CHAT]["metadata"]["annotations"]["serving.noctaya.io/stop"].endswith(" now")
    answer = json.loads(noctaya("stop", "chat", "--no-wait", "-o", "json").stdout)
    assert answer == {"namespace": "models", "name": "chat", "restarts": True, "reached": None}


def test_a_name_that_only_this_machine_has_needs_no_option(api: FakeApi) -> None:
    directory = run_with("qwen")
    assert noctaya("pin", "qwen", "-n", "models").exit_code == 1
    assert kept(directory, "qwen") is None
    assert noctaya("pin", "qwen").stdout.startswith("qwen on this machine is kept awake")
    assert kept(directory, "qwen") == "awake 1"


def test_a_cluster_that_gives_no_answer_leaves_a_local_model_of_that_name_alone(api: FakeApi) -> None:
    directory = run_with("chat")
    api.forbidden.add("/llmservices")
    result = noctaya("sleep", "chat")
    assert (result.exit_code, kept(directory, "chat")) == (1, None)
    assert "add --local" in result.stderr
    result = noctaya("explain", "chat")
    assert result.stdout.startswith("chat on this machine: awake")
    assert "the cluster gave no answer" in result.stderr


@pytest.mark.parametrize("command", ["explain", "logs", "wake", "pin", "unpin", "sleep", "stop"])
def test_where_there_is_neither_a_run_nor_a_kubeconfig_the_error_says_both(command: str) -> None:
    result = noctaya(command, "chat")
    assert result.exit_code == 1
    assert "no `noctaya run` is running here, and there is no kubeconfig at" in result.stderr
    run_with("chats")
    assert "there is no chat on this machine (did you mean chats?)\n" in noctaya(command, "chat").stderr
    assert noctaya(command, "chats", "--local", "-n", "models").exit_code == 2


def test_of_two_runs_with_one_name_the_user_chooses() -> None:
    first, second = run_with("chat", stamp="1"), run_with("chat", stamp="2")
    state = json.loads((second / "status.json").read_text())
    (second / "status.json").write_text(json.dumps(state | {"pid": 999_999_999, "born": ""}))
    result = noctaya("sleep", "chat")
    assert result.exit_code == 1
    assert f"add --run {state['pid']} (http://127.0.0.1:8080/chat) or --run 999999999" in result.stderr
    assert "On this machine (--run 999999999)" in noctaya("status").stdout
    assert f"add --run {state['pid']} or --run 999999999" in noctaya("usage", "-o", "csv").stderr
    assert "add --run" not in noctaya("usage", "-o", "csv", "--run", "999999999").stderr
    assert "unpin chat --run 999999999" in noctaya("sleep", "chat", "--run", "999999999").stdout
    assert (kept(first, "chat"), kept(second, "chat")) == (None, "asleep")


def test_a_wait_that_times_out_ends_with_3_and_the_request_stays() -> None:
    directory = run_with("chat")
    result = noctaya("pin", "chat", "--replicas", "2", "--wait", "--timeout", "1ms", "-o", "json")
    assert (result.exit_code, json.loads(result.stdout)["reached"]) == (3, False)
    assert noctaya("pin", "chat", "--replicas", "3").exit_code == 1
    assert kept(directory, "chat") == "awake 2"
    assert noctaya("stop", "chat", "--timeout", "1ms").exit_code == 3
    assert RequestFiles(directory, "chat").stop() == "drain"


def test_a_changed_annotation_in_the_manifest_overrules_earlier_commands(tmp_path: Path) -> None:
    files = RequestFiles(tmp_path, "chat")
    files.ask_keep(None, manifest=awake(1))
    assert files.keep(awake(1)) is None
    assert files.keep(awake(2)) == awake(2)
    (tmp_path / "chat.keep").write_text("[")
    assert files.keep(awake(1)) == awake(1)


@pytest.mark.parametrize("words", [("status",), ("explain", "chat")], ids=" ".join)
@pytest.mark.parametrize("local", [True, False], ids=["local", "cluster"])
def test_an_engines_error_is_shown_whole_with_its_remedy_after_the_replica_is_gone(
    api: FakeApi, words: tuple[str, ...], local: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(f"noctaya_cli.commands.{words[0]}.terminal_width", lambda: 80)
    cause = known_cause(NO_MEMORY)
    assert cause is not None
    failure = Failure(replica="chat-1", ending=Exit(code=1), said=NO_MEMORY, cause=cause)
    asyncio.run(start_run(replace(service("chat", Phase.SCALED_TO_ZERO), failure=failure)))
    stored = objects.llm_service(lastFailure={"message": NO_MEMORY, "remedy": cause.remedy, "log": "excerpt"})
    api.objects[CHAT], api.collections[objects.OWN_SERVICES] = stored, [stored]
    place = ["--local"] if local else ["-n", "models"]
    shown = " ".join(noctaya(*words, *place).stdout.split())
    assert NO_MEMORY in shown
    assert cause.remedy[1:] in shown
    assert f"`noctaya logs chat --failed {' '.join(place)}`" in shown
    assert "excerpt" not in shown


def test_logs_are_those_of_the_last_replica_and_of_no_other_service() -> None:
    directory = run_with("chat", "chat-2")
    assert noctaya("logs", "chat").stderr == "note: chat has not been started\n"
    (directory / "chat-9.log").write_text("old\n")
    (directory / "chat-10.log").write_bytes(b"one\ntwo \xff\nthree")
    (directory / "chat-2-11.log").write_text("other\n")
    assert noctaya("logs", "chat").stdout == "one\ntwo \N{REPLACEMENT CHARACTER}\nthree\n"
    assert noctaya("logs", "chat", "--tail", "1").stdout == "three\n"
    assert noctaya("logs", "chat", "--tail", "0").stdout == ""
    assert noctaya("logs", "chat", "--failed").stderr == "error: no start of chat has failed in this run\n"


@pytest.mark.slow
def test_following_shows_later_replicas_escapes_their_text_and_ends_with_the_run() -> None:
    directory = run_with("chat")
    terminal = Terminal("logs", "chat", "-f", "--local")
    try:
        terminal.await_text("waiting for a start")
        (directory / "chat-1.log").write_text("\x1b]0;title\x07loaded\n")
        terminal.await_text("\\x1b]0;title\\x07loaded")
        (directory / "pid").write_text("999999999")
        terminal.await_text("has ended")
    finally:
        terminal.close()


@pytest.mark.slow
def test_top_shows_a_run_and_goes_on_when_it_ends() -> None:
    directory = run_with("qwen")
    terminal = Terminal("top", "--interval", "0.5")
    try:
        terminal.await_text("qwen")
        (directory / "pid").write_text("999999999")
        terminal.await_text("No `noctaya run` is running here.")
        terminal.interrupt()
        assert terminal.wait() == 0
    finally:
        terminal.close()


def completions(line: str) -> list[str]:
    """What bash is told for the last word of a line."""
    shell = {"_NOCTAYA_COMPLETE": "complete_bash", "COMP_WORDS": line, "COMP_CWORD": str(line.count(" "))}
    result = CliRunner().invoke(app, env=shell, prog_name="noctaya")
    assert (result.exit_code, result.stderr) == (0, "")
    return result.stdout.split()


def test_completion_knows_commands_and_the_names_of_both_places(api: FakeApi) -> None:
    run_with("code", "qwen", "$(id)")
    assert completions("noctaya st") == ["status", "stop"]
    assert completions("noctaya wake ") == ["chat", "code", "qwen"]
    assert completions("noctaya logs --local c") == ["code"]
    assert completions("noctaya stop -n models c") == ["chat"]
    api.forbidden.add("/llmservices")
    assert completions("noctaya explain c") == ["code"]


def test_every_command_has_h() -> None:
    for command in ("", *typer.main.get_command(app).commands):  # type: ignore[attr-defined]
        result = noctaya(*command.split(), "-h")
        assert (result.exit_code, result.stdout[:6]) == (0, "Usage:"), command


@pytest.mark.slow
@pytest.mark.parametrize(("words", "also"), [(["--help"], ["pydantic"]), (["status", "--local"], [])])
def test_help_and_status_import_nothing_heavy(words: list[str], also: list[str]) -> None:
    run_with("chat")
    command = [sys.executable, "-X", "importtime", "-m", "noctaya_cli", *words]
    report = subprocess.run(command, capture_output=True, text=True, check=True).stderr
    imported = {line.rpartition("|")[2].strip() for line in report.splitlines()}
    assert "typer" in imported
    assert not imported & {"grpc", "httpx", "kubernetes", "cryptography", "rich.console", *also}


def test_a_model_that_is_left_out_is_refused_with_its_reason(home: Path) -> None:
    file = run_with("chat") / "status.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"left_out": {"gone": "no such file"}}))
    assert noctaya("wake", "gone").stderr == "error: gone is not served: no such file\n"
