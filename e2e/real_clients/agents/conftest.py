from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest
from noctaya_kit import Handler, LocalServer

from .noctaya import FIRST_HEARTBEAT, NO_HEARTBEAT, Noctaya, manifests
from .programs import PROGRAMS, LiteLLM, Opencode, Program

Connect = Callable[..., tuple[Program, Noctaya]]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--litellm", action="store_true", help="run LiteLLM too, which is slow to install and start"
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """A test with the argument `kind` runs for each program."""
    if "kind" in metafunc.fixturenames:
        kinds = [
            kind for kind in PROGRAMS if kind is not LiteLLM or metafunc.config.getoption("litellm", False)
        ]
        metafunc.parametrize("kind", kinds, ids=[kind.part for kind in kinds])


def pytest_itemcollected(item: pytest.Item) -> None:
    """Leave opencode's second way to fail to a release: it starts more slowly than all others together."""
    given = item.callspec.params if hasattr(item, "callspec") else {}
    if given.get("kind") is Opencode and given.get("heartbeat") == NO_HEARTBEAT:
        item.add_marker(pytest.mark.release)


@pytest.fixture
def proxy() -> Iterator[str]:
    """A proxy that forwards nothing. The test fails if a program wants another host through it."""
    wanted: list[str] = []

    class Refuse(Handler):
        def refuse(self) -> None:
            wanted.append(self.path)
            self.reply(403)

        do_CONNECT = do_GET = do_HEAD = do_POST = refuse

    with LocalServer(Refuse) as server:
        yield server.url
    assert wanted == []


@pytest.fixture
def connect(tmp_path: Path, proxy: str) -> Iterator[Connect]:
    """Starts Noctaya with sleeping models, and sets a program up for it."""
    with ExitStack() as cleanup:

        def start(
            kind: type[Program], *, heartbeat: str = FIRST_HEARTBEAT, fails: bool = False
        ) -> tuple[Program, Noctaya]:
            objects = manifests(kind.family, keys=kind.sends_key, heartbeat=heartbeat, fails=fails)
            noctaya = Noctaya(tmp_path / "noctaya", objects, cleanup)
            return kind(tmp_path / "home", noctaya.url, proxy, cleanup), noctaya

        yield start
