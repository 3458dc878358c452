"""Real programs at the shared URL, with the settings of docs/reference/clients.md."""

import re

import pytest
from noctaya_parts.catalogue import PROGRAMS as PARTS

from .conftest import Connect
from .noctaya import EXIT_CODE, FIRST_HEARTBEAT, NO_HEARTBEAT, SERVICE
from .page import KEY, REFERENCE
from .programs import PROGRAMS, Codex, Ollama, Program


def assert_answered(succeeded: bool, shown: str) -> None:
    assert succeeded, shown
    assert re.search("token0.*token1.*token2", shown, re.DOTALL), shown


def assert_reason_shown(succeeded: bool, shown: str) -> None:
    assert not succeeded, shown
    assert re.search(f"could not be started.*exit code {EXIT_CODE}", shown), shown


def test_a_program_is_answered_cold_and_warm(connect: Connect, kind: type[Program]) -> None:
    program, noctaya = connect(kind)
    assert noctaya.woken() == []
    for _ in ("cold", "warm"):
        assert_answered(*program.ask())
        assert noctaya.woken() == [SERVICE]


@pytest.mark.parametrize("heartbeat", [FIRST_HEARTBEAT, NO_HEARTBEAT], ids=["as_event", "as_status"])
def test_a_program_shows_why_the_start_failed(connect: Connect, kind: type[Program], heartbeat: str) -> None:
    program, _ = connect(kind, heartbeat=heartbeat, fails=True)
    assert_reason_shown(*program.ask())


@pytest.mark.parametrize("fails", [False, pytest.param(True, marks=pytest.mark.release)])
def test_codex_works_with_only_openai_base_url(connect: Connect, fails: bool) -> None:
    """It tries a WebSocket first, and keeps its default retries."""
    codex, noctaya = connect(Codex, fails=fails)
    assert isinstance(codex, Codex)
    codex.settings = f'model = "coder"\nopenai_base_url = "{noctaya.url}/v1"\n'
    (assert_reason_shown if fails else assert_answered)(*codex.ask(CODEX_API_KEY=KEY))


def test_ollama_lists_sleeping_and_running_models(connect: Connect) -> None:
    ollama, noctaya = connect(Ollama)

    def shown(*arguments: str) -> str:
        succeeded, output = ollama.run(*arguments)
        assert succeeded, output
        return output

    assert "could not connect" not in shown("--version")
    assert {"coder", SERVICE} <= {
        line.split()[0].removesuffix(":latest") for line in shown("list").splitlines()
    }
    assert SERVICE not in shown("ps")
    shown("show", "coder")
    assert noctaya.woken() == []
    assert_answered(*ollama.ask())
    assert SERVICE in shown("ps")


@pytest.mark.parametrize("program", PROGRAMS)
def test_the_page_names_the_tested_version(program: type[Program]) -> None:
    name = program.part if program is Ollama else program.heading
    (version,) = re.findall(rf"^\| `?{name}`? \| ([\d.]+) \|", REFERENCE.read_text(), re.MULTILINE)
    assert re.search(rf"-{version}(-|$)", PARTS[program.part].source.key)
