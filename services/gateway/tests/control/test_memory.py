"""The budget for request bodies follows the container's memory limit."""

from __future__ import annotations

from pathlib import Path

import pytest
from noctaya_gateway.bodies.budget import DEFAULT_BUDGET, LEAST_BUDGET, body_budget
from noctaya_service.process.cgroup import memory_limit

MIB = 1024 * 1024


@pytest.mark.parametrize(
    ("limit", "budget"),
    [(None, DEFAULT_BUDGET), (1024 * MIB, 464 * MIB), (256 * MIB, 80 * MIB), (MIB, LEAST_BUDGET)],
)
def test_budget_leaves_room_for_the_process_and_its_connections(limit: int | None, budget: int) -> None:
    assert body_budget(limit) == budget


@pytest.mark.parametrize(
    ("membership", "files", "limit"),
    [
        ("0::/\n", {"memory.max": "268435456\n"}, 256 * MIB),
        ("0::/\n", {"memory.max": "max\n"}, None),
        ("0::/\n", {}, None),
        ("0::/pod/one\n", {"pod/memory.max": "1048576\n", "pod/one/memory.max": "max\n"}, MIB),
        ("4:memory:/\n0::/\n", {"memory/memory.limit_in_bytes": "268435456\n"}, 256 * MIB),
        ("4:cpu,memory:/pod/one\n", {"memory/memory.limit_in_bytes": "268435456\n"}, 256 * MIB),
        ("4:memory:/\n", {"memory/memory.limit_in_bytes": "9223372036854771712\n"}, None),
        ("4:memory:/a:b\n", {"memory/a:b/memory.limit_in_bytes": "1048576\n"}, MIB),
        ("3:cpu:/\n", {"memory/memory.limit_in_bytes": "268435456\n"}, None),
    ],
    ids=[
        "v2",
        "v2 max",
        "v2 none",
        "v2 parent",
        "v1",
        "v1 node's path",
        "v1 none",
        "v1 colon",
        "not in a group",
    ],
)
def test_memory_limit_is_that_of_the_control_group(
    tmp_path: Path, membership: str, files: dict[str, str], limit: int | None
) -> None:
    (tmp_path / "cgroup").write_text(membership)
    for name, text in files.items():
        path = tmp_path / "groups" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    assert memory_limit(membership=tmp_path / "cgroup", groups=tmp_path / "groups") == limit


def test_there_is_no_memory_limit_without_control_groups(tmp_path: Path) -> None:
    assert memory_limit(membership=tmp_path / "none", groups=tmp_path) is None
