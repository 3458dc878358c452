"""`deploy --preload` and the file's `preload`."""

from types import SimpleNamespace

import pytest
from noctaya_api.duration import parse_duration
from noctaya_api.names import ANNOTATION_KEEP
from noctaya_cli.deploy import following, steps

from .conftest import Deploy
from .store import OWN_SERVICES, READY, SERVICE, Store, specs

ERROR = "vllm: error: unrecognized arguments: --bad"
DEPLOYMENT = "/apis/apps/v1/namespaces/models/deployments/qwen3-8b"


@pytest.fixture
def pins(api: Store) -> list[list[str]]:
    """Starts pinned services as the operator would. Returns each new set of pinned services."""
    seen: list[list[str]] = [[]]

    def operate(*_request: str) -> None:
        pinned = [
            each
            for each in api.collections.get(OWN_SERVICES, ())
            if ANNOTATION_KEEP in each["metadata"]["annotations"]
        ]
        for each in pinned:
            if "--bad" in each["spec"]["runtime"]["argsOverride"]:
                each["status"] = READY | {"lastFailure": {"message": ERROR}}
            else:
                each["status"] = {"conditions": [*READY["conditions"], {"type": "Kept", "status": "True"}]}
        if (names := [each["metadata"]["name"] for each in pinned]) != seen[-1]:
            seen.append(names)

    api.before = operate
    return seen


def test_models_start_in_turn_and_once(api: Store, apply: Deploy, pins: list[list[str]]) -> None:
    text = "defaults: {preload: true, sleepAfter: 4m}\nmodels: {a: {source: hf://o/a, args: [--bad]}, b: hf://o/b}"
    assert ERROR in apply(text, code=1).stderr
    text = text.replace("--bad", "-q")
    assert "stays warm for 4m" in apply(text).stdout
    assert pins == [[], ["a"], [], ["b"], [], ["a"], []]
    api.writes.clear()
    apply(text)
    assert api.writes == []


@pytest.mark.usefixtures("pins")
def test_new_arguments_are_tried_on_a_new_replica(api: Store, deploy: Deploy) -> None:
    assert deploy("--preload").exit_code == 0
    assert specs(api)["qwen3-8b"]["scaling"]["keepWarm"] == "1h"
    api.objects[DEPLOYMENT] = {"status": {"replicas": 2, "updatedReplicas": 1, "readyReplicas": 1}}
    assert deploy("--preload", "--timeout=1ms", "--", "-q").exit_code == 3
    done = deploy("--preload", "--", "--bad")
    assert (done.exit_code, ERROR in done.stderr) == (1, True)


@pytest.mark.usefixtures("pins")
def test_an_engine_that_fell_back_to_the_cpu_is_named(
    deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(steps, "cpu_line", lambda *_args: "no usable GPU found")
    assert "has a GPU but serves from the CPU (no usable GPU found)" in deploy("--preload").stdout


def test_ctrl_c_ends_only_its_own_pin(api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupt(*_args: object) -> None:
        assert ANNOTATION_KEEP in api.objects[SERVICE]["metadata"]["annotations"]
        raise KeyboardInterrupt

    monkeypatch.setattr(following, "_await_start", interrupt)
    assert deploy("--preload").exit_code == 130
    annotations = api.objects[SERVICE]["metadata"]["annotations"]
    assert ANNOTATION_KEEP not in annotations
    annotations[ANNOTATION_KEEP] = "asleep"
    assert "is not preloaded" in deploy("--preload").stdout
    assert annotations[ANNOTATION_KEEP] == "asleep"


def test_progress_has_the_words_of_status(api: Store, deploy: Deploy) -> None:
    assert deploy().exit_code == 0
    api.edit(SERVICE, {"status": {"phase": "Loading"}})
    assert deploy("--preload", "--timeout=1ms").stdout.endswith(" s  starting\n")


@pytest.mark.parametrize(("cause", "code"), [("NodeComing", 130), ("TooLarge", 3)])
def test_the_wait_for_a_new_node_is_not_part_of_the_start(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, cause: str, code: int
) -> None:
    """While a node is coming, the wait outlasts the activation timeout and ends only with Ctrl-C."""
    assert deploy().exit_code == 0
    wait = {"cause": cause, "message": "the operator's words"}
    api.edit(SERVICE, {"status": {"phase": "Pending", "podWait": wait}})
    limit, clock = parse_duration(specs(api)["qwen3-8b"]["scaling"]["activationTimeout"]), [0.0]

    def sleep(_seconds: float) -> None:
        clock[0] += limit + 1
        if clock[0] > limit + 1:
            raise KeyboardInterrupt

    monkeypatch.setattr(following, "time", SimpleNamespace(monotonic=lambda: clock[0], sleep=sleep))
    done = deploy("--preload", "--timeout=9h")
    assert (done.exit_code, " s  the operator's words" in done.stdout) == (code, True)
