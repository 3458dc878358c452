"""A model that names its own build is planned for that build."""

import os
import subprocess
from dataclasses import replace

import pytest
from noctaya_cli.deploy.file.planning import file_request
from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.prompt_cache.fingerprint import take_fingerprint
from noctaya_cli.machine.builds import is_replaced
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.planner.spec import ModelSpec

from .conftest import Host
from .test_builds import CUDA, OLD_FLAGS, RADEON, asked, llama
from .test_settings import CHAT, cards, line
from .test_together import RAM, plans

pytestmark = pytest.mark.slow
PROGRAM = "program: other/bin/llama-server"
OLLAMA = b"""#!/bin/sh
[ "$OLLAMA_HOST" = 127.0.0.1:0 ] && echo "Listening on 127.0.0.1:1" && exec sleep 100
echo "$1"
"""


@pytest.fixture(autouse=True)
def other(host: Host) -> Host:
    """Install a build for CUDA on the PATH, and an old one for CPUs in another folder."""
    host.write("a.gguf", CHAT)
    host.weights("checkpoint")
    llama(host, CUDA)
    other = Host(host.folder / "other")
    llama(other, flags=OLD_FLAGS, build=5649)
    return other


def models(host: Host, fields: str, source: str = "a.gguf") -> str:
    text = f"models:\n  usual: a.gguf\n  own: {{source: ./{source}, {fields}}}\n"
    return host.write("models.yaml", text.encode()).name


def words(plan: ServicePlan) -> list[str]:
    return plan.container.command_line(port=1)


@pytest.mark.parametrize("fields", [PROGRAM, "env: {PATH: ./other/bin}"])
def test_each_build_gets_its_own_flags_and_devices(host: Host, other: Host, fields: str) -> None:
    cards(host, 24_564)
    usual, own = plans(host, models(host, fields))
    assert "--cache-ram" in line(usual)
    assert usual.turns.vendor == "nvidia"
    assert words(own)[0] == f"{other.path}/llama-server"
    assert "--cache-ram" not in line(own)
    assert own.turns.vendor == "cpu"
    assert asked(other) == ["--version", "--help", "--list-devices"]


def test_a_build_is_asked_with_the_models_libraries(host: Host, other: Host) -> None:
    other.install("start", script=f'[ "$LD_LIBRARY_PATH" = /own ] && exec {other.path}/llama-server "$@"')
    _, own = plans(host, models(host, "program: other/bin/start, env: {LD_LIBRARY_PATH: /own}"))
    assert "--jinja" in line(own)


@pytest.mark.parametrize(
    ("name", "source", "more", "following"),
    [
        ("vllm", "checkpoint", "", "serve"),
        ("my $(PORT) script", "checkpoint", "", "serve"),
        ("start", "checkpoint", "engine: sglang", "serve --model-path"),
        ("text-generation-launcher", "checkpoint", "", "--model-id"),
        ("llama", "a.gguf", "", "serve"),
    ],
)
def test_any_engine_can_be_named(host: Host, name: str, source: str, more: str, following: str) -> None:
    program = host.write(f"engines/{name}", b"#!/bin/sh\n")
    program.chmod(0o755)
    _, own = plans(host, models(host, f"program: '{program}', {more}", source))
    assert f"{program} {following}" in " ".join(words(own))


@pytest.mark.parametrize("name", ["new/ollama", "my builds/ollama", "new/ollama-nightly"])
def test_another_ollama_imports_into_the_models_own_store(host: Host, name: str) -> None:
    host.install("ollama")
    _, usual = plans(host, models(host, "engine: ollama"))
    program = host.write(name, OLLAMA)
    program.chmod(0o755)
    _, own = plans(host, models(host, f"program: '{program}'"))
    assert own.engine_store is not None
    assert own.engine_store == usual.engine_store
    assert replace(own.endpoint, served=usual.endpoint.served) == usual.endpoint
    assert own.endpoint.served.name == usual.endpoint.served.name
    assert own.endpoint.served.description.digest == usual.endpoint.served.description.digest
    assert not own.endpoint.served.description.names_adapters

    own.engine_store.mkdir(parents=True)
    environment = own.container.process_environment(port=1, base={"PATH": os.defpath})
    said = subprocess.check_output(words(own), env=environment, text=True, timeout=60)
    assert said.split() == ["create", "serve"]


@pytest.mark.parametrize(
    ("fields", "source", "reason"),
    [
        ("program: ./absent", "a.gguf", "/absent does not exist"),
        ("program: absent", "a.gguf", "absent is not on PATH"),
        ("program: other/bin", "a.gguf", "is a folder"),
        ("program: ./a.gguf", "a.gguf", "is not executable"),
        (f"{PROGRAM} --jinja", "a.gguf", "flags go in `args`"),
        (f"{PROGRAM}, engine: ollama", "a.gguf", "but `engine` is ollama"),
        (PROGRAM, "checkpoint", "is taken for llama-server"),
        ("env: {PATH: /absent}", "a.gguf", "the PATH in its `env`"),
    ],
)
def test_a_wrong_program_leaves_only_its_model_out(host: Host, fields: str, source: str, reason: str) -> None:
    options = host.options(models(host, fields, source), env=RAM)
    assert reason in options.left_out["own"]
    assert [plan.name for plan in make_plans(options, path=host.path)] == ["usual"]


def test_a_rebuild_holds_up_no_edit_and_is_noticed(host: Host, other: Host) -> None:
    options = host.options(models(host, PROGRAM), env=RAM)
    engine = options.models[1].alone.engine
    assert not is_replaced(engine.family, engine.build, host.path)
    (other.folder / "bin/llama-server").unlink()
    assert options.lineup is not None
    assert len(make_plans(options.lineup.after_edit(options), path=host.path)) == 2
    llama(other)
    assert is_replaced(engine.family, engine.build, host.path)


def test_saved_conversations_belong_to_one_build(host: Host, other: Host) -> None:
    def digest(fields: str) -> str:
        _, own = plans(host, models(host, f"promptCacheDisk: 1Gi, {fields}"))
        return take_fingerprint(words(own), {"PATH": host.path}, ()).digest

    llama(other, CUDA)  # even with the same version and flags
    assert digest(PROGRAM) == digest(PROGRAM) != digest("")


def test_deploy_points_to_a_runtime(host: Host) -> None:
    file = host.write("models.yaml", f"defaults: {{{PROGRAM}}}\nmodels: {{a: hf://org/a}}".encode())
    with pytest.raises(OptionError, match=r"`program` is for one machine.*InferenceRuntime"):
        file_request(read_models_file(file), ModelSpec(uri="", name=""), lambda _: "")


def test_a_card_that_only_a_models_build_lists_is_used(host: Host, other: Host) -> None:
    llama(host)
    llama(other, f"Vulkan0: {RADEON}", build=9000)
    usual, own = plans(host, models(host, PROGRAM))
    assert usual.turns.vendor == "cpu"
    assert own.turns.vendor == "amd"
    assert own.engine_version == "9000"
