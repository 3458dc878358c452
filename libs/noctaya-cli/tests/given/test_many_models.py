"""The work for a models file grows in step with its models. These tests count calls, and measure no time."""

import cProfile
import resource
from collections.abc import Callable

import pytest
from noctaya_cli.local.inputs import open_files
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.sharing import describe_sharing

from .conftest import Host
from .test_settings import CHAT, EMBEDDER


def calls_of(work: Callable[[], object]) -> int:
    with cProfile.Profile() as profile:
        work()
    return sum(entry.callcount for entry in profile.getstats())


def write_models(host: Host, count: int, embedders: int = 0) -> str:
    host.install("llama-server")
    for number in range(count):
        host.write(f"{count}/m{number}.gguf", EMBEDDER if number < embedders else CHAT)
    lines = "".join(f"  m{number}: m{number}.gguf\n" for number in range(count))
    return str(host.write(f"{count}/models.yaml", f"models:\n{lines}".encode()))


@pytest.mark.slow
@pytest.mark.parametrize("memory", ["4Gi", "16Ti"], ids=["in turns", "all at once"])
def test_each_further_model_adds_the_same_work_to_a_start_and_an_edit(host: Host, memory: str) -> None:
    def calls(count: int) -> int:
        file = write_models(host, count, embedders=count // 2)

        def start_and_edit() -> None:
            options = host.options(file, env={"NOCTAYA_HOST_MEMORY": memory})
            assert describe_sharing(make_plans(options, path=host.path), options)
            assert options.lineup is not None
            host.write(file, (host.folder / file).read_bytes() + b"  added: m0.gguf\n")
            assert len(make_plans(options.lineup.after_edit(options), path=host.path)) == count + 1

        return calls_of(start_and_edit)

    calls(2)  # fills the caches of the process
    few, more, most = calls(18), calls(36), calls(54)
    assert most - more < 1.03 * (more - few)


@pytest.mark.parametrize(
    ("hard", "raised"), [(524_288, 10_240), (resource.RLIM_INFINITY, 10_240), (4096, 4096)]
)
def test_the_usual_limit_of_open_files_is_raised(
    monkeypatch: pytest.MonkeyPatch, hard: int, raised: int
) -> None:
    limits = [(1024, hard)]
    monkeypatch.setattr(resource, "getrlimit", lambda _: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", lambda _, new: limits.append(new))
    open_files.allow_open_files()
    assert limits[-1] == (raised, hard)
    open_files.check_open_files(1000)


def test_more_models_than_the_hard_limit_allows_are_refused_with_the_remedy(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda _: (130, 130))
    assert len(host.plans(write_models(host, 2))) == 2
    refusal = host.refusal(write_models(host, 3))
    assert "needs 131 open files" in refusal
    assert "LimitNOFILE" in refusal
