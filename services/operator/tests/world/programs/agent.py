"""The prewarm agent and the registry client: their commands, exit codes and reports."""

from __future__ import annotations

import asyncio
import json
from fnmatch import fnmatch
from posixpath import dirname

from noctaya_api import names
from noctaya_api.duration import parse_duration

from world.files import CONFIG, Disk, File, Marker, Wear
from world.journal import Work
from world.kubernetes.containers import Container, Exit
from world.kubernetes.state import amount
from world.machine import monotonic, wall
from world.outside import GIB, Weights
from world.programs.adapters import adapters

RETRY_LIMIT = "10m"
HASHED_PER_SECOND = GIB
_REPAIR = "NOCTAYA_PREWARM_REPAIR"
_SERVED_REVISION = "NOCTAYA_PREWARM_SERVED_REVISION"
_SET_ASIDE = ".changed-"
_CODES = {
    "NotAuthorised": 10,
    "NotFound": 11,
    "RevisionGone": 11,
    "NoSpace": 12,
    "IntegrityFault": 13,
    "DeadlineExceeded": 15,
    "NetworkFault": 16,
}


async def agent(container: Container) -> None:
    match container.words[1]:
        case "download" | "stage":
            await _download(container)
        case "resolve" | "check-manifest":
            weights, files = await _look_up(container, container.value("--revision"), or_newest=True)
            _check_room(weights.size * len(files), amount(container.value("--room")))
            raise _done(weights)
        case "check":
            await _check(container)
        case "adapters":
            await adapters(container)
        case "wait":
            await _wait(container)
        case "follow-pull":
            await container.stopping.wait()


async def oras(container: Container) -> None:
    reference = container.values("--to-oci-layout")[0]
    weights = container.state.outside.sources.get(f"oci://{reference}")
    if weights is None:
        raise Exit(1, message=f"Error: {reference}: not found")
    await asyncio.sleep(weights.download_seconds)
    disk, place = container.locate(f"{names.STAGING_MOUNT}/blob", to_write=True)
    disk.files[place] = File(f"oci://{reference}", weights)


class _Progress:
    def __init__(self, size: int, seconds: float) -> None:
        self._size = size
        self._seconds = seconds
        self._ends = monotonic() + seconds

    async def page(self, path: str, service: str | None) -> bytes:
        left = max(0, self._ends - monotonic())
        done = round(self._size * (1 - left / self._seconds))
        return json.dumps({"bytesDone": done, "bytesTotal": self._size, "etaSeconds": round(left)}).encode()


async def _download(container: Container) -> None:
    container.on_healthy(lambda port, path: True)
    disk, target = container.locate(container.value("--target"), to_write=True)
    _, marker = container.locate(container.value("--marker"))
    if names.ENV_PREWARM_SPARE in container.env:
        _prune(disk, target, target)
    if kept := container.env.get(names.ENV_PREWARM_KEEP_ONLY):
        _prune(disk, target, container.locate(kept)[1])
    found = disk.files.get(marker, File()).marker
    is_repair = _REPAIR in container.env and bool(disk.below(target))
    if not _is_of_this(container, found) or _differing(disk, target, found, deep=is_repair):
        if is_repair:
            found = await _repair(container, disk, target, found)
        else:
            found = await _replace(container, disk, target, marker)
        disk.files[marker] = File(container.value("--source"), marker=found)
        container.state.stale.set()
    elif is_repair:
        await _hash(container, disk, target, found)
    if names.ENV_PREWARM_PRUNE in container.env:
        _prune(disk, target)
    if "--sidecar" in container.words:
        await container.stopping.wait()
    raise _done(found.weights)


async def _replace(container: Container, disk: Disk, target: str, marker: str) -> Marker:
    """Make the folder what the source has, and nothing else."""
    former = disk.files.get(marker, File()).marker
    if former and _differing(disk, target, former):
        disk.remove(marker)
    listed = await _listing(container)
    wanted = _differing(disk, target, listed, deep=True)
    if names.ENV_PREWARM_PRUNE in container.env and _size(wanted) > disk.free:
        _prune(disk, target)
    _check_room(_size(wanted), disk.free + sum(disk.files.get(path, File()).size for path in wanted))
    if names.ENV_PREWARM_IN_USE not in container.env:
        disk.remove(marker)
    await _fetch(container, disk, listed, _size(wanted))
    disk.remove(target)
    disk.files |= {f"{target}/{name}": file for name, file in listed.files.items()}
    return listed


async def _repair(container: Container, disk: Disk, target: str, former: Marker | None) -> Marker:
    """Fetch the files that differ. The marker and unlisted files stay, and changed ones are set aside."""
    listed = await _listing(container, former)
    await _hash(container, disk, target, listed)
    wanted = _differing(disk, target, listed, deep=True)
    if _size(wanted) > disk.free:
        for path, file in disk.below(target).items():
            if file.weights and path.partition(_SET_ASIDE)[0] in wanted:
                disk.remove(path)
    _check_room(_size(wanted), disk.free)
    await _fetch(container, disk, listed, _size(wanted))
    for path, file in disk.below(target).items():
        if path in wanted and file.wear:
            disk.files[f"{path}{_SET_ASIDE}{wall():.0f}"] = file
    disk.files |= wanted
    return listed


async def _check(container: Container) -> None:
    """Hash the weights. Unless they are damaged, remove the compiled kernels."""
    container.on_healthy(lambda port, path: True)
    findings = await _check_weights(container) if "--marker" in container.words else []
    if "--repository" in container.words:
        findings += await _check_hub_cache(container)
    kernels = container.value("--kernels")
    report = {"code": 0, "reason": "Done", "message": "the cache was checked"}
    if kernels and {"damaged", "set-aside"}.isdisjoint(findings) and container.files_at(kernels):
        disk, folder = container.locate(kernels, to_write=True)
        owner = container.files_at(kernels)[0].owner
        if owner in {None, container.pod.spec["securityContext"].get("runAsUser")}:
            disk.remove(folder)
            findings.append("kernels")
        else:
            report |= {"obstacle": f"{kernels} can't be removed: Permission denied", "owner": owner}
    report["findings"] = " ".join(findings)
    raise Exit(0, message=json.dumps(report))


async def _check_weights(container: Container) -> list[str]:
    disk, path = container.locate(container.value("--marker"))
    marker = disk.files.get(path, File()).marker
    if marker is None:
        return ["damaged"]
    await _hash(container, disk, dirname(path), marker)
    differing = {
        place: file
        for place, file in _differing(disk, dirname(path), marker, deep=True).items()
        if not _is_working_patch(container, disk.files.get(place, File()))
    }
    if _size(differing):
        return ["damaged"]
    return ["patched"] if differing else []


async def _check_hub_cache(container: Container) -> list[str]:
    """Set aside the damaged files that an engine has downloaded, so that it fetches them again."""
    repository = container.value("--repository")
    disk, folder = container.locate(f"{names.HF_CACHE_DIR}/hub/{repository}", to_write=True)
    container.state.journal.hashes.append(Work(container.pod, f"hf://{repository}", disk))
    await asyncio.sleep(_size(disk.below(folder)) / HASHED_PER_SECOND)
    files = disk.below(folder).items()
    damaged = [path for path, file in files if file.wear and not _is_working_patch(container, file)]
    for path in damaged:
        disk.files[path.replace(folder, folder + _SET_ASIDE)] = disk.files.pop(path)
    return ["set-aside"] if damaged else []


def _is_working_patch(container: Container, file: File) -> bool:
    return file.edited_at < int(container.value("--loaded-at", "0"))


async def _hash(container: Container, disk: Disk, target: str, marker: Marker) -> None:
    """Take the time to read the files that have the right size."""
    if size := _size(marker.files) - _size(_differing(disk, target, marker)):
        container.state.journal.hashes.append(Work(container.pod, marker.selection[0], disk))
        await asyncio.sleep(size / HASHED_PER_SECOND)


async def _fetch(container: Container, disk: Disk, listed: Marker, size: int) -> None:
    if size:
        await _transfer(container, size, 1 if "stage" in container.words else listed.weights.download_seconds)
        container.state.journal.downloads.append(Work(container.pod, container.value("--source"), disk))


def _size(files: dict[str, File]) -> int:
    return sum(file.size for file in files.values())


def _selection(container: Container) -> tuple[str, ...]:
    return (container.value("--source"), *container.values("--include"), *container.values("--exclude"))


def _is_of_this(container: Container, marker: Marker | None) -> bool:
    if marker is None or marker.selection != _selection(container):
        return False
    return container.value("--revision") in {"", marker.weights.commit}


def _differing(disk: Disk, target: str, marker: Marker, *, deep: bool = False) -> dict[str, File]:
    """The files of a marker that the disk lacks, by path. Without `deep`, only sizes and times count."""
    differing = {}
    for name, file in marker.files.items():
        path = f"{target}/{name}"
        passing = [file] if deep else [file, file._replace(wear=Wear.ROTTEN)]
        if disk.files.get(path) not in passing:
            differing[path] = file
    return differing


async def _listing(container: Container, repaired: Marker | None = None) -> Marker:
    """Find what is to be put in place: at the source, or in what the registry client has pulled."""
    source = container.value("--source")
    if "stage" not in container.words:
        pinned = container.value("--revision")
        served = repaired.weights.commit if repaired else container.env.get(_SERVED_REVISION, "")
        weights, chosen = await _look_up(container, pinned or served, or_newest=not pinned)
    elif pulled := container.files_at(container.value("--from")):
        weights = pulled[0].weights
        chosen = weights.files
    else:
        raise _failure("IntegrityFault", "the pulled layout has no manifest")
    files = dict.fromkeys(chosen, File(source, weights)) | {CONFIG: File(source)}
    return Marker(_selection(container), weights, files)


async def _transfer(container: Container, size: int, seconds: float) -> None:
    deadline = parse_duration(container.env.get(names.ENV_PREWARM_DEADLINE, "12h"))
    port = int(container.env.get(names.ENV_PREWARM_LISTEN_ADDR, f":{names.PREWARM_PORT}")[1:])
    container.servers[port] = _Progress(size, seconds)
    try:
        await asyncio.wait_for(container.stopping.wait(), min(seconds, deadline))
    except TimeoutError:
        if seconds > deadline:
            raise _failure("DeadlineExceeded", "the download was not complete in time") from None
    else:
        raise Exit(
            1, message=json.dumps({"code": 1, "reason": "Interrupted", "message": "stopped by a signal"})
        )
    finally:
        container.servers.clear()


async def _look_up(
    container: Container, commit: str, *, or_newest: bool = False
) -> tuple[Weights, list[str]]:
    """Ask the source for the files that the arguments select. Raises Exit."""
    state = container.state
    source = container.value("--source")
    state.journal.lookups.append(Work(container.pod, source))
    container.on_healthy(lambda port, path: True)
    try:
        async with asyncio.timeout(
            parse_duration(container.env.get(names.ENV_PREWARM_RETRY_LIMIT, RETRY_LIMIT))
        ):
            await state.until(lambda: "hub" not in state.outside.down)
    except TimeoutError:
        raise _failure("NetworkFault", f"{source}: status 429") from None
    weights = state.outside.sources.get(source)
    if weights is None:
        raise _failure("NotFound", f"{source} does not exist")
    if not container.knows(weights.token):
        raise _failure("NotAuthorised", f"{source} needs credentials")
    if pinned := state.outside.find(source, commit):
        weights = pinned
    elif not or_newest:
        raise _failure("RevisionGone", f"{source} no longer has that revision")
    included = _matching(weights, container.values("--include") or ["*"])
    files = sorted(included - _matching(weights, container.values("--exclude")))
    if not files:
        raise _failure("NotFound", f"no file of {source} is selected")
    return weights, files


def _matching(weights: Weights, patterns: list[str]) -> set[str]:
    return {name for name in weights.files for pattern in patterns if fnmatch(name, pattern)}


async def _wait(container: Container) -> None:
    marker = container.value("--marker")
    try:
        async with asyncio.timeout(parse_duration(container.value("--timeout", "12h"))):
            await container.state.until(lambda: container.files_at(marker))
    except TimeoutError:
        raise _failure("DeadlineExceeded", f"{marker} did not appear") from None


def _prune(disk: Disk, target: str, *kept: str) -> None:
    """Remove the other models of the target's cache, whatever their kind of source."""
    cache = target.rsplit("/", 2)[0]
    models = (f"{cache}/models/", f"{cache}/oci/")
    for path in list(disk.files):
        if path.startswith(models) and not path.startswith((target, *kept)):
            del disk.files[path]


def _check_room(size: int, room: float) -> None:
    if size > room:
        raise _failure("NoSpace", f"the model needs {size} bytes, and {room:.0f} are free")


def _done(weights: Weights) -> Exit:
    report = {"code": 0, "reason": "Done", "message": "the model is complete and verified"}
    report |= {"revision": weights.commit, "bytesDone": weights.size, "bytesTotal": weights.size}
    return Exit(0, message=json.dumps(report))


def _failure(reason: str, message: str) -> Exit:
    code = _CODES[reason]
    return Exit(code, message, message=json.dumps({"code": code, "reason": reason, "message": message}))
