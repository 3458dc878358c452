"""Who lets a stopped replica finish: the engine, or the clock."""

from __future__ import annotations

import json

import pytest
from noctaya_operator.kube.objects import Object
from noctaya_operator.render.backend import idle_watch
from samples import backend, engine, plan, pod_of, runtime, service

VLLM = "vllm/vllm-openai:v0.25.1"
OTHER = "example.com/engine:1"
OLLAMA = "mirror.example.com/ollama/ollama:0.12.6"
WATCHED = {
    json.dumps(idle_watch(8000, notice=2, longest=90, interrupt=interrupt)): name
    for name, interrupt in (("idle", False), ("idle, interrupted", True))
}


def ending(
    image: str = OTHER,
    *,
    family: str = "vllm",
    args: list[str] | None = None,
    command: list[str] | None = None,
    drain: str = "90s",
    override: list[str] | None = None,
    **lifecycle: object,
) -> tuple[object, list[str], object]:
    """Seconds before SIGTERM or what is waited for, the arguments, and seconds until SIGKILL."""
    container: Object = {"image": image, "args": args or ["model"], "command": command or []}
    on = runtime(family=family, container=container, lifecycle={"preStopDrain": True, **lifecycle})
    planned = plan(service(scaling={"drainTimeout": drain}, runtime={"argsOverride": override or []}), on=on)
    hook = engine(planned).get("lifecycle", {}).get("preStop", {})
    assert len(hook) <= 1
    wait = hook.get("sleep", {}).get("seconds")
    if "exec" in hook:
        wait = WATCHED.get(json.dumps(hook))
    return wait, engine(planned)["args"], pod_of(backend(planned)).get("terminationGracePeriodSeconds")


@pytest.mark.parametrize(
    "image",
    [
        VLLM,
        "vllm/vllm-openai:v0.18.0",
        "mirror.example.com:5000/hub/vllm/vllm-openai:v0.25.1-cu130@sha256:" + "0" * 64,
        "quay.io/ascend/vllm-ascend:v0.22.1rc1-310p",
    ],
)
def test_vllm_is_told_to_finish_and_gets_its_signal_at_once(image: str) -> None:
    assert ending(image) == (2, ["model", "--shutdown-timeout", "90"], 94)


def test_sglang_is_stopped_as_soon_as_it_is_idle() -> None:
    """Itself it looks every 5 s."""
    assert ending("lmsysorg/sglang:v0.5.9", family="sglang") == ("idle, interrupted", ["model"], 92)
    assert ending(OTHER, family="sglang", shell=False) == (2, ["model"], 94)
    assert ending(OTHER, family="sglang", engineDrains=True) == (2, ["model"], 94)


@pytest.mark.parametrize(
    ("image", "family"),
    [
        ("vllm/vllm-openai:v0.17.1", "vllm"),
        ("vllm/vllm-openai:latest", "vllm"),
        ("example.com/our-vllm:1.4", "vllm"),
        ("ghcr.io/ggml-org/llama.cpp:server-cuda", "llamacpp"),
        (OLLAMA, "custom"),
    ],
)
def test_an_engine_that_would_abort_gets_its_signal_when_it_is_idle(image: str, family: str) -> None:
    assert ending(image, family=family) == ("idle", ["model"], 92)


@pytest.mark.parametrize(
    "image", [OTHER, "example.com/not-ollama/ollama:1", "example.com/ollama/ollama-ui:1"]
)
def test_without_a_shell_it_gets_it_when_the_time_is_over(image: str) -> None:
    """A hook that fails would let the signal come at once."""
    assert ending(image, family="custom") == (90, ["model"], 100)
    assert ending(OLLAMA, family="custom", shell=False) == (90, ["model"], 100)
    assert ending(image, family="custom", shell=True) == ("idle", ["model"], 92)


def test_a_runtime_knows_better() -> None:
    assert ending("example.com/our-vllm:1.4", engineDrains=True) == (
        2,
        ["model", "--shutdown-timeout", "90"],
        94,
    )
    assert ending(family="custom", engineDrains=True) == (2, ["model"], 94)
    assert ending(VLLM, engineDrains=False) == ("idle", ["model"], 92)


@pytest.mark.parametrize("words", [["--shutdown-timeout", "60"], ["--shutdown_timeout=60"]])
def test_what_the_runtime_or_the_service_tells_vllm_counts(words: list[str]) -> None:
    assert ending(OTHER, args=["model", *words]) == (2, ["model", *words], 64)
    assert ending(VLLM, override=words) == (2, ["model", *words], 64)


def test_vllm_that_is_told_to_abort_is_left_alone_while_it_answers() -> None:
    assert ending(VLLM, args=["--shutdown-timeout=0"]) == ("idle", ["--shutdown-timeout=0"], 92)


def test_arguments_do_not_reach_an_engine_behind_a_shell() -> None:
    script = ["-c", "exec vllm serve model"]
    assert ending(VLLM, command=["/bin/bash"], args=script) == ("idle", script, 92)
    assert ending(VLLM, command=["/bin/bash"], args=script, engineDrains=True) == (2, script, 94)


@pytest.mark.parametrize(("drain", "lifecycle"), [("0s", {}), ("90s", {"preStopDrain": False})])
def test_without_a_drain_nothing_is_told_or_waited_for(drain: str, lifecycle: Object) -> None:
    assert ending(VLLM, drain=drain, **lifecycle) == (None, ["model"], None)


def test_a_fraction_of_a_second_is_a_second() -> None:
    assert ending(VLLM, drain="1500ms") == (2, ["model", "--shutdown-timeout", "2"], 6)


def test_a_longer_grace_of_the_runtime_stays() -> None:
    assert ending(VLLM, terminationGracePeriodSeconds=300)[2] == 300
