"""Docker, podman or buildah.

Root's podman runs in mount and PID namespaces that end with the calling process. So a killed run leaves no
container, and no mount through which a cleanup could delete files of the machine.
"""

import os
import resource
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from noctaya_kit import Child, until
from noctaya_parts.cache import locked, user_cache
from noctaya_parts.commands import Report, ToolError, ToolMissing, probe, run
from noctaya_parts.debian import ensure_packages

VARIABLE = "NOCTAYA_ENGINE"
PROGRAMS = ("docker", "podman", "buildah")
ALIASES = {"private": "podman", "system": "docker"}
"""The names that release 0.5.0 offered."""
SCRATCH = Path("/run/noctaya")
"""A tmpfs in the private namespaces. Podman refuses a `runroot` longer than 50 characters."""


class Engine:
    """`engine("images")` returns the output. `enter` is the command prefix for its namespaces, if any."""

    def __init__(self, program: str, *options: str, enter: tuple[str, ...] = ()) -> None:
        self.program, self.enter = program, enter
        self.command = [*enter, program, *options]

    def __call__(self, *arguments: str | Path, env: Mapping[str, str] | None = None) -> str:
        return run(*self.command, *arguments, env=env, label=f"{self.program} {arguments[0]}").strip()

    def identity(self, reference: str) -> str:
        """An image's id, or nothing. `images` would take minutes to measure every image first."""
        output = probe(*self.command, "image", "inspect", "--format={{.Id}}", reference, timeout=600)
        return output.removeprefix("sha256:")

    def build(self, context: Path, *arguments: str | Path, env: Mapping[str, str] | None = None) -> None:
        options = ["--isolation=chroot", "--format=docker", *limits()]
        if self.program == "docker":
            options, env = ["--progress=plain"], {"DOCKER_BUILDKIT": "1", **(env or {})}
        self("build", "--network=host", *options, *arguments, context, env=env)

    def save(self, reference: str, archive: Path) -> None:
        if self.program == "buildah":
            self("push", reference, f"docker-archive:{archive}:{reference}")
        else:
            self("save", f"--output={archive}", reference)


def cache_folder() -> Path:
    return user_cache() / "images"


@contextmanager
def opened(folder: Path | None = None, *, program: str = "", report: Report) -> Iterator[Engine]:
    """This machine's engine. Root's podman stores images in `folder`, which one process uses at a time."""
    program = _choose(program or os.environ.get(VARIABLE), report)
    if program != "podman" or os.geteuid() != 0:
        yield Engine(program)
        return
    folder = folder or cache_folder() / "engine"
    with (
        locked(folder / "lock", waiting=lambda: report("images are being built or tested, waiting")),
        _private_podman(folder) as engine,
    ):
        yield engine
        engine("image", "prune", "--force", "--filter=until=240h")


def _choose(program: str | None, report: Report) -> str:
    if not program:
        if probe("docker", "version"):
            return "docker"
        program = "buildah" if shutil.which("buildah") and not shutil.which("podman") else "podman"
    program = ALIASES.get(program, program)
    if program not in PROGRAMS:
        raise ToolMissing(f"{VARIABLE} must be one of {', '.join(PROGRAMS)}, not {program!r}")
    try:
        if program != "podman":
            run(program, "version")
        elif not shutil.which("podman"):
            ensure_packages("podman", "runc", report=report)
    except ToolError as error:
        raise ToolMissing(f"images need a docker that answers, podman or buildah: {error}") from error
    return program


@contextmanager
def _private_podman(folder: Path) -> Iterator[Engine]:
    options = [f"--root={folder}/storage", f"--runroot={SCRATCH}/run", f"--tmpdir={SCRATCH}/podman"]
    options += ["--cgroup-manager=cgroupfs", "--events-backend=none"]
    if shutil.which("runc"):
        options.append("--runtime=runc")
    with private_namespaces(folder / "namespace.log") as enter:
        yield Engine("podman", *options, enter=enter)


@contextmanager
def private_namespaces(log: Path) -> Iterator[tuple[str, ...]]:
    """Make mount and PID namespaces that end with this process, and yield the prefix that enters them."""
    SCRATCH.mkdir(exist_ok=True)
    mount = "mount -t tmpfs -o mode=755 noctaya"
    script = f"{mount} {SCRATCH} && {mount} /dev/shm && echo ready && exec sleep infinity"
    unshare = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
    init = Child("the private namespace", [*unshare, "sh", "-c", script], log=log)
    try:
        until(lambda: "ready" in init.output() or not init.running, what="the private namespace is ready")
        init.check_running()
        pid = Path(f"/proc/{init.pid}/task/{init.pid}/children").read_text().strip()
        yield ("nsenter", f"--target={pid}", "--mount", "--pid")
    finally:
        init.kill()


def own_limits() -> dict[str, tuple[int, int]]:
    """This process's soft and hard limits: podman's defaults are higher than some machines allow."""
    kinds = {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}
    return {name: resource.getrlimit(kind) for name, kind in kinds.items()}


def limits() -> list[str]:
    """This process's limits as options of a build or a container."""
    return [f"--ulimit={name}={soft}:{hard}" for name, (soft, hard) in own_limits().items()]
