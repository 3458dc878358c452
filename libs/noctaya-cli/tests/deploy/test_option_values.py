"""The options of `deploy` take the values of the models file."""

import pytest

from .conftest import Deploy
from .store import SERVICE, Store


@pytest.mark.parametrize(
    ("words", "is_on"),
    [("--isolate-engine false", False), ("--isolate-engine=no", False), ("--isolate-engine True", True)],
)
def test_the_value_of_a_switch_is_not_the_engines(
    api: Store, deploy: Deploy, words: str, is_on: bool
) -> None:
    assert deploy(*words.split(), "--", "--preload", "false").exit_code == 0
    spec = api.objects[SERVICE]["spec"]
    assert spec["endpoint"].get("isolateEngine", False) is is_on
    *before, flag, value = spec["runtime"]["argsOverride"]
    assert (flag, value) == ("--preload", "false")
    assert {"false", "no", "True"}.isdisjoint(before)


def test_keep_does_not_bring_back_what_is_turned_off(api: Store, deploy: Deploy) -> None:
    assert deploy("--isolate-engine", "--concurrency=7", "--max-replicas=2").exit_code == 0
    assert deploy("--keep", "--isolate-engine=false", "--concurrency=auto").exit_code == 0
    spec = api.objects[SERVICE]["spec"]
    assert not spec["endpoint"].get("isolateEngine")
    assert (spec["scaling"].get("concurrency"), spec["scaling"]["max"]) == (None, 2)
