"""Every image, built; an engine that has them; what the files of the image under trial are."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from docker.types import Ulimit
from noctaya_engine import Built, images
from noctaya_engine.catalogue import IMAGES
from noctaya_engine.engine import Engine, opened, own_limits
from noctaya_kit import Child, until
from noctaya_small_models.random_models import write_shallow_model
from testcontainers.core.config import testcontainers_config
from testcontainers.core.container import DockerContainer

from .contents import Contents, identity_of, read
from .trials import FILES, MODEL, TRIALS, Settings, Start, Trial

BUILD_SECONDS = 1800
"""Whichever test comes first waits for the images of a tree that has changed."""

# Ryuk would have to be pulled. The tests remove their containers themselves.
testcontainers_config.ryuk_disabled = True


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        item.add_marker(pytest.mark.timeout(BUILD_SECONDS))


@pytest.fixture(scope="session")
def built() -> dict[str, Built]:
    """Every image as files."""
    return images.ensure()


@pytest.fixture(scope="session")
def bare_engine(built: dict[str, Built]) -> Iterator[Engine]:
    """What builds and runs images here."""
    with opened(report=print) as engine:
        yield engine


@pytest.fixture(scope="session")
def engine(bare_engine: Engine, built: dict[str, Built]) -> Engine:
    """An engine that has every image as it is in the files."""
    for name, image in built.items():
        if bare_engine.identity(IMAGES[name].full_reference) != identity_of(image.tar):
            bare_engine("load", f"--input={image.tar}")
    return bare_engine


@pytest.fixture(scope="session")
def docker_host(engine: Engine) -> Iterator[str]:
    """The address of the engine's Docker API, for testcontainers. Podman serves it only on demand."""
    if engine.program == "docker":
        yield engine("context", "inspect", "--format={{.Endpoints.docker.Host}}")
        return
    # pytest's own folders can be too long for the path of a socket.
    with TemporaryDirectory(prefix="podman-") as folder:
        socket = Path(folder, "api.sock")
        command = [*engine.command, "system", "service", "--time=0", f"unix://{socket}"]
        service = Child("podman's API", command, log=Path(folder, "log"))
        try:
            until(lambda: socket.exists() or not service.running, what="podman's API listens")
            service.check_running()
            yield f"unix://{socket}"
        finally:
            service.kill()  # for root this ends only nsenter, and podman ends with its namespace


@pytest.fixture(scope="module", params=TRIALS, ids=lambda trial: trial.image)
def trial(request: pytest.FixtureRequest) -> Trial:
    """Each image under trial."""
    chosen: Trial = request.param
    return chosen


@pytest.fixture(scope="module")
def contents(trial: Trial, built: dict[str, Built]) -> Iterator[Contents]:
    """What the image under trial consists of."""
    with read(built[trial.image].tar) as contents:
        yield contents


@pytest.fixture
def start(docker_host: str, tmp_path: Path) -> Iterator[Start]:
    """Start containers with what a restricted Pod gets and no network, and remove them after the test."""
    with ExitStack() as cleanup:

        def run(image: str, settings: Settings, **options: object) -> DockerContainer:
            write_files(settings, tmp_path)
            container = DockerContainer(
                IMAGES[image].full_reference,
                docker_client_kw={"environment": os.environ | {"DOCKER_HOST": docker_host}},
                env=dict(settings.env),
                volumes=[(str(tmp_path), FILES, "ro")],
            )
            container.with_command(list(settings.arguments))
            container.with_tmpfs_mount("/tmp", "mode=1777")
            container.with_kwargs(
                network=None,  # else testcontainers joins the network of a container that runs the tests
                network_mode="none",
                use_config_proxy=False,
                read_only=True,
                cap_drop=["ALL"],
                security_opt=["no-new-privileges"],
                ulimits=[
                    Ulimit(name=name, soft=soft, hard=hard) for name, (soft, hard) in own_limits().items()
                ],
                **options,
            )
            cleanup.callback(container.stop)
            # This raises if the image is missing, which testcontainers would pull.
            container.get_docker_client().client.images.get(container.image)
            return container.start()

        yield run


def write_files(settings: Settings, folder: Path) -> None:
    for name, content in settings.files.items():
        (folder / name).write_text(content)
    if f"{FILES}/{MODEL}" in settings.arguments:
        write_shallow_model(folder / MODEL)
    for path in (folder, *folder.iterdir()):
        path.chmod(0o755)
