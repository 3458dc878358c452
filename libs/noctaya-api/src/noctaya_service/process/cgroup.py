"""The limits of this process: those of its control group, version 2 or 1, and of the groups above it."""

from collections.abc import Iterator
from contextlib import suppress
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


def cpu_quota(*, membership: Path = MEMBERSHIP, groups: Path = GROUPS) -> float | None:
    """Read the lowest quota of this process's control groups, in CPUs; None when there is none."""
    quotas = []
    for folder in _folders("cpu", membership, groups):
        for files in (("cpu.max",), ("cpu.cfs_quota_us", "cpu.cfs_period_us")):
            with suppress(OSError, ValueError):  # not to be seen here, or `max`
                quota, period = map(int, " ".join((folder / each).read_text() for each in files).split())
                if quota > 0 and period > 0:  # version 1 writes -1 for none
                    quotas.append(quota / period)
    return min(quotas, default=None)


def _limits(membership: Path, groups: Path) -> Iterator[tuple[Path, int]]:
    for folder in _folders("memory", membership, groups):
        for file in _USAGE_FILES:
            try:
                value = int((folder / file).read_text())
            except (OSError, ValueError):  # not to be seen here, or `max`
                continue
            if value < 1 << 60:  # version 1 writes a huge number for none
                yield folder / file, value


def _folders(controller: str, membership: Path, groups: Path) -> Iterator[Path]:
    """Yield this process's groups and the groups above them.

    A container may see the node's path, which does not exist there. Its own group is then the root.
    """
    try:
        lines = membership.read_text().splitlines()
    except OSError:
        return
    for line in lines:
        _, controllers, path = line.split(":", 2)
        if not controllers or controller in controllers.split(","):
            root = groups / controller if controllers else groups
            group = root / path.lstrip("/")
            yield from (each for each in (group, *group.parents) if each.is_relative_to(root))
