"""A fake accelerator: a folder that stubs share, also between containers, and that records what they do.

Each engine has a file there that says whether it is awake. Its processes hold an `flock` on that file, so
the kernel knows when the last one is gone. This module needs only the standard library: as a program it is
the device's `nvidia-smi`.

Without a capacity it is one card for one awake engine. With one, it is cards with so much memory each.
"""

import fcntl
import json
import os
import sys
import threading
import time
import uuid
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Literal

EventKind = Literal[
    "start", "sleep", "wake", "overlap", "excess", "out_of_memory", "request_at_sleeper", "abort"
]
Step = Literal["start", "sleep", "wake", "stream", "query"]
Listing = Literal["own", "host", "n/a", "none"]
VIOLATIONS = ("overlap", "excess", "request_at_sleeper", "abort")
TOTAL_MIB, AWAKE_MIB, ASLEEP_MIB = 24576, 20480, 1024
HEARTBEAT = 0.05
OTHER_PID, HOST_PID_OFFSET = 1, 5_000_000


class OutOfMemory(Exception):
    """A card has less free memory than an engine needs. Sizes are MiB."""

    def __init__(
        self, needed: int = AWAKE_MIB, free: int = 0, total: int = TOTAL_MIB, must_be_free: int = 0
    ) -> None:
        super().__init__("CUDA out of memory")
        self.needed, self.free, self.total, self.must_be_free = needed, free, total, must_be_free


@dataclass(frozen=True)
class Capacity:
    mebibytes: int = TOTAL_MIB  # of each card
    cards: int = 1
    reserved: int = 0  # by the driver: neither used nor free
    listing: Listing = "own"


@dataclass(frozen=True)
class Event:
    kind: EventKind
    model: str
    pid: int
    time: float
    detail: str = ""


@dataclass(frozen=True)
class Resident:
    """An engine that has memory on the device."""

    model: str
    pid: int
    awake: bool = False
    free_delay: float = 0.0  # from the end of its last process until its memory is free
    alive: bool = True
    leaks: bool = False  # it sleeps, and has all its memory
    size: int = AWAKE_MIB  # on each of its cards
    remains: int = ASLEEP_MIB
    cards: tuple[int, ...] = (0,)
    core_pid: int = 0  # of the child that has the memory

    @property
    def mebibytes(self) -> int:
        return self.size if self.awake or self.leaks else self.remains


class Device:
    """What a test or a stub sees of the device in `folder`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    @property
    def id(self) -> str:
        """The same through every mount of the folder."""
        with self.locked():
            if not (path := self.folder / "id").exists():
                path.write_text(f"GPU-{uuid.uuid4()}")
                path.chmod(0o644)
            return path.read_text().strip()

    @property
    def ids(self) -> list[str]:
        """The UUID of each card. The first is `id`."""
        first, count = self.id, (self.capacity or Capacity()).cards
        return [first, *(f"GPU-{uuid.uuid5(uuid.NAMESPACE_OID, f'{first}{n}')}" for n in range(1, count))]

    @property
    def capacity(self) -> Capacity | None:
        text = self._read("capacity")
        return Capacity(**json.loads(text)) if text else None

    def set_capacity(
        self, mebibytes: int = TOTAL_MIB, *, cards: int = 1, reserved: int = 0, listing: Listing = "own"
    ) -> None:
        """From now on engines are awake together as far as they fit, and any other allocation fails.

        `listing` is how `nvidia-smi` shows processes: by their `own` pids, by those of the `host` of a
        container, with `n/a` for their memory, or `none` at all.
        """
        self._write("capacity", json.dumps(asdict(Capacity(mebibytes, cards, reserved, listing))))

    def set_size(self, model: str, mebibytes: int, *, remains: int | None = None) -> None:
        """What this model's next engines take on each of their cards, whatever their flags."""
        self._write(f"size-{model.replace('/', '_')}", json.dumps([mebibytes, remains]))

    def size_of(self, model: str) -> tuple[int | None, int | None]:
        """The size and the remains of `set_size`."""
        size, remains = json.loads(self._read(f"size-{model.replace('/', '_')}") or "[null, null]")
        return size, remains

    def visible_cards(self, environment: Mapping[str, str]) -> tuple[int, ...]:
        """The cards in CUDA_VISIBLE_DEVICES up to its first invalid entry; without it, the first card."""
        ids, cards = self.ids, []
        for name in map(str.strip, environment.get("CUDA_VISIBLE_DEVICES", "0").split(",")):
            found = [n for n, id_ in enumerate(ids) if name == str(n) or (name[4:] and id_.startswith(name))]
            if not found:
                break
            cards.append(found[0])
        return tuple(cards)

    def used(self, card: int = 0) -> int:
        """The MiB of engines and of the other program."""
        with self.locked():
            return self.read_used(card)

    def free(self, card: int = 0) -> int:
        capacity = self.capacity or Capacity()
        return max(0, capacity.mebibytes - capacity.reserved - self.used(card))

    def queries(self) -> list[str]:
        """The arguments of each call of `nvidia-smi` since the device has a capacity."""
        return self._read("queries").splitlines()

    def note_query(self, arguments: list[str]) -> None:
        with self.locked():
            self._replace("queries", f"{self._read('queries')}{' '.join(arguments)}\n")

    def events(self, *kinds: str) -> list[Event]:
        """The events of these kinds, or all, oldest first."""
        with self.locked():
            lines = (self.folder / "events").read_text().splitlines()
        events = [Event(**json.loads(line)) for line in lines]
        return [event for event in events if not kinds or event.kind in kinds]

    def violations(self) -> list[Event]:
        """Overlaps, excesses, requests that reached a sleeper, and answers that a sleep ended."""
        return self.events(*VIOLATIONS)

    def residents(self) -> list[Resident]:
        with self.locked():
            return self.read_residents()

    def awake(self) -> list[str]:
        """The models that are awake and still have a process."""
        return sorted(each.model for each in self.residents() if each.awake and each.alive)

    def hold(self, model: str, step: Step) -> None:
        """Keep this model's engines from finishing a step, until `release`."""
        self._hold_file(model, step).touch()

    def release(self, model: str, step: Step) -> None:
        self._hold_file(model, step).unlink(missing_ok=True)

    def is_held(self, model: str, step: Step) -> bool:
        return self._hold_file(model, step).exists()

    def use_elsewhere(self, mebibytes: int, card: int = 0) -> None:
        """Let a program that is no engine have so much of the memory."""
        self._write(f"elsewhere-{card}", str(mebibytes))

    def used_elsewhere(self, card: int = 0) -> int:
        return int(self._read(f"elsewhere-{card}") or 0)

    def write_nvidia_smi(self, folder: Path, python: str = sys.executable) -> None:
        """Put an `nvidia-smi` into `folder`. It shows the device in STUB_DEVICE_DIR, or else this one."""
        source = Path(__file__).read_text().removesuffix("main()\n")
        (path := folder / "nvidia-smi").write_text(f"#!{python} -IS\n{source}main({str(self.folder)!r})\n")
        path.chmod(0o755)

    @contextmanager
    def locked(self) -> Iterator[int]:
        """Exclusive use of the folder. Gives the descriptor to which events are appended."""
        self.folder.mkdir(parents=True, exist_ok=True)
        path = self.folder / "events"
        with suppress(FileExistsError):  # a sticky folder refuses O_CREAT on another user's file
            os.close(_create_for_all(path))
        descriptor = os.open(path, os.O_WRONLY | os.O_APPEND)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield descriptor
        finally:
            os.close(descriptor)

    def read_residents(self) -> list[Resident]:
        """For a caller that has the lock."""
        found = []
        for path in sorted(self.folder.glob("engine-*")):
            with path.open() as file:
                if not (text := file.read().strip()):
                    continue
                fields = json.loads(text)
                resident = Resident(**fields | {"cards": tuple(fields["cards"])})
                try:
                    fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
                except BlockingIOError:
                    found.append(resident)
                    continue
                if resident.free_delay and time.time() < path.stat().st_mtime + resident.free_delay:
                    found.append(replace(resident, alive=False))
        return found

    def read_used(self, card: int) -> int:
        """For a caller that has the lock."""
        engines = sum(each.mebibytes for each in self.read_residents() if card in each.cards)
        return engines + self.used_elsewhere(card)

    def _read(self, name: str) -> str:
        with suppress(FileNotFoundError):
            return (self.folder / name).read_text()
        return ""

    def _write(self, name: str, text: str) -> None:
        with self.locked():
            self._replace(name, text)

    def _replace(self, name: str, text: str) -> None:
        (draft := self.folder / "draft").write_text(text)
        draft.chmod(0o644)
        draft.replace(self.folder / name)

    def _hold_file(self, model: str, step: Step) -> Path:
        return self.folder / f"hold-{step}-{model.replace('/', '_')}"


class Allocation:
    """One engine's use of a device. A process that inherits `descriptor` counts as a part of the engine."""

    def __init__(self, device: Device, model: str, *, free_delay: float = 0.0) -> None:
        self.device = device
        self._resident = Resident(model, os.getpid(), free_delay=free_delay)
        with device.locked():
            self.descriptor = _create_for_all(device.folder / f"engine-{uuid.uuid4().hex}")
            fcntl.flock(self.descriptor, fcntl.LOCK_EX)
        if free_delay:
            threading.Thread(target=_beat, args=(self.descriptor,), daemon=True).start()

    def plan(self, *, size: int, remains: int, cards: tuple[int, ...]) -> None:
        """What `take` takes on a device with a capacity."""
        self._resident = replace(self._resident, size=size, remains=min(size, remains), cards=cards)

    def take(self, kind: Literal["start", "wake"], *, must_be_free: int = 0) -> None:
        """Count as awake from now on. Raises OutOfMemory.

        Without a capacity an overlap is recorded and allowed, so that a test can go on.
        """
        with self.device.locked() as events:
            if capacity := self.device.capacity:
                held = self._resident.mebibytes if kind == "wake" else 0
                self._check_fit(events, capacity, self._resident.size - held, must_be_free)
            else:
                self._check_alone(events)
            self._store(replace(self._resident, awake=True, leaks=False))
            self._append(events, kind)

    def hand_to_core(self, pid: int) -> None:
        with self.device.locked():
            self._store(replace(self._resident, core_pid=pid))

    def _check_fit(self, events: int, capacity: Capacity, size: int, must_be_free: int) -> None:
        needed = max(size, must_be_free)
        for card in self._resident.cards:
            if needed > (free := capacity.mebibytes - capacity.reserved - self.device.read_used(card)):
                self._append(events, "excess", f"card {card}: {needed} MiB needed, {free} MiB free")
                raise OutOfMemory(size, max(0, free), capacity.mebibytes, must_be_free)

    def _check_alone(self, events: int) -> None:
        residents = self.device.read_residents()
        others = [each for each in residents if each.mebibytes == AWAKE_MIB and each != self._resident]
        for other in others:
            self._append(events, "overlap" if other.alive and other.awake else "out_of_memory", other.model)
        if not all(other.alive and other.awake for other in others):
            raise OutOfMemory

    def give_back(self, *, leaks: bool = False) -> None:
        """Count as asleep from now on. With `leaks` the memory stays taken, until `free`."""
        with self.device.locked() as events:
            self._store(replace(self._resident, awake=False, leaks=leaks))
            self._append(events, "sleep")

    def free(self) -> None:
        with self.device.locked():
            self._store(replace(self._resident, leaks=False))

    def end_cleanly(self) -> None:
        """The memory will be free as soon as the last process is gone."""
        with self.device.locked():
            self._store(replace(self._resident, free_delay=0.0))

    def record(self, kind: EventKind, detail: str = "") -> None:
        with self.device.locked() as events:
            self._append(events, kind, detail)

    def _store(self, resident: Resident) -> None:
        # One write of a fixed length: a kill leaves the old text or the new.
        os.pwrite(self.descriptor, json.dumps(asdict(resident)).ljust(1024).encode(), 0)
        self._resident = resident

    def _append(self, events: int, kind: EventKind, detail: str = "") -> None:
        event = Event(kind, self._resident.model, os.getpid(), time.time(), detail)
        os.write(events, f"{json.dumps(asdict(event))}\n".encode())


def _create_for_all(path: Path) -> int:
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o666)
    os.fchmod(descriptor, 0o666)
    return descriptor


def _beat(descriptor: int) -> None:
    """Keep the file's time at the last moment at which the engine lived."""
    while True:
        os.utime(descriptor)
        time.sleep(HEARTBEAT)


def nvidia_smi(device: Device, arguments: list[str]) -> str:
    """The output for `-L`, or `--query-gpu` or `--query-compute-apps` with `--format` and `--id`."""
    if device.capacity:
        device.note_query(arguments)
    while device.is_held("nvidia-smi", "query"):
        time.sleep(HEARTBEAT)
    cards = list(enumerate(device.ids))
    if {"-L", "--list-gpus"} & set(arguments):
        return "\n".join(f"GPU {card}: Stub (UUID: {id_})" for card, id_ in cards)
    flags = dict(word.partition("=")[::2] for word in arguments)
    if device.capacity and "--id" in flags:
        cards = [(card, id_) for card, id_ in cards if {str(card), id_} & {*flags["--id"].split(",")}]
        if not cards:
            print("No devices were found")
            sys.exit(6)
    form = flags.get("--format", "")
    unit = "" if "nounits" in form else " MiB"
    if query := flags.get("--query-compute-apps"):
        rows = [row for card, id_ in cards for row in _process_rows(device, card, id_, unit)]
    else:
        query, rows = flags.get("--query-gpu", ""), [_card_row(device, *card, unit) for card in cards]
    fields = query.split(",")
    if unknown := [field for field in fields if rows and field not in rows[0]]:
        sys.exit(f'Field "{unknown[0]}" is not a valid field to query.')
    lines = [[row[field] for field in fields] for row in rows]
    return "\n".join(map(", ".join, lines if "noheader" in form else [fields, *lines]))


def _card_row(device: Device, card: int, id_: str, unit: str) -> dict[str, str]:
    capacity, used = device.capacity or Capacity(), device.used(card)
    sizes = {"total": capacity.mebibytes, "reserved": capacity.reserved, "used": used}
    sizes["free"] = max(0, capacity.mebibytes - capacity.reserved - used)
    row = {"index": str(card), "name": "Stub", "uuid": id_, "gpu_uuid": id_}
    row |= {"driver_version": "595.45.04", "compute_cap": "8.9", "mig.mode.current": "[N/A]"}
    return row | {f"memory.{name}": f"{mib}{unit}" for name, mib in sizes.items()}


def _process_rows(device: Device, card: int, id_: str, unit: str) -> Iterator[dict[str, str]]:
    capacity = device.capacity
    listing = capacity.listing if capacity else "own"
    engines = [each for each in device.residents() if each.alive and card in each.cards]
    processes = [((capacity and each.core_pid) or each.pid, each.mebibytes) for each in engines]
    if capacity and (other := device.used_elsewhere(card)):
        processes.append((OTHER_PID, other))
    for pid, mib in processes if listing != "none" else ():
        memory = "[N/A]" if listing == "n/a" else f"{mib}{unit}"
        row = {"pid": str(pid + HOST_PID_OFFSET * (listing == "host")), "gpu_uuid": id_}
        yield row | {"process_name": "python3", "used_memory": memory, "used_gpu_memory": memory}


def main(folder: str = ".") -> None:
    print(nvidia_smi(Device(Path(os.environ.get("STUB_DEVICE_DIR") or folder)), sys.argv[1:]))


if __name__ == "__main__":
    main()
