"""What is known of a model's memory from its starts, the size that follows, and the file that remembers it.

Losing that file costs only what it would have saved.
"""

import contextlib
import fcntl
import hashlib
import json
import shutil
from dataclasses import asdict, dataclass, replace
from itertools import islice
from pathlib import Path
from typing import Final

from pydantic import TypeAdapter, ValidationError

from noctaya_cli.fit.size import Capacity, Size
from noctaya_cli.local.directory.machine import write_atomically
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.on_disk.mounts import named_paths, read_briefly

MARGIN: Final = 0.1
"""Added to a measurement, since activations grow with the requests."""
LEAST_MARGIN: Final = 256 << 20
"""Stays above the measurement when an estimate is lowered."""
FAILURE_SECONDS: Final = 7 * 24 * 3600.0
"""How long a failed start counts."""
START_PEAK: Final = 1.5
"""The most that a start is believed to take, relative to the engine when it is ready."""
FILE_NAME: Final = "memory.json"
MAX_ENTRIES: Final = 256
MAX_BYTES: Final = 1 << 18
MAX_NUMBER: Final = 1 << 50
MAX_FILES: Final = 256
"""Of a folder of weights."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Experience:
    """Of one model with one set of settings. Sizes are bytes, and 0 where nothing is known."""

    device: int = 0
    """The most that it was seen to have on an accelerator."""
    remains: int = 0
    host: int = 0
    failed_at: float = 0.0
    """Unix time at which it last ran out of memory beside others."""
    failed_on_host: bool = False
    too_little: int = 0
    """What was free for it then."""
    is_unexplained: bool = False
    """Whether it has had no good start since, or none that was measured if it failed on a device."""

    def measured(self, *, device: int = 0, remains: int = 0, host: int = 0) -> "Experience":
        """Add the measurement of an engine that has started well."""
        awake = max(self.device, device)
        return replace(
            self,
            device=awake,
            # More than half is an engine that has woken since its state was read.
            remains=remains if 0 < remains <= awake / 2 else self.remains,
            host=max(self.host, host),
            is_unexplained=self.is_unexplained and not (self.failed_on_host or device),
        )

    def failed(self, now: float, *, on_host: bool) -> "Experience":
        """After it ran out of memory beside others."""
        return replace(self, failed_at=now, failed_on_host=on_host, too_little=0, is_unexplained=True)

    def had_free(self, free: int, *, expected: int) -> "Experience":
        """With the memory that was free at its failure. Less than `expected` is another program's fault."""
        return replace(self, too_little=free, failed_at=self.failed_at if free >= expected else 0.0)


def corrected(estimate: Size, known: Experience, *, least: int, host_total: int, now: float) -> Size:
    """The size to count with. On accelerators it is never below `least`.

    A size in host memory is never lowered: the system counts a cache only when it is first written.
    """
    device, host = estimate.device, estimate.host
    if known.device > device > 0:
        device = _with_margin(known.device)
    elif known.device and device:
        lowered = max(_with_margin(known.device), known.device + LEAST_MARGIN)
        device = min(device, max(least, lowered))
    if known.host > host:
        host = _with_margin(known.host)
    is_measured = bool(known.device) and device != least if device else host != estimate.host
    has_failed = abs(now - known.failed_at) < FAILURE_SECONDS
    alone = has_failed and known.is_unexplained
    if has_failed and known.failed_on_host:
        host = host_total if alone else _beyond(known.too_little, host)
    elif has_failed and device:
        device = _beyond(known.too_little, device)
    remains = estimate.remains and known.remains and _with_margin(known.remains)
    return Size(
        device=device,
        host=host,
        remains=remains or estimate.remains,
        is_measured=is_measured,
        is_stated=estimate.is_stated and (device == estimate.device if device else host == estimate.host),
        runs_alone=alone,
    )


def foreign_use(last: int, *, used: int, ours_at_least: int, ours_at_most: int) -> int:
    """What other programs use: the last value, as far as a new reading allows it."""
    return max(0, used - ours_at_most, min(last, used - ours_at_least))


def _with_margin(size: int) -> int:
    return int(size * (1 + MARGIN))


def _beyond(too_little: int, size: int) -> int:
    """A size above what did not suffice, unless that is so much that another program must have had it."""
    return _with_margin(too_little) if size <= too_little < size * START_PEAK else size


_ENTRIES: Final = TypeAdapter(dict[str, Experience])


class Store:
    """Experiences by their key; the one that was saved longest ago is dropped first."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / FILE_NAME
        self._parsed: tuple[bytes, dict[str, Experience]] = b"{}", {}
        """The last content and its entries. Each model of a run asks, and parsing costs more than reading."""

    def load(self, key: str) -> Experience:
        """An empty experience if there is none, or the file is damaged."""
        return self._entries().get(key, Experience())

    def save(self, key: str, experience: Experience) -> bool:
        """Write one entry and keep those of other runs; False if another run writes, or the disk refuses."""
        try:
            with self._path.with_suffix(".lock").open("a") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                others = [entry for entry in self._entries().items() if entry[0] != key]
                entries = [*others, (key, experience)][-MAX_ENTRIES:]
                write_atomically(self._path, json.dumps({name: asdict(each) for name, each in entries}))
        except OSError:
            return False
        return True

    def _entries(self) -> dict[str, Experience]:
        with contextlib.suppress(OSError, ValidationError):
            if self._path.is_file() and self._path.stat().st_size <= MAX_BYTES:
                if (content := self._path.read_bytes()) != self._parsed[0]:
                    self._parsed = content, _parse(content)
                return self._parsed[1]
        return {}


def _parse(content: bytes) -> dict[str, Experience]:
    """Read the entries whose numbers are possible. Raises ValidationError."""
    return {
        key: each
        for key, each in _ENTRIES.validate_json(content, strict=True).items()
        if all(0 <= value <= MAX_NUMBER for value in asdict(each).values())
    }


def key_of(plan: ServicePlan, capacity: Capacity, *, path: str) -> str:
    """Names a model's weights, engine and settings on these accelerators. `path` has the engine."""
    container = plan.container
    # A key for the engine is new in each run.
    variables = [entry for entry in container.environment if not entry[0].endswith(("_KEY", "_TOKEN"))]
    words = [*container.command, *container.arguments, *(value for _, value in variables)]
    program = shutil.which(words[0], path=path) or "" if words else ""
    paths = tuple(named_paths((program, *words)))
    files = read_briefly(_all_files, paths) if paths else []
    cards = [plan.turns.vendor, plan.turns.accelerators, [each.total for each in capacity.devices]]
    facts = [plan.model, words, [name for name, _ in variables], files, cards]
    return hashlib.sha256(json.dumps(facts).encode()).hexdigest()[:32]


def _all_files(paths: tuple[Path, ...]) -> list[tuple[str, int]]:
    return [each for path in paths for each in _files(path)]


def _files(path: Path) -> list[tuple[str, int]]:
    """List the name and size of a file, or of the files in a folder."""
    with contextlib.suppress(OSError, ValueError):
        files = sorted(islice(path.iterdir(), MAX_FILES)) if path.is_dir() else [path]
        return [(file.name, file.stat().st_size) for file in files if file.is_file()]
    return []
