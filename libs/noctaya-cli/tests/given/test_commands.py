"""Models that have a `command` in place of a source."""

import shlex
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from noctaya_api.names import ENV_SERVICE_NAME
from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.gateway_plan import optional_settings
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.probes import Health, ProbeKind
from noctaya_cli.local.report.sentences import curl_line
from noctaya_cli.local.start.dry_run import dry_run
from noctaya_cli.models.file.reading import default_path, parse_models_file
from noctaya_kit import eventually

from ..running import Run, ask
from .conftest import Host
from .test_file_commands import listed, noctaya
from .test_file_commands import machine as machine  # noqa: PLC0414 - a fixture
from .test_settings import cards

MINE = "command: 'mine --port ${PORT}'"
KEY = "sk-0123456789abcdef"


def file_with(host: Host, text: str) -> str:
    host.install("mine", "docker")
    return str(host.write(str(default_path()), text.encode()))


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("mine --port=${PORT} -m ~/a.bin", "mine --port=1 -m HOME/a.bin"),
        ("mine ${PORT} '$(PORT) $$ {{ .X }}' *", "mine 1 '$(PORT) $$ {{ .X }}' *"),
        ("[mine, '${PORT}', --port, 8000, --split, 3,1]", "mine 1 --port 8000 --split 3,1"),
        ("|\n      mine\n      # --old\n      --port ${PORT}", "mine --port 1"),
        ("docker run -p ${PORT}:8000 img --port 8000", "docker run -p 127.0.0.1:1:8000 img --port 8000"),
        ("docker --context x -D run -p ${PORT}:80 img", "docker --context x -D run -p 127.0.0.1:1:80 img"),
    ],
)
def test_a_server_gets_only_the_words_of_its_command(host: Host, command: str, expected: str) -> None:
    defaults = "defaults: {args: --jinja, program: other, standby: 1h, context: 8k}"
    file = file_with(host, f"{defaults}\nmodels:\n  a:\n    command: {command}\n")
    assert host.command(file) == shlex.split(expected.replace("HOME", str(Path.home())))


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ("command:", "expected a program"),
        ("command: KEY=secret mine ${PORT}", "variables go in env"),
        ("command: mine secret ${PORT} > log", "no shell"),
        ("command: mine ${PORT} -m ${models}/a", "the value of ${models}"),
        ("command: |\n      mine ${PORT}\n      keys: keys.txt", "open to anyone"),
        (f"{MINE}\n    source: a.gguf", "either source or command"),
        (f"{MINE}\n    args: --jinja", "args: does not apply"),
        (f"{MINE}\n    healthPath: none", "expected a path"),
        ("source: a.gguf\n    healthPath: /", "has command in place of source"),
        ("source: a.gguf\ndefaults:\n  command: mine ${PORT}", "belongs under a model"),
    ],
)
def test_a_mistake_is_named_with_its_line(fields: str, said: str) -> None:
    with pytest.raises(OptionError, match=r"models\.yaml:\d") as caught:
        parse_models_file(f"models:\n  a:\n    {fields}\n", Path("models.yaml"))
    assert said in str(caught.value)
    assert "secret" not in str(caught.value)


def test_a_command_without_a_port_leaves_only_its_model_out(host: Host) -> None:
    text = f"""
    models:
      fixed: {{command: mine --port 8000 --key secret}}
      flag: {{{MINE}}}
      variable: {{command: mine, env: {{LISTEN: '127.0.0.1:${{PORT}}'}}}}
    """
    options = host.options(file_with(host, text))
    assert [plan.name for plan in make_plans(options, path=host.path)] == ["flag", "variable"]
    assert "models.yaml:3: `command` needs ${PORT}" in options.left_out["fixed"]
    assert "secret" not in options.left_out["fixed"]
    assert "needs ${PORT}" in noctaya("validate", code=1)


@pytest.mark.parametrize(
    ("fields", "is_open"),
    [
        ("command: 'mine --host 0.0.0.0 --port ${PORT}'", True),
        ("command: mine, env: {LISTEN: '[::]:${PORT}'}", True),
        ("command: 'docker run --network host img --host 0.0.0.0 --port ${PORT}'", True),
        ("command: 'docker run -p ${PORT}:80 img --host 0.0.0.0'", False),
        (MINE, False),
    ],
)
def test_a_server_on_all_addresses_gets_a_warning(host: Host, fields: str, is_open: bool) -> None:
    (plan,) = host.plans(file_with(host, f"models: {{a: {{{fields}}}}}"))
    assert ("without an API key" in str(plan.notes)) == is_open


def test_a_context_of_zero_tells_clients_none(host: Host) -> None:
    (plan,) = host.plans(file_with(host, f"models: {{a: {{{MINE}, context: 0}}}}"))
    assert plan.context is None


def test_a_server_takes_its_memory_or_every_card(host: Host) -> None:
    cards(host, 24_564, 24_564)
    text = f"""
    models:
      alone: {{{MINE}}}
      sized: {{{MINE}, memory: 4Gi, context: 8k, task: embed}}
      second: {{{MINE}, env: {{CUDA_VISIBLE_DEVICES: '1'}}}}
      huge: {{{MINE}, memory: 40Gi}}
    """
    options = host.options(file_with(host, text))
    alone, sized, second = (plan.turns for plan in make_plans(options, path=host.path))
    assert (alone.accelerators, alone.size) == (2, None)
    assert sized.size and sized.size.device == 4 << 30
    assert second.cards == {"1"}
    assert "without `memory`" in options.left_out["huge"]
    host.write("printed.yaml", dry_run(options, path=host.path).manifests.encode())
    noctaya("validate printed.yaml")


def test_a_mistyped_program_keeps_the_former_command_but_not_its_fallback(host: Host) -> None:
    options = host.options(file_with(host, f"models: {{a: {{{MINE}, fallback: b}}, b: ../../b.gguf}}"))
    file_with(host, "models: {a: {command: 'mien ${PORT}'}, b: ../../b.gguf}")
    assert options.lineup
    edited = options.lineup.after_edit(options)
    assert "mien is not on the PATH" in edited.left_out["a"]
    _, kept = make_plans(edited, path=host.path)
    assert (kept.container.command, kept.fallback) == (("mine",), "")

    (host.folder / "bin/mine").unlink()
    assert [plan.name for plan in make_plans(options.lineup.after_edit(options), path=host.path)] == ["b"]


@pytest.mark.parametrize(("status", "attempts"), [(404, 30), (503, 600)])
def test_a_server_that_never_gets_ready_fails_with_advice(host: Host, status: int, attempts: int) -> None:
    (plan,) = host.plans(file_with(host, f"models: {{a: {{{MINE}}}}}"))
    health = Health(plan.container.probes)
    for _ in range(attempts):
        assert not health.failure
        health.result(ProbeKind.STARTUP, success=False, reason=f"GET /health: status {status}", status=status)
    assert f"status {status}; check `healthPath`" in str(health.failure)


@pytest.mark.parametrize(
    ("command", "served"),
    [
        ("llama-server -m ./a.gguf", None),
        ("llama-server -m ./a.gguf --alias other", "other"),
        ("vllm serve org/model", "org/model"),
    ],
)
def test_a_model_keeps_its_name_whatever_its_server_calls_it(
    host: Host, command: str, served: str | None
) -> None:
    host.install("llama-server", "vllm")
    file = file_with(host, f"models: {{a: {{command: '{command} --port ${{PORT}}'}}}}")
    Path(file).with_name("a.gguf").touch()
    (plan,) = host.plans(file)
    assert optional_settings(plan.endpoint).get(ENV_SERVICE_NAME) == served
    assert plan.aliases == ({"a": ("a",)} if served else {})


def test_the_other_commands_know_such_a_model(host: Host) -> None:
    file = file_with(host, f"models:\n  speech: {{{MINE}}}\n  gone: {{command: 'gone ${{PORT}}'}}\n")
    assert listed("source") == {"speech": "command: mine", "gone": "command: gone"}
    assert "gone is not on the PATH" in noctaya("validate", code=1)
    assert "--runtime NAME" in noctaya(f"deploy {file} --dry-run", code=1)
    assert "change it in the file" in noctaya("add speech", code=1)
    assert "--replace" in noctaya("add a.gguf --name speech", code=1)
    noctaya("add a.gguf --name speech --replace")
    noctaya("remove gone")
    assert listed("source") == {"speech": str(host.folder / "a.gguf")}


@pytest.mark.slow
async def test_servers_wake_take_turns_and_follow_edits(run: Run, client: httpx.AsyncClient) -> None:
    stub = f"{sys.executable} -m noctaya_model_stub --host 127.0.0.1 --port ${{PORT}} --stub-token-count 1"
    text = f"""
    keys: keys.txt
    models:
      chat: {{command: '{stub}', memory: 1Gi}}
      image: {{command: '{stub}', healthPath: /v1/models}}
      gone: {{command: 'gone ${{PORT}}'}}
    """
    (run.directory / "keys.txt").write_text(KEY)
    run.manifests = text
    await run.start("--host-memory", "64Gi")
    url = (await eventually(lambda: run.events("address")))[0]["url"]
    headers = {"authorization": f"Bearer {KEY}"}

    def services(event: str) -> list[str]:
        return [each["service"] for each in run.events(event)]

    assert (await ask(client, url, "chat")).status_code == 401
    assert (await ask(client, url, "gone", **headers)).status_code == 503
    await client.post(url.replace("/v1", "/sdapi/v1/txt2img"), json={"model": "image"}, headers=headers)
    assert services("process_started") == ["image"]
    assert (await ask(client, url, "chat", **headers)).is_success
    assert services("replica_gone") == ["image"]

    await run.edit(text.replace("count 1", "count 2"))
    await eventually(lambda: "chat" in services("replica_gone"))
    assert (await ask(client, url, "chat", **headers)).json()["usage"]["completion_tokens"] == 2
    assert run.end(signal.SIGTERM) == 0


def test_validate_shows_a_command_without_its_key(host: Host) -> None:
    file_with(host, "models: {a: {command: 'mine --port ${PORT} --api-key sesame'}}")
    shown = noctaya("validate")
    assert "mine --port" in shown
    assert "sesame" not in shown


@pytest.mark.parametrize(("task", "path"), [("", "/v1/models"), (", task: generate", "/v1/chat/completions")])
def test_a_chat_is_suggested_only_if_the_server_is_known_to_chat(host: Host, task: str, path: str) -> None:
    (plan,) = host.plans(file_with(host, f"models: {{a: {{{MINE}{task}}}}}"))
    assert shlex.split(curl_line(plan, url="http://here/v1", keyed=True))[1] == f"http://here{path}"


@pytest.mark.parametrize("flag", ["--api-key", "--name"])
def test_a_server_with_its_own_key_gets_a_warning(host: Host, flag: str) -> None:
    (plan,) = host.plans(file_with(host, f"models: {{a: {{command: 'mine ${{PORT}} {flag} sesame'}}}}"))
    assert ("401" in str(plan.notes)) == (flag == "--api-key")
    assert "sesame" not in str(plan.notes)


def test_validate_warns_of_a_missing_program(host: Host) -> None:
    text = "models: {a: {source: hf://org/a, program: gone}, b: {source: hf://org/b, program: mine}}"
    file_with(host, text)
    shown = noctaya("validate")
    assert "a: `program`: gone is not on PATH" in shown
    assert "mine is not" not in shown


@pytest.mark.parametrize("flags", ["-d", "-itd", "--gpus all --detach=true", "--rm -dp 80:80"])
def test_a_container_in_the_background_is_left_out(host: Host, flags: str) -> None:
    file = file_with(host, f"models: {{a: {{command: 'docker run {flags} -p ${{PORT}}:80 img'}}}}")
    assert "remove -d" in host.options(file).left_out["a"]


@pytest.mark.parametrize(
    ("start", "variables", "advice"),
    [
        ("docker run -it", "", ["remove -t or -it"]),
        ("docker --context x container run --name=a --restart always", "", ["add --rm", "remove it"]),
        ("mine docker run -e A -eB=1", "A: x, B: x, C: secret", ["add -e C after `run`"]),
        ("docker run --name a --rm -i -d=false -v/data:/d", "DOCKER_HOST: x, CUDA_VISIBLE_DEVICES: '0'", []),
        ("mine podman run --name a --replace --env 'HF_*'", "HF_TOKEN: x", []),
        ("mine docker run -d", "", []),
        ("mine run -dt", "A: x", []),
    ],
)
def test_options_that_spoil_a_container_get_a_warning(
    host: Host, start: str, variables: str, advice: list[str]
) -> None:
    command = f"{start} -p ${{PORT}}:80 img -d -t 4 --name mine"
    options = host.options(file_with(host, f'models: {{a: {{command: "{command}", env: {{{variables}}}}}}}'))
    assert not options.left_out
    assert [each.rpartition("; ")[2] for each in options.file_warnings] == advice
    shown = noctaya("validate")
    assert all(each in shown for each in advice)


@pytest.mark.parametrize(
    ("words", "module"),
    [
        ("-m srv", "srv.py"),
        ("-m own.srv", "own/srv/__main__.py"),
        ('-c "import srv" srv:app', "srv/__init__.py"),
    ],
)
def test_python_finds_a_module_beside_the_file(host: Host, words: str, module: str) -> None:
    fields = f"command: '{sys.executable} -S {words} ${{PORT}}', env: {{PYTHONPATH: /first}}"
    file = file_with(host, f"models: {{a: {{{fields}}}}}")
    assert dict(host.plans(file)[0].container.environment)["PYTHONPATH"] == "/first"
    host.write(str(Path(file).parent / module), b"import sys; print(sys.path[1])")
    server = host.plans(file)[0].container
    environment = server.process_environment(port=1, base={})
    assert subprocess.check_output(server.command_line(port=1), env=environment) == b"/first\n"
