"""The memory limit of this process: that of its control group, version 2 or 1, or of one above it."""

from collections.abc import Iterator
from pathlib import Path

MEMBERSHIP = Path("/proc/self/cgroup")
GROUPS = Path("/sys/fs/cgroup")
_USAGE_FILES = {"memory.max": "memory.current", "memory.limit_in_bytes": "memory.usage_in_bytes"}


def memory_limit(*, membership: Path = MEMBERSHIP, groups: Path = GROUPS) -> int | None:
    """The lowest memory limit of this process's control groups in bytes; None when there is none."""
    return min((limit for _, limit in _limits(membership, groups)), default=None)


def memory_left(*, membership: Path = MEMBERSHIP, groups: Path = GROUPS) -> int | None:
    """The bytes until the nearest limit, for which cached files give way; None when there is none."""
    left = []
    for file, limit in _limits(membership, groups):
        try:
            used = int(file.with_name(_USAGE_FILES[file.name]).read_text())
            counts = dict(line.split() for line in file.with_name("memory.stat").read_text().splitlines())
            for name in ("active_file", "inactive_file"):  # in version 1 only `total_` has the groups below
                used -= int(counts.get(f"total_{name}", counts.get(name, "0")))
        except (OSError, ValueError):
            used = 0
        left.append(max(0, limit - max(0, used)))
    return min(left, default=None)


def _limits(membership: Path, groups: Path) -> Iterator[tuple[Path, int]]:
    try:
        lines = membership.read_text().splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, path = line.split(":", 2)
        if controllers == "":
            yield from _limits_above(groups, path, "memory.max")
        elif "memory" in controllers.split(","):
            yield from _limits_above(groups / "memory", path, "memory.limit_in_bytes")


def _limits_above(root: Path, path: str, file: str) -> list[tuple[Path, int]]:
    """Those of the group and the groups above it. Within a container `path` may be that of the node, which is
    not to be seen there; the container's own group is the root then."""
    group = root / path.lstrip("/")
    found = []
    for folder in (group, *group.parents):
        if not folder.is_relative_to(root):
            break
        try:
            value = int((folder / file).read_text())
        except (OSError, ValueError):  # not to be seen here, or `max`
            continue
        if value < 1 << 60:  # version 1 writes a huge number for none
            found.append((folder / file, value))
    return found
