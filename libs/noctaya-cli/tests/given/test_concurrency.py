"""What a model's engine and its gateway are told about requests at once."""

import pytest
from noctaya_api import names
from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.gateway_plan import optional_settings
from noctaya_cli.local.plan.remote import without_fallback
from noctaya_cli.local.plan.service_plan import ServicePlan

from .conftest import Host
from .test_settings import CHAT, EMBEDDER, cards, checkpoint, gguf, line
from .test_together import RAM

WINDOWS = gguf("gemma3", "{{ messages }}", context_length=8192, **{"attention.sliding_window": 512})
REMOTE = "hosted: {url: 'http://127.0.0.1:1/v1'}"


def limits(plan: ServicePlan) -> tuple[str | None, str | None]:
    variables = optional_settings(plan.endpoint)
    return variables.get(names.ENV_CONCURRENCY), variables.get(names.ENV_ENGINE_ROOM)


def models_file(host: Host, fields: str, weights: bytes = CHAT) -> str:
    host.install("llama-server", "ollama")
    host.write("a.gguf", weights)
    host.write("models.yaml", f"models:\n  a: {{source: ./a.gguf, {fields}}}\n  {REMOTE}\n".encode())
    return "models.yaml"


@pytest.mark.parametrize(
    ("weights", "fields", "flags", "concurrency"),
    [
        (CHAT, "", "--ctx-size 16384 --parallel 4 --cache-ram", None),
        (CHAT, "memory: 750Mi", "--ctx-size 4096 --parallel 4 --kv-unified", None),
        (CHAT, "concurrency: 1", "--ctx-size 4096 --parallel 4 --kv-unified", "1"),
        (CHAT, "concurrency: 3", "--ctx-size 12288", "3"),
        (CHAT, "args: -np 2", "--ctx-size 8192", None),
        (CHAT, "args: -np 2, concurrency: 3", "--ctx-size 8192", "3"),
        (CHAT, "args: --no-kv-unified", "--parallel 1", None),
        (WINDOWS, "", "--ctx-size 16384 --ctx-checkpoints 8 --parallel 4", None),
        (EMBEDDER, "", "--embeddings", None),
    ],
    ids=lambda value: "" if isinstance(value, bytes) else None,
)
def test_llama_server(host: Host, weights: bytes, fields: str, flags: str, concurrency: str | None) -> None:
    plan = host.plans(models_file(host, f"context: 4096, {fields}", weights), env=RAM)[0]
    assert flags in line(plan)
    assert limits(plan) == (concurrency, "1" if "--kv-unified" in flags else None)


@pytest.mark.parametrize(("env", "room"), [("", "3"), ("env: {OLLAMA_NUM_PARALLEL: 2}", "2")])
def test_ollama(host: Host, env: str, room: str) -> None:
    plan = host.plans(models_file(host, f"engine: ollama, concurrency: 3, {env}"))[0]
    assert dict(plan.container.environment)["OLLAMA_NUM_PARALLEL"] == room
    assert limits(plan) == ("3", room)


@pytest.mark.parametrize(("inherited", "room"), [(None, "1"), ("4", "4"), ("unreadable", None)])
def test_ollama_without_a_setting(
    host: Host, monkeypatch: pytest.MonkeyPatch, inherited: str | None, room: str | None
) -> None:
    monkeypatch.delenv("OLLAMA_NUM_PARALLEL", raising=False)
    if inherited:
        monkeypatch.setenv("OLLAMA_NUM_PARALLEL", inherited)
    assert limits(host.plans(models_file(host, "engine: ollama"))[0]) == (None, room)


@pytest.mark.parametrize(
    ("engine", "flag", "room"),
    [("vllm", "--max-num-seqs 6", "6"), ("sglang", "--max-running-requests 6", None)],
)
def test_the_option_of_run(host: Host, engine: str, flag: str, room: str | None) -> None:
    host.install(engine)
    cards(host, 24_000)
    (plan,) = host.plans(checkpoint(host, "m", 1), engine=engine, concurrency=6)
    assert flag in line(plan)
    assert limits(plan) == ("6", room)


@pytest.mark.parametrize("wait", ["0s", "5s"])
def test_overflow_goes_with_its_fallback(host: Host, wait: str) -> None:
    plan = host.plans(models_file(host, f"fallback: hosted, overflowAfter: {wait}"))[0]
    assert optional_settings(plan.endpoint)[names.ENV_OVERFLOW_AFTER] == wait
    assert names.ENV_OVERFLOW_AFTER not in optional_settings(without_fallback(plan).endpoint)


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        ("concurrency: 0", "from 1 to 1024"),
        ("concurrency: true", "from 1 to 1024"),
        ("concurrency: 300", "at most 256"),
        ("overflowAfter: 5s", "needs `fallback`"),
        ("fallback: hosted, overflowAfter: 5", "write 5s"),
    ],
)
def test_bad_values(host: Host, fields: str, problem: str) -> None:
    try:
        said = str(host.options(models_file(host, fields)).left_out)
    except OptionError as error:
        said = str(error)
    assert problem in said


POOL = "--kv-unified --kv-unified-per-slot 4096 --no-cache-idle-slots"
RELEASE = """echo 'version: 1.0.0 (build 1, commit f5e6915)
--host --ctx-size --parallel --fit-ctx --cache-ram --slot-save-path --kv-unified --kv-unified-per-slot'"""


@pytest.mark.parametrize(
    ("fields", "flags"),
    [
        ("context: 4096", f"--ctx-size 16384 {POOL} --parallel 4"),
        ("context: 4000", f"--ctx-size 16384 {POOL} --parallel 4"),
        ("context: 4096, args: -ctk q8_0 -ctv q8_0", f"--ctx-size 16384 {POOL} --parallel 4"),
        ("context: 4096, concurrency: 3", f"--ctx-size 12288 {POOL}"),
        ("context: 4096, promptCacheDisk: 1Gi", "--ctx-size 16384 --parallel 4"),
        ("args: -np 2 -kvu --kv-unified-per-slot 4096", "--ctx-size 8192"),
        ("context: 8192, args: --kv-unified-per-slot 4096", "--ctx-size 16384 --parallel 4"),
        ("args: -c 16384 --kv-unified-per-slot 4096", "--parallel 4 --kv-unified"),
    ],
)
def test_slots_in_a_pool_have_whole_contexts_and_no_limit(host: Host, fields: str, flags: str) -> None:
    file = models_file(host, fields)
    host.install("llama-server", script=RELEASE)
    plan = host.plans(file, env=RAM)[0]
    assert flags in line(plan)
    assert limits(plan) == ("3" if "concurrency" in fields else None, None)
