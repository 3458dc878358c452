"""What many models have in common is done once for each planning, and anew for the next."""

from pathlib import Path

import pytest
from noctaya_cli.local.memory import experience
from noctaya_cli.local.memory.experience import Experience, Store
from noctaya_cli.local.plan import disk_cache
from noctaya_cli.local.plan.disk_cache import SharedFacts
from noctaya_core.engine.description import Build


def test_a_build_is_asked_once_in_a_planning(monkeypatch: pytest.MonkeyPatch) -> None:
    answers = iter([False, True, True])
    monkeypatch.setattr(disk_cache, "_saves_checkpoints", lambda *_: next(answers))
    build, planning = Build(command=("llama-server",)), SharedFacts(None)
    assert [planning.saves_checkpoints(build, {}) for _ in range(5)] == [False] * 5
    assert planning.saves_checkpoints(build, {"LD_LIBRARY_PATH": "/newer"})
    assert SharedFacts(None).saves_checkpoints(build, {}), "the engine may have been updated"


def test_measurements_are_parsed_again_only_when_they_change(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    parsed, parse = [], experience._parse
    monkeypatch.setattr(experience, "_parse", lambda content: parsed.append(content) or parse(content))
    store = Store(tmp_path)
    Store(tmp_path).save("chat", Experience(host=1))
    assert [store.load("chat").host for _ in range(5)] == [1] * 5
    assert len(parsed) == 1
    Store(tmp_path).save("chat", Experience(host=2))
    assert store.load("chat").host == 2
