"""The threads of engines under a CPU quota or an affinity."""

import os
from functools import partial

import pytest
from noctaya_cli.local.plan import threads
from noctaya_cli.local.plan.threads import thread_limit
from noctaya_service.process.cgroup import cpu_quota

from .conftest import Host
from .test_settings import CHAT, cards, checkpoint
from .test_together import RAM


@pytest.fixture(autouse=True)
def _two_of_sixteen_cores(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    membership = host.write("cgroup", b"1:cpu,cpuacct:/a/b\n0::/a/b\n")
    host.write("cpu.max", b"200000 100000\n")
    host.write("a.gguf", CHAT)
    monkeypatch.setattr(threads, "cpu_quota", partial(cpu_quota, membership=membership, groups=host.folder))
    monkeypatch.setattr(threads, "thread_limit", thread_limit.__wrapped__)
    monkeypatch.setattr("psutil.cpu_count", lambda **_: 16)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(32), raising=False)


def variables(host: Host, *words: str, **env: str) -> dict[str, str]:
    (plan,) = host.plans(*words, env=RAM | env)
    return {name: value for name, value in plan.container.environment if name.endswith(("THREADS", "BIND"))}


@pytest.mark.parametrize(
    ("files", "affinity", "expected"),
    [
        ({}, 32, 0),
        ({}, 4, 4),
        ({"cpu.max": "50000 100000"}, 32, 1),
        ({"cpu.max": "2400000 100000"}, 32, 0),
        ({"a/cpu.max": "380000 100000", "a/b/cpu.max": "800000 100000"}, 4, 3),
        ({"cpu/a/cpu.cfs_quota_us": "100000", "cpu/a/cpu.cfs_period_us": "50000"}, 32, 2),
        ({"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000"}, 32, 0),
    ],
)
def test_the_lowest_limit_counts(
    host: Host, monkeypatch: pytest.MonkeyPatch, files: dict[str, str], affinity: int, expected: int
) -> None:
    for name, text in {"cpu.max": "max 100000", **files}.items():
        host.write(name, text.encode())
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(affinity))
    assert threads.thread_limit() == expected


def test_llamacpp_gets_the_limit_unless_the_user_has_set_threads(host: Host) -> None:
    host.install("llama-server")
    assert variables(host, "a.gguf") == {"LLAMA_ARG_THREADS": "2"}
    assert (
        variables(host, "a.gguf", "--", "-t", "8") == variables(host, "a.gguf", LLAMA_ARG_THREADS="8") == {}
    )
    host.write("models.yaml", b"models: {a: {source: a.gguf, env: {LLAMA_ARG_THREADS: 8}}}")
    assert variables(host, "models.yaml") == {"LLAMA_ARG_THREADS": "8"}


def test_an_older_ollama_gets_the_limit_in_its_modelfile(host: Host) -> None:
    host.install("ollama", script="echo client version is 0.24.0")
    assert host.command("a.gguf")[-1] == "PARAMETER num_thread 2"
    assert "PARAMETER num_thread 2" not in host.command("a.gguf", "--", "PARAMETER num_thread 8")


def test_vllm_gets_the_limit_on_cpus(host: Host) -> None:
    host.install("vllm")
    model = checkpoint(host, "b", 1)
    assert variables(host, model) == {"OMP_NUM_THREADS": "2", "VLLM_CPU_OMP_THREADS_BIND": "nobind"}
    assert variables(host, model, VLLM_CPU_OMP_THREADS_BIND="0-7") == {}
    cards(host, 24_564)
    assert variables(host, model) == {}
