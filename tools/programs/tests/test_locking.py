from __future__ import annotations

import threading
from pathlib import Path

from noctaya_parts.cache import locked


def never() -> None:
    raise AssertionError("nobody else was there")


def test_one_keeps_the_others_out_until_it_is_over(tmp_path: Path) -> None:
    file = tmp_path / "lock"
    file.write_text("4711")
    waits = threading.Event()
    order: list[str] = []

    def come_second() -> None:
        with locked(file, waiting=waits.set):
            order.append("second")

    second = threading.Thread(target=come_second)
    with locked(file, waiting=never):
        second.start()
        assert waits.wait(60)
        order.append("first")
    second.join()
    assert order == ["first", "second"]
    assert file.read_text() == "4711", "a lock keeps what the file says"
