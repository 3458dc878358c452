"""The standby supervisor: the first process of an engine that shares its device with others.

An engine starts or wakes only under an `flock` on each device's file: a shared one if it has a size that fits
beside the entries in the device's ledger, else an exclusive one. The supervisor unlocks it after a confirmed
sleep and at no other time. The locked file is the engine's standard input, which every descendant inherits,
so after any kill the kernel frees the device when the last of those processes is gone.

With `--hold` it gets the device in the same way for an engine that can't sleep, and keeps it to the end.

It runs inside the engine's image: one file, one thread, the standard library of Python 3.10, and no import
that loads OpenSSL. `noctaya_api._shared.standby.messages` describes its settings and messages.
"""

from __future__ import annotations

import fcntl
import json
import math
import os
import re
import selectors
import shlex
import signal
import socket
import stat
import struct
import sys
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from functools import cache, partial
from pathlib import Path
from typing import Any, NamedTuple, NoReturn, TypeVar

# The rules of turns; equal to those of the operator.
MIN_IDLE = 0.5
IDLE_SHARE_OF_START = 0.1
RUN_SHARE_OF_START = 1.25
YIELD_TIMEOUT = 900.0
FOREIGN_MIN_WAIT = 60.0
FOREIGN_MAX_PROTECTION = 600.0
FOREIGN_MAX_START = 1800.0
RETRY_GAP = 15.0
DRAIN_MARGIN = 30.0

MIN_SLICE = 10.0
SLICE_IN_SWAPS = 10.0
"""A time slice that follows the swap lasts this many swaps, so that swaps take a tenth of the time."""

POLL_SECONDS = 2.0
REPORT_SECONDS = 10.0
PERMIT_SECONDS = 6.0
"""More than two polls: a permit counts from its report, and must last until the next reply."""
NOTE_SECONDS = 5.0
"""Time after which a note that was not renewed is void, so that a hung waiter blocks no other."""
LEDGER_SECONDS = 0.05
"""How long one attempt to lock a ledger lasts."""
TICK_SECONDS = 1.0
WAITER_TICK_SECONDS = 0.2
"""A holder that dies rings no bell."""
START_TICK_SECONDS = 0.1
STOP_GRACE_SECONDS = 2.0
"""What an engine without requests gets between the stop signal and SIGKILL."""
RETRY_WINDOW = 10.0
"""In units of `settleSeconds`: how long the memory of a holder that crashed may still be in use."""
CRASH_SECONDS = 20.0
"""How long a crash counts for more than the orderly sleep of a neighbour after it."""
FAILURE_SECONDS = 900.0
"""How long a failed start is remembered; longer than the kubelet ever waits before a restart."""
BUSY_SECONDS = 30.0
"""How long an engine may refuse to sleep because it still works on a request whose client has left."""
REMAINS_MIB = 3072
"""Device memory that any sleeper may keep: its context, kernels and graphs."""
UNKNOWN_REMAINS = 2 << 30
"""Bytes counted for a sleeper that states none."""
COMMAND_SECONDS = 60.0
MEMORY_SECONDS = 5.0
REQUEST_SECONDS = 5.0
KEEP_ALIVE_SECONDS = 30.0
MAX_REQUEST_BYTES = 8192
MAX_RESPONSE_BYTES = 4 << 20
MAX_CLIENTS = 256
MAX_NOTES = 1024
RECORD_BYTES = 2048

ENV_TOKEN = "NOCTAYA_STANDBY_TOKEN"  # noqa: S105
ENV_DEVICE = "NOCTAYA_STANDBY_DEVICE"
ENV_SECRET = "NOCTAYA_ENGINE_SECRET"  # noqa: S105
SECRET_HEADER = "x-noctaya-secret"  # noqa: S105
SECRET_PLACEHOLDER = "@NOCTAYA_ENGINE_SECRET@"  # noqa: S105
EXIT_REFUSED = 78
USAGE = "--engine JSON --policy FILE --locks DIR (--listen HOST:PORT | --hold FILE) -- COMMAND..."
DEVELOPMENT_ROUTES = re.compile(
    r"/(sleep|wake_up|is_sleeping|release_kv_cache_memory|collective_rpc|server_info|reset_\w+_cache"
    r"|pause|resume|is_paused|abort_requests|get_world_size|\w*weight\w*|checkpoint/\w+"
    r"|render|derender|inference/v1/generate)/*$"
)
# These two are no settings, because a running replica keeps its `--engine` over an upgrade.
IDLE_CHECKS = {"/release_memory_occupation": {"path": "/flush_cache"}}
"""By the path of a sleep that would crash a busy engine: a call that gives 400 until the engine is idle."""
PROCESS_QUERIES = {"--query-gpu=memory.used": "--query-compute-apps=pid,used_memory"}
"""Replacements that make the device's `memoryCommand` print a pid and its MiB on each line."""
TOTAL_QUERIES = {"--query-gpu=memory.used": "--query-gpu=memory.total"}
AT_REST = ("absent", "asleep")
"""The phases of an entry whose engine does not have the device."""
IN_MOTION = ("settling", "starting", "waking", "leaving")
"""The phases in which an engine's memory changes."""


class Fatal(Exception):
    """Ends the supervisor with a message and an exit code."""

    def __init__(self, message: str, code: int = EXIT_REFUSED) -> None:
        super().__init__(message)
        self.code = code


class Stop(Exception):
    """SIGTERM or SIGINT arrived."""


class EngineEnded(Exception):
    """The engine's first process has exited."""


class CallFailed(Exception):
    """A request to the engine failed, hung or gave a wrong answer. `status` is 0 unless that was wrong."""

    def __init__(self, message: str, status: int = 0) -> None:
        super().__init__(message)
        self.status = status


class StartYielded(Exception):
    """A start that no request waits for must leave the device to another model's request."""


def log(text: str) -> None:
    """Write one line to standard error, without control characters."""
    line = "".join(letter if letter.isprintable() else " " for letter in text)
    with suppress(OSError):
        os.write(2, f"noctaya supervisor: {line}\n".encode(errors="replace"))


def same_secret(given: bytes, secret: bytes) -> bool:
    """Compare in constant time. `hmac` would load OpenSSL."""
    return len(given) == len(secret) and not sum(a ^ b for a, b in zip(given, secret, strict=True))


# Documents


class Settings(NamedTuple):
    """The value of `--engine`."""

    host: str = "127.0.0.1"
    port: int = 0
    health_path: str = "/health"
    sleep: dict[str, Any] = {}  # noqa: RUF012
    wake: dict[str, Any] = {}  # noqa: RUF012
    is_sleeping: dict[str, Any] = {}  # noqa: RUF012
    checks: list[dict[str, Any]] = []  # noqa: RUF012
    key_flag: str = ""
    key_variable: str = ""
    admin_key_flag: str = ""
    device: dict[str, Any] = {}  # noqa: RUF012
    devices: int = 1
    start_timeout: float = 600.0
    sleep_timeout: float = 120.0
    wake_timeout: float = 60.0
    health_period: float = 10.0
    health_timeout: float = 5.0
    health_failures: int = 3
    settle_seconds: float = 2.0
    quiet_seconds: float = 0.0


class Policy(NamedTuple):
    """The content of `--policy`."""

    service: str = ""
    tenant: str = ""
    priority: int = 0
    sleep_after: float = 300.0
    min_run_time: float = 60.0
    max_wait: float = 60.0
    yield_after_idle: float | None = None
    yield_timeout: float = YIELD_TIMEOUT
    turns: bool = True
    keep: str = "none"
    keep_until: float | None = None
    resident: bool = False
    size: int = 0
    remains: int = 0
    capacity: int = 0
    capacities: dict[str, Any] = {}  # noqa: RUF012
    run: str = ""
    preload: bool = False
    slice_follows_swap: bool = False


class Report(NamedTuple):
    """One gateway's demand."""

    gateway: str = ""
    sequence: int = 0
    running: int = 0
    waiting: int = 0
    wanted: bool = False
    idle_seconds: float | None = None
    seen: int = 0
    leaving: bool = False

    @property
    def busy(self) -> bool:
        """Whether the gateway needs the engine now."""
        return bool(self.running or self.waiting or self.wanted)


class Note(NamedTuple):
    """What a waiter leaves beside the lock. Times are on the machine's monotonic clock."""

    name: str = ""
    need: str = ""
    """`request` (also for a pin), `start` (of a kept replica) or `preference` (a schedule); or empty."""
    since: float = 0.0
    tenant: str = ""
    priority: int = 0
    max_wait: float = 60.0
    turns: bool = True
    promoted: bool = False
    """It was overtaken and has waited for `max_wait`, so no higher priority overtakes it again."""
    renewed: float = 0.0
    size: int = 0
    """Bytes that it needs; 0 for the whole device."""
    capacity: int = 0
    run: str = ""
    starts: bool = False
    """It needs a full start, not a wake."""
    holds: bool = False
    """Its engine can't sleep."""
    has_devices: bool = False
    """It has taken some of its other devices."""


class Holder(NamedTuple):
    """The record of the device's present or last holder."""

    name: str = ""
    service: str = ""
    tenant: str = ""
    kept: bool = False
    """It is pinned or takes no turns."""
    taken: float = 0.0
    unclean: bool = False
    """Set when the device is taken and cleared when it is left in order, so that a crash leaves it set."""
    failed_start: bool = False
    left: float = 0.0
    sleep_seconds: float = 0.0


class Entry(NamedTuple):
    """An engine in a device's ledger. The defaults, which an unreadable one gets, keep the whole device."""

    name: str = ""
    phase: str = "awake"
    """`absent`, `settling`, `starting`, `waking`, `awake`, `draining`, `leaving` or `asleep`."""
    size: int = 0
    """Bytes while it has the device; 0 for all of it."""
    remains: int = 0
    run: str = ""
    holds: bool = False
    renewed: float = 0.0
    expected_since: float | None = None
    """Since when a request waits for an engine with several devices, if room can be made on all of them."""
    # For the rules of turns, by which each supervisor works out what all the others will do.
    service: str = ""
    tenant: str = ""
    priority: int = 0
    turns: bool = True
    keep: str = "none"
    preload: bool = False
    min_run_time: float = 60.0
    yield_after_idle: float | None = None
    awake_since: float = 0.0
    idle_since: float | None = None
    """None while it is in use."""
    last_wake: float = 0.0
    # As in the holder's record.
    taken: float = 0.0
    unclean: bool = False
    failed_start: bool = False
    left: float = 0.0
    sleep_seconds: float = 0.0


class Verdict(NamedTuple):
    """The names of the waiters that may take a device now, and of the holders that must leave it."""

    admitted: tuple[str, ...]
    yielding: tuple[str, ...]


Document = TypeVar("Document", Settings, Policy, Report, Note, Holder, Entry)


def fields_of(source: Policy | Holder | Entry, kind: type[Document]) -> dict[str, Any]:
    """The values of one document for the fields of another kind that have the same names."""
    return {name: value for name, value in source._asdict().items() if name in kind._fields}


@cache
def camel(name: str) -> str:
    """A field's name in JSON."""
    return re.sub(r"_(.)", lambda found: found[1].upper(), name)


def parse(kind: type[Document], text: str | bytes) -> Document:
    """Read a document; each field must have the type of its default. Raises ValueError."""
    try:
        given = json.loads(text)
    except RecursionError:
        given = None
    if not isinstance(given, dict):
        raise ValueError("not a JSON object")  # noqa: TRY004
    values = {}
    for name, default in kind._field_defaults.items():
        if (value := given.get(camel(name))) is None:
            continue
        allowed = (int, float) if default is None or type(default) is float else (type(default),)
        least = -(2**63) if name == "priority" else 0
        if type(value) not in allowed or (type(value) in (int, float) and not least <= value < 2**63):
            raise ValueError(f"{camel(name)} has the wrong type or is out of range")
        values[name] = value
    return kind(**values)


# Rules


def queue(notes: Sequence[Note], yielded: str) -> list[Note]:
    """The order in which waiters get the device, given the name of the holder that has just left it.

    First come, first served, but behind a higher priority of the same tenant. The last holder comes after
    those, so that it can't take back what it yielded, and a mere preference comes last.
    """

    def group(note: Note) -> int:
        return 2 if note.need == "preference" else int(note.name == yielded)

    def position(note: Note) -> tuple[int, float, int, float, str]:
        above = [
            other
            for other in notes
            if (other.tenant, group(other)) == (note.tenant, group(note))
            and other.priority > note.priority
            and not note.promoted
        ]
        behind = max([note.since, *(other.since for other in above)])
        return group(note), behind, len({other.priority for other in above}), note.since, note.name

    return sorted(notes, key=position)


def overdue_at(policy: Policy, note: Note) -> float:
    """When a waiter has waited for long enough that a holder in use yields to it; infinite for never."""
    if policy.keep == "pinned" or not policy.turns or not note.turns or note.need == "preference":
        return math.inf
    if note.tenant != policy.tenant:
        return note.since + max(note.max_wait, FOREIGN_MIN_WAIT)
    return (
        math.inf if note.need == "start" and policy.priority > note.priority else note.since + note.max_wait
    )


def yields_at(
    policy: Policy, note: Note, *, awake_since: float, idle_since: float, last_wake: float
) -> float:
    """When the holder yields to a waiter if nothing changes. `idle_since` is infinite while it is in use."""
    if policy.preload and policy.keep == "none":
        return awake_since
    if policy.keep == "pinned" or not policy.turns or not note.turns:
        return math.inf
    most = math.inf if note.tenant == policy.tenant else FOREIGN_MAX_PROTECTION
    idle = policy.yield_after_idle
    if idle is None:
        idle = max(MIN_IDLE, IDLE_SHARE_OF_START * last_wake)
    if note.need == "preference":
        # No request waits, so the pause between two requests is not worth two swaps.
        return idle_since + min(max(idle, policy.min_run_time), most) if policy.keep == "none" else math.inf
    protected_until = awake_since + max(min(policy.min_run_time, most), RUN_SHARE_OF_START * last_wake)
    return min(idle_since + min(idle, most), max(protected_until, overdue_at(policy, note)))


def start_yields_at(policy: Policy, note: Note, *, last_asked: float) -> float:
    """When a start that is not needed now gives way to a waiter. `last_asked` is -inf if it never was."""
    overdue = overdue_at(policy, note) if note.need == "request" else math.inf
    if last_asked == -math.inf and overdue < math.inf:
        return note.since
    # Its client may only have timed out, and a retry would have to begin the start anew.
    return max(overdue, last_asked + RETRY_GAP)


def sliced(policy: Policy, swap_seconds: float) -> Policy:
    """The policy with its time slice shortened to the cost of a sleep and a wake, if it allows that."""
    if not policy.slice_follows_swap:
        return policy
    seconds = max(MIN_SLICE, SLICE_IN_SWAPS * swap_seconds)
    return policy._replace(
        min_run_time=min(policy.min_run_time, seconds), max_wait=min(policy.max_wait, seconds)
    )


def missing(note: Note, entries: Sequence[Entry], without: Collection[str] = ()) -> float:
    """The bytes that a waiter lacks once the holders named in `without` sleep.

    Infinite if it would be beside another while either needs the whole device.
    """
    others = [each for each in entries if each.name != note.name and each.phase != "absent"]
    awake = [each for each in others if each.phase != "asleep" and each.name not in without]
    if not note.size or not all(each.size for each in awake):
        return math.inf if awake else 0
    resting = [each for each in others if each.phase == "asleep" or each.name in without]
    # A guess may make an engine take turns, but must not keep it from the device for good. Nor must another
    # run's sleeper, which the waiter's run has already taken off the capacity as another program.
    if awake:
        remains = sum(each.remains or (0 if each.size else UNKNOWN_REMAINS) for each in resting)
    else:
        remains = sum(each.remains for each in resting if each.run == note.run)
    return max(0, note.size + sum(each.size for each in awake) + remains - note.capacity)


def leaving_times(note: Note, entries: Sequence[Entry], now: float) -> dict[str, float]:
    """By name, when each holder yields to a waiter; without those that never do, start, or are frozen."""
    times = {}
    for each in entries:
        if each.phase in (*AT_REST, "starting") or abs(now - each.renewed) >= NOTE_SECONDS:
            continue
        if each.phase == "leaving":
            times[each.name] = -math.inf
        elif not each.holds:
            times[each.name] = yields_at(
                Policy(**fields_of(each, Policy)),
                note,
                awake_since=each.awake_since if each.phase in ("awake", "draining") else now + TICK_SECONDS,
                idle_since=math.inf if each.idle_since is None else each.idle_since,
                last_wake=each.last_wake,
            )
    return {name: moment for name, moment in times.items() if moment < math.inf}


def can_get_room(note: Note, entries: Sequence[Entry], now: float) -> bool:
    """Whether a request gets in once holders have yielded and its run has stopped held engines for it."""
    own = [each for each in entries if each.run == note.run]
    held = {each.name for each in own if each.holds and each.turns and each.keep != "pinned"}
    gone = {*leaving_times(note, entries, now), *held}
    return note.need == "request" and note.turns and not missing(note, entries, gone)


def takes_expected_room(note: Note, entries: Sequence[Entry], now: float) -> bool:
    """Whether a held engine would keep out an earlier waiter whose note is on another of its devices."""
    if not note.holds or note.has_devices:  # That waiter may be waiting for those devices.
        return False
    with_it = [*(each for each in entries if each.name != note.name), Entry(note.name, size=note.size)]
    residents = {each.name for each in entries if not each.holds and each.name != note.name}
    return any(
        missing(Note(each.name, size=each.size, capacity=note.capacity, run=each.run), with_it, residents)
        for each in entries
        if each.expected_since is not None
        and each.expected_since < note.since
        and abs(now - each.renewed) < NOTE_SECONDS
    )


def victims(note: Note, entries: Sequence[Entry], now: float) -> tuple[str, ...]:
    """The holders that make room for a waiter now: none until enough are due, and none that it can spare.

    Idle ones go first; then those that already drain, the lowest priority, and the longest idle or awake.
    """
    due = {name for name, moment in leaving_times(note, entries, now).items() if moment <= now}
    if missing(note, entries, due):
        return ()

    def harm(each: Entry) -> tuple[bool, bool, int, float, str]:
        priority = each.priority if each.tenant == note.tenant else 0
        since = each.awake_since if each.idle_since is None else each.idle_since
        return each.idle_since is None, each.phase != "draining", priority, since, each.name

    chosen = []
    for each in sorted(entries, key=harm, reverse=True):
        if each.name in due and each.phase != "leaving":
            if missing(note, entries, due - {each.name}):
                chosen.append(each.name)
            else:
                due.remove(each.name)
    return tuple(chosen)


def decide(waiters: Sequence[Note], entries: Sequence[Entry], now: float) -> Verdict:
    """What happens on a device, given its waiters in the order of `queue`.

    Holders make room for the first waiter that they can. Until it is overdue or they leave, only wakes that
    fit pass it, and after that none, or small models would starve a large one. Any may pass a waiter that is
    kept out by a start, a pin or an engine that can't sleep.
    """
    admitted: list[str] = []
    awaits_room = awaits_held_room = False
    for note in waiters:
        phases = {each.phase for each in entries}
        if "settling" in phases or (note.starts and "starting" in phases):
            continue
        if (note.starts and awaits_room) or (note.holds and awaits_held_room):
            continue
        if takes_expected_room(note, entries, now):
            continue
        if not missing(note, entries):
            admitted.append(note.name)
            phase = "starting" if note.starts else "waking"
            taken = Entry(note.name, phase, note.size, renewed=now, tenant=note.tenant)
            entries = [*(each for each in entries if each.name != note.name), taken]
            continue
        times = leaving_times(note, entries, now)
        if missing(note, entries, times):
            # The run stops held engines for a request, and the room must not go to the next of their kind.
            awaits_held_room = awaits_held_room or can_get_room(note, entries, now)
            continue
        is_due = not missing(note, entries, {name for name in times if times[name] <= now})
        if is_due and not awaits_room:
            return Verdict(tuple(admitted), victims(note, entries, now))
        if now >= note.since + note.max_wait:
            break
        awaits_room = True
    return Verdict(tuple(admitted), ())


def is_hindered(note: Note, entries: Sequence[Entry], starter: str, now: float) -> bool:
    """Whether a start is what keeps a waiter from the device."""
    able = set(leaving_times(note, entries, now))
    return not missing(note, entries, able | {starter}) and (note.starts or missing(note, entries, able) > 0)


def kept_memory(*, before_start: int, started: int, awake: int, asleep: int) -> int:
    """The MiB that a sleep has left taken, by the whole device's use at four moments; 0 unless it is a leak.

    Differences leave out what other programs and sleepers hold. One that came or went between two of the
    moments spoils one estimate, so the smaller counts.
    """
    size = started - before_start
    kept = min(size - (awake - asleep), asleep - before_start, size)
    return kept if is_leak(kept, size=size) else 0


def is_leak(kept: int, *, size: int) -> bool:
    """Whether a sleeper keeps too many of the MiB that it took at its start."""
    return kept > max(REMAINS_MIB, size / 2)


def agree(first: Any, second: Any) -> bool:
    """Whether two answers to a check are the same: equal tokens, or vectors that differ only by rounding."""
    if not isinstance(first, list) or not isinstance(second, list):
        return bool(first == second)
    if len(first) != len(second):
        return False
    if all(isinstance(each, (int, float)) for each in (*first, *second)):
        return math.dist(first, second) <= 0.02 * math.hypot(*first)
    return all(map(agree, first, second))


def option(command: Sequence[str], flag: str) -> str:
    """The last value of a flag in a command line, or in a shell script that it runs; empty for none."""
    words = list(command)
    for before, word in zip(command, command[1:], strict=False):  # noqa: RUF007
        if re.fullmatch(r"-[a-z]*c", before):
            with suppress(ValueError):
                words += map(os.path.expandvars, shlex.split(word.replace("\\\n", " ")))
    value = ""
    for word, following in zip(words, [*words[1:], ""], strict=True):
        name, equals, rest = word.partition("=")
        if flag and name.replace("_", "-") == flag:
            value = rest if equals else following
    return value


def choose_devices(ids: Sequence[str], selection: str | None, count: int) -> dict[str, str]:
    """The engine's devices by id, each with its word in the variable that selects them. Raises ValueError."""
    ids = [each.strip() for each in ids]
    chosen = dict.fromkeys(ids if selection is None else (), "")
    for pick in filter(None, map(str.strip, (selection or "").split(","))):
        if pick.startswith("MIG-"):  # An instance has its own memory, and the tool lists only its card.
            found = [pick.replace("/", "-")]
        elif pick.isdecimal():
            found = ids[int(pick) : int(pick) + 1]
        else:
            found = [each for each in ids if each.startswith(pick)]
        if len(found) != 1:
            raise ValueError(f"{len(found)} devices are selected by {pick[:140]!r}")
        chosen[found[0]] = pick
    if len(chosen) != count:
        twice = " (time-sliced shares may be of one and the same device)" if 0 < len(chosen) < count else ""
        raise ValueError(f"{len(chosen)} devices are {'visible' if selection is None else 'selected'}{twice}")
    return chosen


# The device


def find_devices(query: Mapping[str, Any], count: int = 1) -> tuple[dict[str, str], dict[str, str]]:
    """The engine's physical devices as from `choose_devices`, and the variables that bind it to them."""
    named = os.environ.get(ENV_DEVICE) or query.get("id", "")
    env: dict[str, str] = {}
    try:
        if named:
            devices = dict.fromkeys(named.split(","), "")
        elif query.get("command"):
            selection = os.environ.get(query.get("selector", ""))
            devices = choose_devices(output_of(query["command"]).strip().splitlines(), selection, count)
            env = query.get("selectorEnv", {}) if selection else {}
        else:
            paths = Path("/").glob(query["nodes"].lstrip("/")) if query.get("nodes") else ()
            numbers = {node.st_rdev for node in map(Path.stat, paths) if stat.S_ISCHR(node.st_mode)}
            ids = [f"node-{os.major(each)}-{os.minor(each)}" for each in numbers]
            devices = choose_devices(ids, None, count)
        for device in devices:
            if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.:-]{0,127}", device):
                raise ValueError(f"{device[:140]!r} is not a device's id")  # noqa: TRY301
    except (OSError, ValueError) as error:
        raise Fatal(
            f"can't tell which device the engine uses: {error}. It needs exactly {count}. Make that many "
            f"visible, or set {ENV_DEVICE} to the same names for all models on those devices"
        ) from error
    return devices, env


def spawn_reader(command: Sequence[str]) -> tuple[int, int]:
    """Start a command; returns its pid and the pipe with its output."""
    output, into = os.pipe()
    try:
        actions = [(os.POSIX_SPAWN_DUP2, into, 1)]
        return os.posix_spawnp(command[0], list(command), os.environ, file_actions=actions), output
    except OSError:
        os.close(output)
        raise
    finally:
        os.close(into)


def output_of(command: Sequence[str]) -> str:
    """Run a command to its end. Raises OSError."""
    pid, output = spawn_reader(command)
    deadline, text = time.monotonic() + COMMAND_SECONDS, b""
    with selectors.DefaultSelector() as selector, os.fdopen(output, "rb", 0) as pipe:
        selector.register(pipe, selectors.EVENT_READ)
        while len(text) < MAX_RESPONSE_BYTES and selector.select(deadline - time.monotonic()):
            if not (part := pipe.read(65536)):
                if code := os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]):
                    raise OSError(f"{command[0]} failed with code {code}")
                return text.decode(errors="replace")
            text += part
    os.kill(pid, signal.SIGKILL)
    raise OSError(f"{command[0]} did not finish")


@contextmanager
def exact_modes() -> Iterator[None]:
    """Create files without the umask, because other users' supervisors must open them."""
    former = os.umask(0)
    try:
        yield
    finally:
        os.umask(former)


def open_plain(
    path: Path, flags: int, *, create: int = 0, is_kind: Callable[[int], bool] = stat.S_ISREG
) -> int:
    """Open a file in the shared directory, but no link and no other kind of file. `create` is its mode."""
    flags |= os.O_NOFOLLOW | os.O_NONBLOCK | os.O_NOCTTY
    if create:
        # In a sticky directory, O_CREAT alone is refused for another user's file.
        with exact_modes(), suppress(FileExistsError):
            return os.open(path, flags | os.O_CREAT | os.O_EXCL, create)
    descriptor = os.open(path, flags)
    found = os.fstat(descriptor)
    if not is_kind(found.st_mode) or found.st_nlink > 1:
        os.close(descriptor)
        raise OSError(f"{path} is a link or a special file")
    return descriptor


def try_flock(descriptor: int, kind: int) -> bool:
    """Lock a file if that is possible at once."""
    try:
        fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def byte_lock(descriptor: int, key: str, *, test: bool) -> bool:
    """Lock the byte of a file that a key names, or test whether another has locked it. Only on Linux.

    Like an `flock`, this lock lasts until the last process has closed the file.
    """
    command, kind = ("F_OFD_GETLK", fcntl.F_WRLCK) if test else ("F_OFD_SETLK", fcntl.F_RDLCK)
    request = struct.pack("hhqqi4x", kind, os.SEEK_SET, int(key[:15], 16), 1, 0)
    answer = fcntl.fcntl(descriptor, getattr(fcntl, command), request)
    return bool(struct.unpack_from("h", answer)[0] != fcntl.F_UNLCK)


@contextmanager
def as_one_descriptor(locks: Sequence[int]) -> Iterator[int]:
    """A descriptor that keeps all the locks open, because descendants inherit only their standard input."""
    if len(locks) == 1:
        yield locks[0]
        return
    sender, receiver = socket.socketpair()
    with sender, receiver:
        socket.send_fds(sender, [b"\n"], locks)  # They stay open for as long as the message is unread.
        yield receiver.fileno()


def write_record(descriptor: int, record: Note | Holder | Entry) -> None:
    """Overwrite a record in place, since its file may carry a lock or belong to another user."""
    text = json.dumps({camel(name): value for name, value in record._asdict().items()})
    os.pwrite(descriptor, text.encode().ljust(RECORD_BYTES), 0)


def read_record(kind: type[Document], descriptor: int) -> Document:
    """Read a record; one that makes no sense counts as empty."""
    text = os.pread(descriptor, RECORD_BYTES, 0)
    if (again := os.pread(descriptor, RECORD_BYTES, 0)) != text:  # It was being written.
        again = os.pread(descriptor, RECORD_BYTES, 0)
    try:
        return parse(kind, again)
    except ValueError:
        return kind()


class Device:
    """A device's files in the shared directory, whose content is not trusted.

    `ID.lock` is the lock and `ID.holder` the holder's record. Each supervisor has a note `ID.NAME.note`,
    which it keeps locked while it lives, and a FIFO `ID.NAME.bell`, on which others announce changes.
    `ID.SERVICE.start` exists from the beginning of a start until it succeeds or is stopped.

    The ledger is the files `ID.KEY.entry`. Each counts while byte KEY of `ID.lock` is locked, and so for as
    long as any process of its engine lives. Engines with a size are admitted under a lock on `ID.ledger`.
    """

    def __init__(self, directory: Path, device: str, loop: Loop) -> None:
        self.id = device
        self.name = os.urandom(8).hex()
        self.held = False
        self.exclusive = False
        self.entry = Entry(self.name, "absent")
        self._crashes: dict[str, Entry] = {}
        """By key, the void entries of engines that did not leave in order."""
        self._settled: set[str] = set()
        self._ledger_failures: tuple[float, float] | None = None
        """The first and the last of an unbroken series of attempts to lock the ledger that failed."""
        self._directory = directory
        self._loop = loop
        self._posted = Note()
        self._scan_at = 0.0
        self._make_directory()
        self.lock = self._open_lock()
        os.close(self._open_holder())
        self._open_entry()
        self._join()

    def _path(self, suffix: str) -> Path:
        return self._directory / f"{self.id}.{suffix}"

    def _open_lock(self) -> int:
        return open_plain(self._path("lock"), os.O_RDONLY, create=0o444)

    def _open_holder(self) -> int:
        return open_plain(self._path("holder"), os.O_RDWR, create=0o666)

    def _make_directory(self) -> None:
        self._directory.parent.mkdir(parents=True, exist_ok=True)
        with exact_modes():
            self._directory.mkdir(0o1777, exist_ok=True)

    def _open_entry(self) -> None:
        self._key = os.urandom(8).hex()
        self._has_byte_locks = False
        with suppress(AttributeError, OSError):
            self._has_byte_locks = sys.platform == "linux" and byte_lock(self.lock, self._key, test=False)
        self._entry = open_plain(self._path(f"{self._key}.new"), os.O_RDWR, create=0o644)
        write_record(self._entry, self.entry)
        self._path(f"{self._key}.new").rename(self._path(f"{self._key}.entry"))

    def _join(self) -> None:
        self._make_directory()
        with exact_modes():
            os.mkfifo(self._path(f"{self.name}.bell"), 0o622)
        self._bell = open_plain(self._path(f"{self.name}.bell"), os.O_RDWR, is_kind=stat.S_ISFIFO)
        self._loop.watch(self._bell, self._hear_bell)
        # Locked before it gets its name, or another supervisor would remove it as void.
        self._note = open_plain(self._path(f"{self.name}.new"), os.O_RDWR, create=0o644)
        fcntl.flock(self._note, fcntl.LOCK_EX | fcntl.LOCK_NB)
        write_record(self._note, Note())
        self._path(f"{self.name}.new").rename(self._path(f"{self.name}.note"))

    def _hear_bell(self) -> None:
        self._scan_at = 0.0
        os.read(self._bell, 65536)

    def _names(self, suffix: str) -> list[str]:
        pattern = re.compile(rf"{re.escape(self.id)}\.([0-9a-f]{{16}})\.{suffix}")
        try:
            found = map(pattern.fullmatch, os.listdir(self._directory))  # noqa: PTH208
        except OSError:
            return []
        return [each[1] for each in found if each and each[1] not in (self.name, self._key)][:MAX_NOTES]

    def _remove(self, name: str) -> None:
        for suffix in ("bell", "note"):
            with suppress(OSError):
                self._path(f"{name}.{suffix}").unlink()

    def _ring(self) -> None:
        for name in self._names("note"):
            with suppress(OSError):
                bell = open_plain(self._path(f"{name}.bell"), os.O_WRONLY, is_kind=stat.S_ISFIFO)
                with os.fdopen(bell, "wb", 0) as stream:
                    stream.write(b".")

    def _members(self) -> dict[str, Note]:
        """The notes of the other supervisors that live, by name."""
        notes = {}
        for name in self._names("note"):
            with (
                suppress(OSError),
                os.fdopen(open_plain(self._path(f"{name}.note"), os.O_RDONLY), "rb", 0) as file,
            ):
                if try_flock(file.fileno(), fcntl.LOCK_SH):
                    self._remove(name)
                else:
                    notes[name] = read_record(Note, file.fileno())._replace(name=name)
        return notes

    def notes(self) -> list[Note]:
        """The notes of the other supervisors that live and wait. The bell announces the first one."""
        if time.monotonic() < self._scan_at:
            return []
        found, now = self._members().values(), time.monotonic()
        notes = [note for note in found if note.need and abs(now - note.renewed) < NOTE_SECONDS]
        self._scan_at = 0.0 if notes else now + NOTE_SECONDS
        return notes

    def ledger(self) -> list[Entry]:
        """The entries that count, with this supervisor's. One that keeps no entry may have a sleeper."""
        members, entries, self._crashes = self._members(), [self.entry], {}
        for key in self._names("entry"):
            path = self._path(f"{key}.entry")
            with suppress(OSError), os.fdopen(open_plain(path, os.O_RDONLY), "rb", 0) as file:
                entry = read_record(Entry, file.fileno())
                if byte_lock(self.lock, key, test=True) if self._has_byte_locks else entry.name in members:
                    entries.append(entry._replace(name=entry.name or key))
                elif entry.unclean and key not in self._settled:
                    self._crashes[key] = entry
                else:
                    path.unlink()
        named = {each.name for each in entries}
        return entries + [Entry(name, "asleep") for name in members if name not in named]

    @contextmanager
    def ledger_lock(self) -> Iterator[bool]:
        """Keep other supervisors from deciding; gives whether that has succeeded."""
        descriptor, locked = -1, False
        until = time.monotonic() + (0 if self.jammed else LEDGER_SECONDS)
        with suppress(OSError):
            descriptor = open_plain(self._path("ledger"), os.O_RDONLY, create=0o444)
            while not (locked := try_flock(descriptor, fcntl.LOCK_EX)) and time.monotonic() < until:
                time.sleep(LEDGER_SECONDS / 25)
        self._ledger_failures = None if locked else (self._busy_ledger()[0], time.monotonic())
        try:
            yield locked
        finally:
            if descriptor >= 0:
                os.close(descriptor)

    def _busy_ledger(self) -> tuple[float, float]:
        """From when to when the ledger was found locked, unless that is long ago."""
        now, failures = time.monotonic(), self._ledger_failures
        return failures if failures and now < failures[1] + NOTE_SECONDS else (now, now)

    @property
    def jammed(self) -> bool:
        """Whether the ledger has been locked for so long that the process which did it must be frozen."""
        first, last = self._busy_ledger()
        return last >= first + NOTE_SECONDS

    def enter(self, entry: Entry) -> None:
        """Change or renew this supervisor's entry."""
        former, now = self.entry, time.monotonic()
        entry = entry._replace(name=self.name, renewed=former.renewed)
        never_expires = entry.phase in AT_REST and entry.expected_since is None
        if entry == former and (never_expires or now - former.renewed < TICK_SECONDS):
            return
        self.entry = entry._replace(renewed=now)
        if not os.fstat(self._entry).st_nlink and self.intact():
            os.close(self._entry)
            self._open_entry()
        write_record(self._entry, self.entry)
        if former.phase == "starting" != entry.phase:
            self._ring()

    def verdict(self, notes: Sequence[Note], entries: Sequence[Entry]) -> Verdict:
        """What these waiters and the holders do now."""
        holder = self.holder()
        return decide(queue(notes, "" if holder.unclean else holder.name), entries, time.monotonic())

    def _is_shared(self, entries: Sequence[Entry]) -> bool:
        return any(each.phase not in AT_REST and each.name != self.name for each in entries)

    def predecessor(self, entries: Sequence[Entry]) -> Holder:
        """The record of the engine that left last, or of one that crashed. Call it after `ledger`."""
        crashes, self._crashes = self._crashes, {}
        self._settled.update(crashes)
        for key in crashes:
            with suppress(OSError):
                self._path(f"{key}.entry").unlink()
        if not self._is_shared(entries):
            return self.holder()
        gone = [*crashes.values(), *(each for each in entries if each.phase == "asleep")]
        return max((Holder(**fields_of(each, Holder)) for each in gone), key=recency, default=Holder())

    def record_leaving(self, holder: Holder) -> None:
        """Write the record of a holder that leaves, unless it still stands for others that are awake."""
        if self.exclusive:
            self.record(holder)
            return
        with self.ledger_lock():
            if not self._is_shared(self.ledger()):
                crashes = (Holder(**fields_of(each, Holder)) for each in self._crashes.values())
                self.record(max([holder, *crashes], key=recency))

    def post(self, note: Note) -> Note:
        """Leave, renew or (with an empty one) withdraw this supervisor's note."""
        if not os.fstat(self._note).st_nlink:
            self._loop.forget(self._bell)
            os.close(self._bell)
            os.close(self._note)
            self._remove(self.name)
            self.name = os.urandom(8).hex()
            self.enter(self.entry)
            self._join()
            self._posted = Note()
        now = time.monotonic()
        note = note._replace(name=self.name, renewed=self._posted.renewed)
        if note != self._posted or now - note.renewed >= TICK_SECONDS:
            is_news = note != self._posted or now - note.renewed >= NOTE_SECONDS
            self._posted = note._replace(renewed=now)
            write_record(self._note, self._posted)
            if is_news:
                self._scan_at = 0.0
                self._ring()
        return note

    def holder(self) -> Holder:
        """The record of the present or last holder."""
        with suppress(OSError), os.fdopen(self._open_holder(), "rb", 0) as file:
            return read_record(Holder, file.fileno())
        return Holder()

    def record(self, holder: Holder) -> None:
        """Write the holder's record. The lock doesn't depend on it, so a failure is no reason to stop."""
        with suppress(OSError), os.fdopen(self._open_holder(), "rb", 0) as file:
            if self.intact():
                write_record(file.fileno(), holder)

    def _start_mark(self, service: str) -> Path:
        return self._path(re.sub(r"[^A-Za-z0-9.-]", "_", service)[:100] + ".start")

    def mark_start(self, service: str, *, unfinished: bool) -> None:
        """Leave or remove the mark from which a restarted supervisor learns that the last start failed."""
        with suppress(OSError):
            self._start_mark(service).unlink(missing_ok=True)
            if unfinished:
                os.close(open_plain(self._start_mark(service), os.O_RDONLY, create=0o444))

    def has_failed_start(self, service: str) -> bool:
        """Whether the service's last start on this device failed not long ago."""
        with suppress(OSError):
            return abs(time.time() - self._start_mark(service).lstat().st_mtime) < FAILURE_SECONDS
        return False

    def intact(self) -> bool:
        """Whether the open lock is still the file that others open."""
        try:
            return os.path.samestat(os.fstat(self.lock), self._path("lock").lstat())
        except FileNotFoundError:
            return False

    def take(self, *, exclusive: bool) -> bool:
        """Take the lock if that is possible, or make an exclusive one shared."""
        self.held = try_flock(self.lock, fcntl.LOCK_EX if exclusive else fcntl.LOCK_SH)
        self.exclusive = self.held and exclusive
        return self.held

    def unlock(self, entry: Entry) -> None:
        """Free the device although the engine may live. Only for an engine that is known not to use it."""
        fcntl.flock(self.lock, fcntl.LOCK_UN)
        self.held = self.exclusive = False
        self.enter(entry)
        self._ring()

    def _close_lock(self) -> None:
        """Leave the lock and the entry to what may remain of the last engine."""
        former, self.lock = self.lock, self._open_lock()
        write_record(self._entry, self.entry._replace(name=self._key))
        os.close(former)
        os.close(self._entry)
        self.held = self.exclusive = False
        self.entry, self._key = Entry(self.name, "absent"), ""

    def reopen(self) -> None:
        """Begin anew for the next engine."""
        self._make_directory()
        self._close_lock()
        self._open_entry()
        self._ring()

    def leave(self) -> None:
        """Remove this supervisor's files, and close the lock without unlocking it."""
        self._remove(self.name)
        with suppress(OSError):
            if self.intact():
                self._close_lock()
                self.ledger()  # This removes the entry if it is void.
        os.close(self.lock)
        self._ring()


def recency(holder: Holder) -> tuple[bool, float]:
    """Sorts the holder last that matters most to the next: one that has just crashed, else the latest."""
    left = holder.left or (math.inf if holder.unclean else 0.0)
    return holder.unclean and left > time.monotonic() - CRASH_SECONDS, left


# Events and the engine


class Loop:
    """Waits for descriptors, signals and child processes."""

    def __init__(self) -> None:
        self.signals: list[int] = []
        self.exit_codes: dict[int, int | None] = {}
        """By pid, for the children that matter; None while one runs."""
        self._selector = selectors.DefaultSelector()
        wakeups, into = os.pipe()
        os.set_blocking(into, False)
        signal.set_wakeup_fd(into, warn_on_full_buffer=False)
        self.watch(wakeups, partial(os.read, wakeups, 4096))
        signal.signal(signal.SIGCHLD, lambda *_: None)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, lambda received, _: self.signals.append(received))

    def watch(self, descriptor: int, callback: Callable[[], object]) -> None:
        """Call back whenever a descriptor is readable."""
        self._selector.register(descriptor, selectors.EVENT_READ, callback)

    def forget(self, descriptor: int) -> None:
        """Stop watching a descriptor."""
        self._selector.unregister(descriptor)

    def run_once(self, timeout: float) -> None:
        """Handle the next events, and reap all children that have ended, orphans too."""
        for key, _ in self._selector.select(max(0.0, timeout)):
            if self._selector.get_map().get(key.fd) is key:
                with suppress(BlockingIOError):
                    key.data()
        with suppress(ChildProcessError):
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] in self.exit_codes:
                    code = os.waitstatus_to_exitcode(ended[1])
                    self.exit_codes[ended[0]] = code if code >= 0 else 128 - code


def split_message(data: bytes) -> tuple[list[str], dict[str, str], bytes] | None:
    """An HTTP message's first line as words, its headers and the rest; None before the head is complete."""
    head, complete, rest = data.partition(b"\r\n\r\n")
    if not complete:
        return None
    first, *lines = head.decode("latin-1").split("\r\n")
    fields = (line.partition(":") for line in lines)
    return first.split(" "), {name.lower(): value.strip() for name, _, value in fields}, rest


def read_response(data: bytes, *, ended: bool) -> tuple[int, bytes] | None:
    """The status and body of a connection's only response; None if incomplete. Raises ValueError."""
    if (message := split_message(data)) is not None:
        (_, status, *_), headers, rest = message
        if "content-length" in headers:
            if len(rest) >= int(headers["content-length"]):
                return int(status), rest
        elif ended:
            body = b"" if "transfer-encoding" in headers else rest
            while "transfer-encoding" in headers and rest:
                size, _, rest = rest.partition(b"\r\n")
                body, rest = body + rest[: int(size, 16)], rest[int(size, 16) + 2 :]
            return int(status), body
    if ended or len(data) > MAX_RESPONSE_BYTES:
        raise ValueError("the response is cut off or too large")
    return None


class Engine:
    """One start of the engine: its processes, and the requests to it."""

    def __init__(
        self, settings: Settings, command: Sequence[str], env: Mapping[str, str], locks: int, loop: Loop
    ) -> None:
        self._settings = settings
        self._loop = loop
        self._secret = os.urandom(16).hex()
        command = [word.replace(SECRET_PLACEHOLDER, self._secret) for word in command]
        self._key = option(command, settings.key_flag) or os.environ.get(settings.key_variable, "")
        self._admin_key = option(command, settings.admin_key_flag) or self._key
        path = filter(None, (str(Path(__file__).absolute().parent), os.environ.get("PYTHONPATH")))
        try:
            self.pid = os.posix_spawnp(
                command[0],
                command,
                {**os.environ, **env, ENV_SECRET: self._secret, "PYTHONPATH": os.pathsep.join(path)},
                file_actions=[(os.POSIX_SPAWN_DUP2, locks, 0)],
                setpgroup=0,
                setsigdef=(signal.SIGPIPE, signal.SIGXFSZ),
            )
        except OSError as error:
            code = 127 if isinstance(error, FileNotFoundError) else 126
            raise Fatal(f"can't run {command[0]}: {error.strerror}", code) from error
        loop.exit_codes[self.pid] = None
        # When either end of this pipe closes, as at the supervisor's death, Linux kills the engine's group.
        self._tether = os.pipe() if sys.platform == "linux" else ()
        for end in self._tether:
            with suppress(OSError):
                fcntl.fcntl(end, fcntl.F_SETOWN, -self.pid)
                fcntl.fcntl(end, getattr(fcntl, "F_SETSIG", 10), signal.SIGKILL)
                fcntl.fcntl(end, fcntl.F_SETFL, os.O_ASYNC)

    @property
    def exit_code(self) -> int | None:
        """That of the first process, as a shell gives it; None while it runs."""
        return self._loop.exit_codes[self.pid]

    def kill(self) -> bool:
        """Send SIGKILL to all of its processes; returns whether any was left."""
        targets = self.processes()
        for target in targets:
            with suppress(OSError):
                os.kill(target, signal.SIGKILL)
        if targets or self.exit_code is None:
            return True
        for end in self._tether:
            os.close(end)
        self._tether = ()
        return False

    def processes(self) -> list[int]:
        """Those in its group or with its secret, without zombies; where /proc doesn't tell, the group."""
        if Path("/proc/self").resolve().name != str(os.getpid()):
            with suppress(OSError):
                os.killpg(self.pid, 0)
                return [-self.pid]
            return []
        found = []
        for folder in Path("/proc").glob("[0-9]*"):
            with suppress(OSError, IndexError):
                fields = (folder / "stat").read_bytes().rpartition(b")")[2].split()
                state, group, threads = fields[0], int(fields[2]), int(fields[17])
                if (state != b"Z" or threads > 1) and (
                    group == self.pid or self._secret.encode() in (folder / "environ").read_bytes()
                ):
                    found.append(int(folder.name))
        return found

    def call(
        self, call: Mapping[str, Any], deadline: float, wait: Callable[[float], None], *, admin: bool = False
    ) -> Any:
        """Send a request and return its `answer`; `wait` runs the loop meanwhile. Raises CallFailed."""
        path, key = call["path"], self._admin_key if admin else self._key
        body = json.dumps(call["body"]).replace("{random}", os.urandom(8).hex()) if "body" in call else ""
        lines = [
            f"{call.get('method', 'POST')} {path} HTTP/1.1",
            f"host: localhost:{self._settings.port}",
            "connection: close",
            "content-type: application/json",
            f"content-length: {len(body)}",
            f"{SECRET_HEADER}: {self._secret}",
            *([f"authorization: Bearer {key}"] if key else []),
        ]
        try:
            status, text = self._exchange(os.fsencode("\r\n".join([*lines, "", body])), deadline, wait)
            if status != 200:
                raise CallFailed(f"{path} gave status {status}", status)
            answer = json.loads(text) if call.get("answer") else None
            for step in call.get("answer", ()):
                answer = answer[step]  # type: ignore[index]
        except (OSError, ValueError, LookupError, TypeError) as error:
            raise CallFailed(f"{path} failed: {str(error)[:200]}") from error
        return answer

    def _exchange(self, request: bytes, deadline: float, wait: Callable[[float], None]) -> tuple[int, bytes]:
        host = self._settings.host
        with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as connection:
            connection.settimeout(TICK_SECONDS)
            connection.connect((host, self._settings.port))
            connection.sendall(request)
            connection.setblocking(False)
            self._loop.watch(connection.fileno(), lambda: None)
            try:
                data, response = b"", None
                while response is None:
                    if time.monotonic() >= deadline:
                        raise TimeoutError("no answer in time")
                    wait(deadline)
                    with suppress(BlockingIOError):
                        data += (part := connection.recv(1 << 18))
                        response = read_response(data, ended=not part)
                return response
            finally:
                self._loop.forget(connection.fileno())


class Guard:
    """ASGI middleware inside vLLM: its development routes answer only the supervisor."""

    def __init__(self, app: Any) -> None:
        self._app = app
        self._secret = os.environ.get(ENV_SECRET, "").encode()

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        """Refuse a development route without the secret, and pass all else on."""
        if scope["type"] == "http" and DEVELOPMENT_ROUTES.search(scope["path"]):
            given = dict(scope["headers"]).get(SECRET_HEADER.encode(), b"")
            if not self._secret or not same_secret(given, self._secret):
                body = b'{"error":"Only the standby supervisor may use this route."}'
                headers = [(b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))]
                await send({"type": "http.response.start", "status": 403, "headers": headers})
                await send({"type": "http.response.body", "body": body})
                return
        await self._app(scope, receive, send)


# The server


class Gateway:
    """A gateway's last report, and the end of its permit."""

    def __init__(self) -> None:
        self.report = Report()
        self.received = -math.inf
        self.permit_until = -math.inf


class Client:
    """A connection to the server."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self.data = b""
        self.deadline = time.monotonic() + REQUEST_SECONDS
        self.closes = False
        self.poll: tuple[Report, Gateway] | None = None


class Server:
    """Answers the kubelet's probes and the gateways' reports."""

    def __init__(self, loop: Loop) -> None:
        self.ready = False
        self.gateways: dict[str, Gateway] = {}
        self.last_request = -math.inf
        self.last_report = -math.inf
        self.listening_since = time.monotonic()
        self.lost_while_running = -math.inf
        """When a gateway that has since fallen silent last reported running requests."""
        self.revision = int.from_bytes(os.urandom(5), "big") + 1
        self.reply: dict[str, Any] = {"state": "waiting", "contended": False, "expired": False}
        self.acquired_at = 0.0
        self._published = dict(self.reply)
        self._token = os.fsencode(os.environ.pop(ENV_TOKEN, ""))
        self._loop = loop
        self._clients: list[Client] = []

    def listen(self, address: str) -> None:
        """Begin to accept connections."""
        host, _, port = address.rpartition(":")
        host = host.strip("[]")
        both = host in ("", "::") and socket.has_dualstack_ipv6()
        family = socket.AF_INET6 if both or ":" in host else socket.AF_INET
        self._listener = socket.create_server((host, int(port)), family=family, dualstack_ipv6=both)
        self._listener.setblocking(False)
        self._loop.watch(self._listener.fileno(), self._accept)

    @property
    def busy(self) -> bool:
        """Whether any gateway needs the engine now."""
        return any(gateway.report.busy for gateway in self.gateways.values())

    @property
    def unheard(self) -> bool:
        """Whether no gateway has reported for so long that a waiting request could go unnoticed."""
        return time.monotonic() >= max(self.last_report, self.listening_since) + REPORT_SECONDS

    def has_seen(self, gateway: Gateway, revision: int) -> bool:
        """Whether a gateway has acted on this revision or a later one."""
        return revision <= gateway.report.seen <= self.revision

    def drained(self, revision: int) -> bool:
        """Whether no gateway has a request at the engine or can send one since the drain's `revision`."""
        now = time.monotonic()
        return all(
            not gateway.report.running and (now >= gateway.permit_until or self.has_seen(gateway, revision))
            for gateway in self.gateways.values()
        )

    def publish(self) -> float:
        """Answer the polls that are due and drop what has expired; returns when to do so again."""
        now = time.monotonic()
        if self.reply != self._published:
            self._published = dict(self.reply)
            self.revision += 1
        for client in list(self._clients):
            if client.poll is not None:
                report, gateway = client.poll
                superseded = gateway.report.sequence != report.sequence
                if report.seen != self.revision or report.leaving or superseded or now >= client.deadline:
                    self._answer_poll(client, gateway, permit=not superseded and not report.leaving)
            elif now >= client.deadline:
                self._close(client)
        for name, gateway in list(self.gateways.items()):
            if now >= gateway.received + REPORT_SECONDS:
                del self.gateways[name]
                if gateway.report.running:
                    self.lost_while_running = gateway.received
        return min((client.deadline for client in self._clients), default=math.inf)

    def _answer_poll(self, client: Client, gateway: Gateway, *, permit: bool) -> None:
        reply = {**self._published, "revision": self.revision}
        if permit and reply["state"] == "awake":
            reply["validSeconds"] = PERMIT_SECONDS
            gateway.permit_until = gateway.received + PERMIT_SECONDS
        if "acquisition" in reply:
            reply["acquisition"] = {**reply["acquisition"], "ageSeconds": time.monotonic() - self.acquired_at}
        self._respond(client, 200, reply)

    def _accept(self) -> None:
        try:
            connection, _ = self._listener.accept()
        except OSError:
            return
        if len(self._clients) >= MAX_CLIENTS:
            self._close(min(self._clients, key=lambda client: client.poll is not None))
        connection.setblocking(False)
        client = Client(connection)
        self._clients.append(client)
        self._loop.watch(connection.fileno(), partial(self._read, client))

    def _close(self, client: Client) -> None:
        self._clients.remove(client)
        self._loop.forget(client.connection.fileno())
        client.connection.close()

    def _respond(self, client: Client, status: int, document: Mapping[str, Any]) -> None:
        body, closes = json.dumps(document), client.closes or status != 200
        head = f"HTTP/1.1 {status} {'OK' if status == 200 else 'Refused'}\r\ncontent-length: {len(body)}\r\n"
        head += "content-type: application/json\r\n" + ("connection: close\r\n" if closes else "")
        client.poll, client.data, client.deadline = None, b"", time.monotonic() + KEEP_ALIVE_SECONDS
        try:
            client.connection.sendall(f"{head}\r\n{body}".encode())
        except OSError:
            closes = True
        if closes:
            self._close(client)

    def _read(self, client: Client) -> None:
        try:
            part = client.connection.recv(2 * MAX_REQUEST_BYTES)
        except BlockingIOError:
            return
        except OSError:
            part = b""
        if not part or client.poll is not None:
            self._close(client)
            return
        if not client.data:
            client.deadline = time.monotonic() + REQUEST_SECONDS
        client.data += part
        if (outcome := self._handle(client)) is not None:
            self._respond(client, outcome[0], {"message": outcome[1]})

    def _handle(self, client: Client) -> tuple[int, str] | None:  # noqa: PLR0911
        """The status and message for a request; None if it is incomplete or has become a poll."""
        if len(client.data) > MAX_REQUEST_BYTES:
            return 413, f"a request has at most {MAX_REQUEST_BYTES} bytes"
        if (message := split_message(client.data)) is None:
            return None
        words, headers, body = message
        client.closes = words[-1] != "HTTP/1.1" or headers.get("connection", "").lower() == "close"
        if "origin" in headers:
            return 403, "browsers are not served"
        if words[:2] == ["GET", "/livez"]:
            return 200, self.reply["state"]
        if words[:2] == ["GET", "/readyz"]:
            return 200 if self.ready else 503, self.reply.get("message") or self.reply["state"]
        if words[:2] != ["POST", "/wanted"]:
            return 404, "there are GET /livez, GET /readyz and POST /wanted"
        scheme, _, given = headers.get("authorization", "").encode("latin-1").partition(b" ")
        if self._token and not (scheme.lower() == b"bearer" and same_secret(given.lstrip(b" "), self._token)):
            return 401, "the token is missing or wrong"
        if not re.fullmatch(r"[0-9]{1,18}", length := headers.get("content-length", "")):
            return 411, "a report needs a Content-Length"
        if int(length) > MAX_REQUEST_BYTES:
            return 413, f"a request has at most {MAX_REQUEST_BYTES} bytes"
        return self._take_report(client, body) if len(body) >= int(length) else None

    def _take_report(self, client: Client, body: bytes) -> tuple[int, str] | None:
        try:
            report = parse(Report, body)
        except ValueError as error:
            return 400, f"not a report: {error}"
        if not 0 < len(report.gateway) <= 128:
            return 400, "not a report: gateway must have 1 to 128 characters"
        if report.gateway not in self.gateways and len(self.gateways) >= MAX_CLIENTS:
            return 429, f"at most {MAX_CLIENTS} gateways are served"
        gateway, now = self.gateways.setdefault(report.gateway, Gateway()), time.monotonic()
        if report.sequence < gateway.report.sequence:
            return 409, "a later report has arrived"
        if report.busy or report.idle_seconds is not None:
            self.last_request = max(self.last_request, now - (0 if report.busy else report.idle_seconds or 0))
        gateway.report, gateway.received, self.last_report = report, now, now
        if report.leaving:
            gateway.report, gateway.permit_until = Report(sequence=report.sequence), -math.inf
        client.poll, client.deadline = (report, gateway), now + POLL_SECONDS
        return None


# The engine's life


class PolicyFile:
    """The policy in force: the file's last valid content, without a `keep` that has ended."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._text = path.read_bytes()
        self._policy = self._parse()

    def _parse(self) -> Policy:
        policy = parse(Policy, self._text)
        if policy.keep not in ("none", "preferred", "pinned"):
            raise ValueError("keep must be none, preferred or pinned")
        if not 0 < len(policy.service) <= 320 or len(policy.tenant) > 320:
            raise ValueError("service must be given, and service and tenant have at most 320 characters")
        return policy

    def current(self) -> Policy:
        """Read the file again."""
        try:
            if (text := self._path.read_bytes()) != self._text:
                self._text = text
                self._policy = self._parse()
        except ValueError as error:
            log(f"the last policy stays, because {self._path} is not valid: {error}")
        except OSError:
            pass  # A volume that is being updated.
        until = self._policy.keep_until
        return (
            self._policy._replace(keep="none") if until is not None and time.time() >= until else self._policy
        )


class Supervisor:
    """Takes the engine through its states. Each step blocks, and `_wait` serves all events meanwhile."""

    holds = False
    """Whether the engine keeps its devices until it ends."""

    def __init__(
        self, settings: Settings, command: Sequence[str], policy: Path, locks: Path, listen: str | None
    ) -> None:
        self._settings, self._command = settings, command
        self._selected_by, self._env = find_devices(settings.device, settings.devices)
        self._loop = Loop()
        with refusing(f"can't use the policy {policy}"):
            self._policy = PolicyFile(policy)
        self._server = Server(self._loop)
        if listen is not None:
            with refusing(f"can't listen on {listen}"):
                self._server.listen(listen)
        with refusing(
            f"can't use the directory of locks, {locks}; each engine's user must be able to write it"
        ):
            # All supervisors take devices in this order, so none waits for one that waits for it.
            self._devices = [Device(locks, each, self._loop) for each in sorted(self._selected_by)]
        self._device = self._devices[0]
        """Stands for all of them in reports and in readings of memory."""
        self._reply = self._server.reply
        self._reply.update(device=self._device.id, failedWakes=0, failedSleeps=0)
        self._phase = "absent"
        """That of the entries on the devices that are held."""
        self._stopping = False
        """Whether the engine is being ended, and so will leave no remains."""
        self._totals: dict[str, int] = {}
        self._last_sleep = 0.0
        self._engine: Engine | None = None
        self._holder = Holder()
        self._check: tuple[Mapping[str, Any], Any] | None = None
        """The check that works for this engine, and its answer before the first sleep."""
        self._memory_reader: tuple[int, int] | None = None
        self._memory_text = b""
        self._start_memory: tuple[int | None, int | None] = None, None
        """The device's used MiB before and after the engine's start."""
        self._own_memory: int | None = None
        """The MiB of the engine's processes after its start, if nvidia-smi lists them."""
        self._has_leaked = False
        self._failed_start = self._device.has_failed_start(self._policy.current().service)
        self._last_asked = -math.inf
        self._restart_reason = ""
        self._last_wake = 0.0
        self._waiting_since = 0.0
        self._is_expected = False
        self._acquisitions = 0

    def run(self) -> int:
        """Supervise until the engine ends or a signal arrives; returns the exit code."""
        try:
            self._live()
        except Stop:
            return self._stop()
        except EngineEnded:
            assert self._engine is not None
            by_itself = (self._engine.exit_code or 0) < 128
            self._holder = self._holder._replace(failed_start=by_itself and self._phase == "starting")
            return self._end_engine(clean=False)
        except (Fatal, OSError) as error:
            log(f"error: {error}")
            self._end_engine(clean=False)
            return error.code if isinstance(error, Fatal) else 1
        finally:
            for device in self._devices:
                device.leave()

    def _live(self) -> NoReturn:
        while True:
            try:
                self._become_awake()
            except StartYielded:
                self._give_up_start()
                continue
            self._serve()
            self._sleep()

    def _rules(self) -> Policy:
        """The policy as it applies to this engine now."""
        policy = sliced(self._policy.current(), self._last_sleep + self._last_wake)
        return policy._replace(preload=policy.preload and self._server.last_request == -math.inf)

    def _capacity(self, policy: Policy, device: Device) -> int:
        """The bytes that engines may take of a device; 0 if that is not known."""
        stated = (policy.capacities.get(key) for key in (device.id, self._selected_by[device.id]))
        if capacity := next((each for each in stated if type(each) is int and each > 0), policy.capacity):
            return capacity
        if device.id not in self._totals:
            self._totals[device.id] = 0
            command = self._memory_command(TOTAL_QUERIES, device)
            with suppress(OSError):
                if command != self._memory_command({}, device):
                    self._totals[device.id] = (mebibytes(output_of(command).encode()) or 0) << 20
        return self._totals[device.id]

    def _size(self, policy: Policy, device: Device) -> int:
        """The bytes that the engine shares a device by; 0 if it takes all of it."""
        return policy.size if policy.size and policy.size < self._capacity(policy, device) else 0

    def _entry(self, policy: Policy, device: Device, *, held: bool) -> Entry:
        idle_since = self._idle_since() if held and self._phase in ("awake", "draining") else math.inf
        return Entry(**{**fields_of(self._holder, Entry), **fields_of(policy, Entry)})._replace(
            phase=self._phase if held else "asleep" if self._engine else "absent",
            size=0 if held and device.exclusive else self._size(policy, device),
            remains=0 if held and (self._stopping or self.holds) else policy.remains,
            holds=self.holds,
            expected_since=self._waiting_since if self._is_expected and not held else None,
            awake_since=self._server.acquired_at,
            idle_since=None if idle_since == math.inf else idle_since,
            last_wake=self._last_wake,
            unclean=held and self._holder.unclean,
        )

    def _update_entries(self, phase: str = "") -> None:
        self._phase, policy = phase or self._phase, self._rules()
        for device in self._devices:
            device.enter(self._entry(policy, device, held=device.held))

    def _wait(self, until: float = math.inf, *, interruptible: bool = True) -> None:
        """Serve events until the next one, the given time or the next tick. Raises Stop and EngineEnded."""
        until = min(until, self._server.publish())
        if interruptible:
            self._update_entries()
        else:
            with suppress(OSError):
                self._update_entries()
        self._loop.run_once(min(until - time.monotonic(), TICK_SECONDS))
        if interruptible and self._loop.signals:
            raise Stop
        if interruptible and self._engine is not None and self._engine.exit_code is not None:
            raise EngineEnded

    def _pause(self, seconds: float) -> None:
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            self._wait(until)

    def _enter(self, state: str, message: str = "") -> None:
        """Change the state, and answer the gateways' polls at once."""
        if state != self._reply["state"] and state in ("starting", "waking", "sleeping", "down"):
            self._forget_memory()
        if message and message != self._reply.get("message"):
            log(message)
        self._reply.update(state=state, message=message)
        self._server.publish()

    def _call(self, call: Mapping[str, Any], deadline: float, *, admin: bool = False) -> Any:
        assert self._engine is not None
        return self._engine.call(call, deadline, self._wait, admin=admin)

    def _need(self, policy: Policy) -> str:
        """The `need` of this supervisor's note. A first start without one takes only an unused device."""
        server = self._server
        if server.busy or policy.keep == "pinned":
            return "request"
        if server.ready:
            return "preference" if policy.keep == "preferred" else ""
        if policy.preload and not policy.resident and policy.keep == "none":
            return "preference"
        if policy.resident or policy.keep == "preferred" or server.unheard:
            return "preference" if self._failed_start else "start"
        return ""

    def _note(self, policy: Policy, need: str, device: Device) -> Note:
        since, now, size = self._waiting_since, time.monotonic(), self._size(policy, device)
        promoted = since < device.holder().taken <= now and now >= since + policy.max_wait
        # The record names only one last holder, so an engine with a size stays behind by itself.
        yielded_to = [
            other.priority
            for other in (device.notes() if size else ())
            if other.tenant == policy.tenant
            and other.need != "preference"
            and other.since < self._holder.left
        ]
        return Note(
            *(device.name, need, since, policy.tenant, min([policy.priority, *yielded_to]), policy.max_wait),
            turns=policy.turns and bool(need),
            promoted=promoted,
            size=0 if device.jammed else size,
            capacity=self._capacity(policy, device) if size else 0,
            run=policy.run,
            starts=self._engine is None,
            holds=self.holds,
            has_devices=any(each.held for each in self._devices),
        )

    def _acquire(self, *, resume: bool = False) -> Holder:
        """Wait until the engine is needed and has its devices; returns the last holder's record."""
        last_asked, last_need = (time.monotonic(), "request") if resume else (-math.inf, "")
        taken: dict[Device, Holder] = {}
        while True:
            policy, now = self._rules(), time.monotonic()
            need, at_rest = self._need(policy), "standby" if self._engine else "down"
            asked = need in ("request", "start")
            # A client that gave up and tries again keeps its place.
            if need and need != last_need and not (asked and now - last_asked < RETRY_GAP):
                self._waiting_since = now
            last_need, last_asked = need, now if asked else last_asked
            self._is_expected = self._can_get_several(policy, need)
            if not need and self._server.ready:
                self._give_back(taken)
                self._withdraw()
                self._reply.pop("missingBytes", None)
                self._enter(at_rest, "" if self._engine else self._restart_reason)
                self._wait()
                continue
            awaited = self._take_devices(policy, need, taken)
            if not all(device.intact() for device in self._devices):
                self._restart_reason = "the lock's file was removed"
                self._give_back(taken)
                self._kill_engine()
                self._reopen()
            elif awaited is None:
                self._waiting_since = self._waiting_since if need else now
                self._last_asked, self._is_expected = now if asked else -math.inf, False
                self._reply.pop("missingBytes", None)
                return max(taken.values(), key=recency)
            else:
                state = "waiting" if asked or not self._server.ready else at_rest
                unasked = not need and self._server.gateways
                why = "; no request waits, so the engine starts when the device is unused" if unasked else ""
                note, entries = self._note(policy, need, awaited), awaited.ledger()
                lack = missing(note, entries)
                self._reply["missingBytes"] = int(lack) if lack < math.inf else 0
                self._enter(state, describe_wait(policy, awaited, note, entries) + why)
                self._wait(now + (WAITER_TICK_SECONDS if asked else TICK_SECONDS))

    def _can_get_several(self, policy: Policy, need: str) -> bool:
        """Whether a request waits for this engine, which has several devices, and all can be given to it."""
        if self.holds or len(self._devices) == 1 or need != "request":
            return False
        return all(
            device.held or can_get_room(self._note(policy, need, device), device.ledger(), time.monotonic())
            for device in self._devices
        )

    def _take_devices(self, policy: Policy, need: str, taken: dict[Device, Holder]) -> Device | None:
        """Add devices to `taken`, in order and each with its last holder; returns the one to wait for."""
        if need not in ("request", "start") and any(
            not need or note.need != "preference" for device in taken for note in device.notes()
        ):
            self._give_back(taken)
        # Earlier devices are not kept unused for a later one on which no room will be made.
        for device in self._devices[max(1, len(taken)) :]:
            note, entries = self._note(policy, need, device), device.ledger()
            if missing(note, entries, leaving_times(note, entries, time.monotonic())):
                self._give_back(taken)
                self._withdraw(but=device)
                self._queue(device, note, entries)
                return device
        for device in self._devices[len(taken) :]:
            self._withdraw(but=device)
            if not self._take(policy, need, device, taken):
                return device
        return None

    def _queue(self, device: Device, note: Note, entries: Sequence[Entry]) -> Note | None:
        """Post a note; None for one that sleepers alone leave no room, which must not hold others up."""
        hopeless = missing(note, entries, {each.name for each in entries}) > 0
        posted = device.post(note if note.need and not hopeless else Note())
        return None if hopeless else note._replace(name=posted.name)

    def _take(self, policy: Policy, need: str, device: Device, taken: dict[Device, Holder]) -> bool:
        with device.ledger_lock() if self._size(policy, device) else nullcontext(False) as locked:
            note = self._queue(device, self._note(policy, need, device), device.ledger())
            others, entries = device.notes(), device.ledger()
            if note is None or (note.size and not locked) or (others and not need):
                return False
            if note.name not in device.verdict([note, *others], entries).admitted:
                return False
            if not device.take(exclusive=not note.size):
                return False
            taken[device] = device.predecessor(entries)
            self._holder = Holder(taken=time.monotonic(), unclean=True)
            self._record(policy)
            unsettled = any(map(self._is_unsettled, taken.values()))
            self._update_entries("settling" if unsettled else "waking" if self._engine else "starting")
        device.post(Note())
        return True

    def _withdraw(self, *, but: Device | None = None) -> None:
        for device in self._devices:
            if device is not but:
                device.post(Note())

    def _give_back(self, taken: dict[Device, Holder]) -> None:
        """Free devices that the engine has not used yet."""
        while taken:
            device, last = taken.popitem()
            device.record_leaving(last)
            device.unlock(self._entry(self._rules(), device, held=False))

    def _reopen(self) -> None:
        for device in self._devices:
            device.reopen()

    def _record(self, policy: Policy) -> None:
        kept = policy.keep == "pinned" or not policy.turns
        holder = self._holder._replace(service=policy.service, tenant=policy.tenant, kept=kept)
        if holder != self._holder:
            self._holder = holder
            for device in self._devices:
                if device.held:
                    device.record(holder._replace(name=device.name))

    def _follow(self, policy: Policy) -> None:
        """Apply a policy to an engine that has its devices: one that has got a size lets others in."""
        self._record(policy)
        for device in self._devices:
            if device.exclusive and self._size(policy, device):
                with device.ledger_lock() as locked:
                    if locked:
                        device.take(exclusive=False)
                        self._update_entries()

    def _become_awake(self) -> None:
        last = self._acquire()
        since, taken = self._waiting_since, time.monotonic()
        is_own = any(last.name == device.name for device in self._devices)
        waited_for = not is_own and since < last.left <= taken
        other_sleep = min(last.sleep_seconds, last.left - since) if waited_for else 0.0
        other = visible_name(self._policy.current(), last) if waited_for else ""
        crashed = self._settle(last)
        if self._engine is not None and not self._wake():
            crashed = self._settle(last := self._acquire(resume=True))
            if self._waiting_since != since:  # Its client left meanwhile, and this is another wait.
                since, taken, other_sleep, other = self._waiting_since, self._holder.taken, 0.0, ""
        if full_start := self._engine is None:
            # Retries would only delay the diagnosis of a service whose start keeps failing.
            self._start(retry=crashed and not (last.failed_start and last.service == self._holder.service))
        self._acquisitions += 1
        self._server.ready, self._server.acquired_at = True, time.monotonic()
        self._reply["acquisition"] = {
            "number": self._acquisitions,
            "waitSeconds": max(0.0, taken - since - other_sleep),
            "otherSleepSeconds": other_sleep,
            "wakeSeconds": self._server.acquired_at - taken,
            "other": other,
            "fullStart": full_start,
            "reason": self._restart_reason if full_start and self._acquisitions > 1 else "",
        }
        self._update_entries("awake")
        self._enter("awake")
        self._read_memory()

    def _is_unsettled(self, last: Holder) -> bool:
        window = RETRY_WINDOW * self._settings.settle_seconds
        return last.unclean and not 0 < last.left < time.monotonic() - window

    def _settle(self, last: Holder) -> bool:
        """Wait a moment if the last holder's memory may not be free yet; returns whether that is so."""
        if unsettled := self._is_unsettled(last):
            self._enter("waiting", "waiting for the device's memory: its last holder did not leave cleanly")
            self._pause(self._settings.settle_seconds)
        self._update_entries("waking" if self._engine else "starting")
        return unsettled

    def _spawn(self) -> None:
        with as_one_descriptor([device.lock for device in self._devices]) as locks:
            self._engine = Engine(self._settings, self._command, self._env, locks, self._loop)

    def _notes(self) -> list[Note]:
        return [note for device in self._devices for note in device.notes()]

    def _neighbours(self) -> set[tuple[str, float, float]] | None:
        """Equal at two moments only if no other engine has changed the device's memory between them."""
        others = [each for each in self._device.ledger() if each.name != self._device.name and each.taken]
        if any(each.phase in IN_MOTION for each in others):
            return None
        return {(each.name, each.taken, each.left) for each in others}

    def _start(self, *, retry: bool) -> None:
        """Start the engine. With `retry`, a failure may be due to memory that a crashed holder still has."""
        delay = self._settings.settle_seconds
        retry_until = time.monotonic() + (RETRY_WINDOW * delay if retry else 0)
        while True:
            self._enter("starting", self._restart_reason if self._server.ready else "")
            neighbours, before, began = self._neighbours(), self._used_memory(), time.monotonic()
            self._device.mark_start(self._holder.service, unfinished=True)
            self._spawn()
            try:
                self._await_health(began)
                self._check = self._first_check()
            except EngineEnded:
                if began >= retry_until:
                    raise
                self._kill_engine()
                log(f"the start failed, perhaps for memory of the last holder; trying again in {delay:g} s")
                self._pause(delay)
                delay *= 2
            else:
                self._device.mark_start(self._holder.service, unfinished=False)
                self._own_memory = None if before is None else self._engine_memory()
                by_totals = before is not None and self._own_memory is None
                started = self._used_memory() if by_totals else None
                self._start_memory = before, started if self._is_undisturbed(neighbours) else None
                return

    def _is_undisturbed(self, neighbours: object) -> bool:
        """Whether the device's total use has changed only by this engine since `_neighbours` gave this."""
        return self._device.exclusive or (neighbours is not None and neighbours == self._neighbours())

    def _check_start_is_wanted(self) -> None:
        """Raises StartYielded if the start keeps another model's request waiting for no request's sake."""
        policy, now = self._rules(), time.monotonic()
        need = self._need(policy)
        if need in ("request", "start"):
            self._last_asked = now
        elif need or self._server.last_report > -math.inf:  # Before the first report, demand is unknown.
            rule = partial(start_yields_at, policy, last_asked=self._last_asked)
            for device in self._devices:
                for note in device.notes():
                    if now >= rule(note) and is_hindered(note, device.ledger(), device.name, now):
                        raise StartYielded

    def _give_up_start(self) -> None:
        log("the start was ended: no request waits for it, and one waits for another model on the device")
        self._end_engine(clean=False)
        if not self._failed_start:
            self._device.mark_start(self._holder.service, unfinished=False)
        self._reopen()

    def _healthy(self) -> bool:
        try:
            health = {"method": "GET", "path": self._settings.health_path}
            self._call(health, time.monotonic() + self._settings.health_timeout)
        except CallFailed:
            return False
        return True

    def _await_health(self, began: float) -> None:
        while not self._healthy():
            now, limit = time.monotonic(), self._settings.start_timeout
            if now - began >= limit:
                raise Fatal(f"the engine did not become healthy within its start budget of {limit:g} s", 1)
            self._check_start_is_wanted()
            if now - began >= FOREIGN_MAX_START:
                policy = self._policy.current()
                foreign = [note for note in self._notes() if note.tenant != policy.tenant]
                if any(now >= overdue_at(policy, note) for note in foreign):
                    raise Fatal(f"the start took over {FOREIGN_MAX_START:g} s while another tenant waits", 1)
            self._pause(START_TICK_SECONDS)

    def _first_check(self) -> tuple[Mapping[str, Any], Any] | None:
        failures = []
        for call in self._settings.checks:
            try:
                return call, self._call(call, time.monotonic() + self._settings.wake_timeout)
            except CallFailed as error:
                failures.append(str(error))
        if failures:
            self._pause(START_TICK_SECONDS)  # An engine that the check has ended is not awake.
            log(f"the engine's answers after a wake can't be checked: {'; '.join(failures)}")
        return None

    def _confirm(self, deadline: float, *, sleeping: bool) -> None:
        call = self._settings.is_sleeping
        if call and self._call(call, deadline, admin=True) is not sleeping:
            raise CallFailed(f"the engine says that it is {'not' if sleeping else 'still'} sleeping")

    def _wake(self) -> bool:
        """Wake the engine and check it. If that fails, end it and queue for the device in the same place."""
        began = time.monotonic()
        deadline = began + self._settings.wake_timeout
        self._enter("waking")
        try:
            self._call(self._settings.wake, deadline, admin=True)
            self._confirm(deadline, sleeping=False)
            if self._check is not None and not agree(self._check[1], self._call(self._check[0], deadline)):
                raise CallFailed("the check gave another answer than before the sleep")  # noqa: TRY301
        except (CallFailed, EngineEnded) as error:
            self._reply["failedWakes"] += 1
            self._restart_reason = f"the wake failed: {str(error) or 'the engine ended'}"
            log(self._restart_reason)
            self._end_engine(clean=False)
            self._device.post(self._note(self._rules(), "request", self._device))
            self._reopen()
            return False
        self._last_wake = time.monotonic() - began
        return True

    def _idle_since(self) -> float:
        server = self._server
        if server.busy:
            return math.inf
        # A gateway may find a new replica only once it is ready.
        grace = PERMIT_SECONDS if server.last_report == -math.inf else 0.0
        return max(server.last_request, server.acquired_at + grace)

    def _yields_at(self, policy: Policy, device: Device, notes: Sequence[Note], now: float) -> float:
        """When the engine leaves a device to its waiters if nothing changes."""
        if not device.intact():
            return -math.inf
        if not notes:
            return math.inf
        since, idle = self._server.acquired_at, self._idle_since()
        rule = partial(yields_at, policy, awake_since=since, idle_since=idle, last_wake=self._last_wake)
        due = min(map(rule, notes))
        if not device.entry.size or due > now:
            return due
        # Under the lock, or two holders could each leave where one is enough.
        with device.ledger_lock():
            self._update_entries()
            if device.name in device.verdict(device.notes(), device.ledger()).yielding:
                self._update_entries("draining")
                return due
        return now + WAITER_TICK_SECONDS

    def _sleep_at(
        self, policy: Policy, notes: Mapping[Device, Sequence[Note]], awake_revision: int, now: float
    ) -> float:
        """When the engine should go to sleep if nothing changes."""
        server, idle_since = self._server, self._idle_since()
        times = [self._yields_at(policy, device, waiters, now) for device, waiters in notes.items()]
        times.append(idle_since + max(policy.sleep_after, MIN_IDLE) if policy.keep == "none" else math.inf)
        # The requests for which it woke must get through first.
        unserved = any(
            gateway.report.busy and not server.has_seen(gateway, awake_revision)
            for gateway in server.gateways.values()
        )
        return max(min(times), server.acquired_at + POLL_SECONDS if unserved else -math.inf)

    def _serve(self) -> None:
        """Be awake until the engine should sleep and no request can reach it."""
        server, settings = self._server, self._settings
        awake_revision, drain_revision, drain_deadline = server.revision, 0, math.inf
        health_at, failures = time.monotonic() + settings.health_period, 0
        while True:
            policy, notes = self._rules(), {device: device.notes() for device in self._devices}
            self._follow(policy)
            self._reply["contended"] = any(
                note.need != "preference" for waiters in notes.values() for note in waiters
            )
            now = time.monotonic()
            alarm = self._sleep_at(policy, notes, awake_revision, now)
            self._update_entries("awake" if now < alarm else "draining")
            if now < alarm:
                self._reply["expired"] = False
                self._enter("awake")
            else:
                if self._reply["state"] != "draining":
                    self._enter("draining")
                    drain_revision, drain_deadline = server.revision, now + policy.yield_timeout
                if server.drained(drain_revision) or now >= drain_deadline + DRAIN_MARGIN:
                    self._reply.update(contended=False, expired=False)
                    return
                self._reply["expired"] = now >= drain_deadline
                alarm = now + WAITER_TICK_SECONDS
            if settings.health_failures and now >= health_at:
                failures = 0 if self._healthy() else failures + 1
                health_at = now + settings.health_period  # From its beginning, as the kubelet counts.
                if failures >= settings.health_failures:
                    raise Fatal(f"the engine failed {failures} health checks in a row", 1)
            else:
                self._wait(min(alarm, health_at if settings.health_failures else math.inf))

    def _sleep(self) -> None:
        began = time.monotonic()
        # A gateway that fell silent may still be streaming an answer, and the engine waits for that.
        answers_end = self._server.lost_while_running + self._policy.current().yield_timeout
        deadline = max(began, answers_end) + self._settings.sleep_timeout
        self._update_entries("leaving")
        self._enter("sleeping")
        try:
            last_use = max(self._server.last_request, self._server.acquired_at)
            self._pause(last_use + self._settings.quiet_seconds - began)
            by_totals = None not in self._start_memory
            neighbours, awake = (self._neighbours(), self._used_memory()) if by_totals else (None, None)
            self._call_sleep(deadline, busy_until=max(began, answers_end) + BUSY_SECONDS)
            self._confirm(deadline, sleeping=True)
            self._confirm_freed(awake, neighbours)
        except (CallFailed, EngineEnded) as error:
            self._reply["failedSleeps"] += 1
            self._restart_reason = f"the sleep failed: {str(error) or 'the engine ended'}"
            self._end_engine(clean=False)
            self._reopen()
            self._enter("down", self._restart_reason)
            return
        now = time.monotonic()
        self._last_sleep = now - began
        self._holder = self._holder._replace(unclean=False, left=now, sleep_seconds=self._last_sleep)
        for device in self._devices:
            asleep = self._entry(self._rules(), device, held=False)
            if not device.exclusive:
                device.enter(asleep)  # First, so that the last of two that leave together sees no holder.
            device.record_leaving(self._holder._replace(name=device.name))
            device.unlock(asleep)
        self._enter("standby")
        self._read_memory()

    def _call_sleep(self, deadline: float, *, busy_until: float) -> None:
        """Ask for the sleep, again and again while the engine is busy. Raises CallFailed."""
        sleep = self._settings.sleep
        idle_check = IDLE_CHECKS.get(sleep["path"])
        while True:
            try:
                if idle_check is not None:
                    self._confirm_idle(idle_check, deadline)
                self._call(sleep, deadline, admin=True)
            except CallFailed as error:
                if idle_check is None or error.status != 400:
                    raise
                if time.monotonic() >= min(busy_until, deadline):
                    raise CallFailed(f"the engine stayed busy: {error}") from error
                self._pause(WAITER_TICK_SECONDS)
            else:
                return

    def _confirm_idle(self, check: Mapping[str, Any], deadline: float) -> None:
        try:
            self._call(check, deadline, admin=True)
        except CallFailed as error:
            if error.status in (0, 400):  # Any other status says nothing about its requests.
                raise

    def _confirm_freed(self, awake: int | None, neighbours: object) -> None:
        """Wait until the sleep has freed the memory, as far as that can be read. Raises CallFailed."""
        # The waiting model is not kept long for an engine that is known to leak.
        until = time.monotonic() + self._settings.settle_seconds * (1 if self._has_leaked else RETRY_WINDOW)
        while leaked := self._leaked_memory(awake, neighbours):
            if time.monotonic() >= until:
                self._has_leaked = True
                raise CallFailed(
                    f"the engine kept {leaked / 1024:.1f} GiB of the device's memory; "
                    "use another version of the engine, or turn standby off for this model"
                )
            self._pause(WAITER_TICK_SECONDS)

    def _leaked_memory(self, awake: int | None, neighbours: object) -> int:
        """The MiB that the sleeper has, if they are too many; else 0. `awake` is the device's use before."""
        if self._own_memory is not None:
            kept = self._engine_memory() or 0
            return kept if is_leak(kept, size=self._own_memory) else 0
        before, started = self._start_memory
        if before is None or started is None or awake is None or (asleep := self._used_memory()) is None:
            return 0
        if not self._is_undisturbed(neighbours):
            return 0
        return kept_memory(before_start=before, started=started, awake=awake, asleep=asleep)

    def _kill_engine(self) -> int:
        """Return when all of the engine's processes are gone, with its exit code."""
        if (engine := self._engine) is None:
            return 0
        while engine.kill():
            self._wait(time.monotonic() + 0.02, interruptible=False)
        self._engine = None  # Only now, because a sleeper's entry counts its remains while it has an engine.
        return engine.exit_code or 0

    def _end_engine(self, *, clean: bool) -> int:
        """Kill all that is left of the engine and record how it ended; returns its exit code."""
        if self._reply["state"] == "awake":
            self._enter("draining")
        self._phase, self._stopping = "leaving", True
        code = self._kill_engine()
        self._holder = self._holder._replace(unclean=not clean, left=time.monotonic())
        with suppress(OSError):
            self._update_entries()
        self._stopping = False
        for device in self._devices:
            if device.held:
                device.record_leaving(self._holder._replace(name=device.name))
        return code

    def _stop(self) -> int:
        """Pass the signals on, and wait for the engine to end."""
        engine, serving = self._engine, self._reply["state"] in ("awake", "draining")
        deadline = math.inf if serving else time.monotonic() + STOP_GRACE_SECONDS
        self._server.ready, self._phase, self._stopping = False, "leaving", True
        with suppress(OSError):
            self._withdraw()
        self._device.mark_start(self._policy.current().service, unfinished=False)
        if serving:
            self._enter("draining", "the replica is stopping")
        while engine is not None and engine.exit_code is None and time.monotonic() < deadline:
            while self._loop.signals:
                os.kill(engine.pid, self._loop.signals.pop(0))
                with suppress(OSError):
                    os.killpg(engine.pid, signal.SIGCONT)  # A frozen engine would not see the signal.
            self._wait(deadline, interruptible=False)
        code = None if engine is None else engine.exit_code
        self._end_engine(clean=code not in (None, 128 + signal.SIGKILL))
        return code or 0

    def _memory_command(self, replacements: Mapping[str, str], device: Device) -> list[str]:
        words = self._settings.device.get("memoryCommand", ())
        return [replacements.get(word, word).replace("{id}", device.id) for word in words]

    def _read_memory(self, replacements: Mapping[str, str] | None = None) -> None:
        """Start to read the device's used memory, without waiting for it."""
        self._forget_memory()
        self._memory_text = b""
        command = self._memory_command(replacements or {}, self._device)
        with suppress(OSError):
            if command:
                pid, output = spawn_reader(command)
                self._memory_reader, self._loop.exit_codes[pid] = (pid, output), None
                self._loop.watch(output, partial(self._take_memory, output))

    def _take_memory(self, output: int) -> None:
        self._memory_text += (part := os.read(output, 4096))
        if part and len(self._memory_text) < MAX_RESPONSE_BYTES:
            return
        self._forget_memory()
        if (used := mebibytes(self._memory_text)) is not None:
            self._reply["deviceMemoryBytes"] = used << 20

    def _await_memory(self, replacements: Mapping[str, str] | None = None) -> bytes:
        """The output of the memory command; empty without one, or if it does not end in time."""
        self._read_memory(replacements)
        deadline = time.monotonic() + MEMORY_SECONDS
        while self._memory_reader is not None and time.monotonic() < deadline:
            self._wait(deadline)
        text = self._memory_text if self._memory_reader is None else b""
        self._forget_memory()
        return text

    def _used_memory(self) -> int | None:
        """The MiB in use on the whole device; None if that can't be read."""
        return mebibytes(self._await_memory())

    def _engine_memory(self) -> int | None:
        """The MiB of the engine's own processes; None if the tool lists none, as in most containers."""
        assert self._engine is not None
        rows = re.findall(rb"(?m)^([0-9]{1,9}), *([0-9]{1,9})\s*$", self._await_memory(PROCESS_QUERIES))
        pids = self._engine.processes()
        own = [int(used) for pid, used in rows if int(pid) in pids]
        return sum(own) if own else None

    def _forget_memory(self) -> None:
        self._reply.pop("deviceMemoryBytes", None)
        if self._memory_reader is not None:
            (pid, output), self._memory_reader = self._memory_reader, None
            self._loop.forget(output)
            os.close(output)
            if self._loop.exit_codes.pop(pid) is None:
                os.kill(pid, signal.SIGKILL)


class Hold(Supervisor):
    """Gets the devices for an engine that can't sleep, and runs it until it ends.

    The file `state` says why it waits, and is empty once the engine runs. Its removal ends the start.
    """

    holds = True

    def __init__(
        self, settings: Settings, command: Sequence[str], policy: Path, locks: Path, state: Path
    ) -> None:
        super().__init__(settings, command, policy, locks, None)
        self._state = state

    def _need(self, policy: Policy) -> str:
        return "preference" if policy.preload else "request"

    def _enter(self, state: str, message: str = "") -> None:
        if state == "waiting" and message != self._reply.get("message"):
            self._write_state(message)
        super()._enter(state, message)

    def _write_state(self, text: str) -> None:
        draft = self._state.with_name(f"{self._state.name}.new")
        draft.write_text(text, encoding="utf-8")
        draft.replace(self._state)

    def _live(self) -> NoReturn:
        self._settle(self._acquire())
        self._write_state("")
        self._spawn()
        self._enter("awake")
        deadline = time.monotonic() + self._settings.start_timeout
        while self._state.exists() and time.monotonic() < deadline:
            self._pause(START_TICK_SECONDS)
        self._update_entries("awake")
        while True:
            self._follow(self._rules())
            self._wait()


def describe_wait(policy: Policy, device: Device, note: Note, entries: Sequence[Entry]) -> str:
    """What a waiter waits for."""
    text, lack = f"waiting for device {device.id}", missing(note, entries)
    holders = [each for each in entries if each.phase not in AT_REST and each.name != device.name]
    if device.jammed:
        text += " as a whole, because a frozen process has locked its ledger"
    elif 0 < lack < math.inf:
        text += f": {math.ceil(lack / 2**30 * 10) / 10:g} GiB are missing"
        if missing(note, entries, {each.name for each in holders}):
            return f"{text}; models on standby keep too much of it, so stop one of them"
    elif not lack and note.starts and (starting := [each for each in holders if each.phase == "starting"]):
        return f"{text}, on which {visible_name(policy, starting[0]) or 'another model'} is starting"
    names = sorted({visible_name(policy, each) or "another model" for each in holders})
    kept = bool(holders) and all(each.keep == "pinned" or not each.turns for each in holders)
    if not holders and (holder := device.holder()).unclean and holder.name != device.name:
        names, kept = [visible_name(policy, holder) or "another model"], holder.kept
    if not names or (holders and not lack):
        return text
    text += f", held by {names[0]}" + (f" and {len(names) - 1} more" if names[1:] else "")
    return text + (", which is pinned or takes no turns" if kept else "")


def mebibytes(text: bytes) -> int | None:
    """The number that a memory command has printed; None for anything else, such as `[N/A]`."""
    found = re.fullmatch(rb"\s*([0-9]{1,9})\s*", text)
    return int(found[1]) if found else None


def visible_name(policy: Policy, holder: Holder | Entry) -> str:
    """The name of a holder's service if it is of the same tenant and well-formed; else empty."""
    well_formed = re.fullmatch(r"[A-Za-z0-9_./:-]{1,320}", holder.service)
    return holder.service if well_formed and holder.tenant == policy.tenant else ""


@contextmanager
def refusing(what: str) -> Iterator[None]:
    """Turn an error in the setup into a refusal that names its cause."""
    try:
        yield
    except (OSError, ValueError, OverflowError) as error:
        raise Fatal(f"{what}: {error}") from error


def main() -> int:
    """Run the supervisor; returns the exit code. `argparse` would cost a tenth of its memory."""
    flags, command = dict(zip(sys.argv[1:9:2], sys.argv[2:9:2], strict=False)), sys.argv[10:]
    try:
        modes = set(flags) ^ {"--engine", "--policy", "--locks"}
        if modes not in ({"--listen"}, {"--hold"}) or sys.argv[9:10] != ["--"] or not command:
            raise Fatal(f"usage: {USAGE}")  # noqa: TRY301
        with refusing("--engine is not valid"):
            settings = parse(Settings, flags["--engine"])
            can_sleep = 0 < settings.port < 65536 and settings.sleep.get("path") and settings.wake.get("path")
            if not can_sleep and "--listen" in flags:
                raise ValueError("it needs port, sleep and wake")
            if not settings.devices:
                raise ValueError("devices must be at least 1")
        policy, locks = Path(flags["--policy"]), Path(flags["--locks"])
        if "--hold" in flags:
            supervisor: Supervisor = Hold(settings, command, policy, locks, Path(flags["--hold"]))
        else:
            supervisor = Supervisor(settings, command, policy, locks, flags["--listen"])
    except Fatal as error:
        log(f"error: {error}")
        return error.code
    return supervisor.run()


if __name__ == "__main__":
    sys.exit(main())
