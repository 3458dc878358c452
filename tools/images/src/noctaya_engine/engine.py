"""Docker, podman or buildah.

Root's podman runs in mount and PID namespaces that end with the calling process. So a killed run leaves no
container, and no mount through which a cleanup could delete files of the machine.
"""

import os
import resource
import shutil
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from noctaya_kit import Child, until
from noctaya_parts.cache import locked, user_cache
from noctaya_parts.commands import Report, ToolError, ToolMissing, probe, run
from noctaya_parts.debian import ensure_packages

from .package_index import PackageIndex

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
        build = partial(self, "build", "--network=host")
        if self.program == "docker":
            build("--progress=plain", *arguments, context, env={"DOCKER_BUILDKIT": "1", **(env or {})})
            return
        options = ["--format=docker", *limits(), *arguments, context]
        try:
            build("--isolation=chroot", *options, env=env)  # it needs no cgroups and no session of systemd
        except ToolError as error:
            if "error running subprocess: remounting" not in str(error):
                raise
            # Without root, only a container runtime can mount a secret from a home with nodev or nosuid.
            build(*options, env=env)

    def build_with_index(self, index: PackageIndex, context: Path, *arguments: str | Path) -> None:
        """Build an image whose steps install packages from this index."""
        # A variable leaves no file behind when a build is killed. But podman and buildah mount its value
        # from /dev/shm, and drop that mount's flags nosuid and nodev, which only root may do.
        is_rootless = self.program != "docker" and os.geteuid() != 0
        with index.options(pip_in_file=is_rootless) as options:
            self.build(context, *arguments, *options, env=index.env)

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
    program = program or _best_program()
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


def _best_program() -> str:
    """Choose among this machine's programs. If it has none, podman is the one to install."""
    docker_answers = bool(probe("docker", "version"))
    # The `docker` of the package podman-docker knows this command too, but prints buildah's version.
    if docker_answers and "buildx" in probe("docker", "buildx", "version"):
        return "docker"
    for program in ("podman", "buildah"):
        if shutil.which(program):
            return program
    # Before version 23, Docker has BuildKit without buildx. A later one says what to install.
    return "docker" if docker_answers else "podman"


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
