"""One Docker, one user and one set of images serve all tests."""

import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
from noctaya_cluster.docker import Docker, own_docker
from noctaya_cluster.docker.engine import GROUP
from noctaya_kit import Unavailable
from noctaya_parts.commands import probe, run

from . import stand_ins
from .user import User

WAY_TO_PACKAGES: Final = ("PIP_", "UV_INDEX", "UV_DEFAULT_INDEX", "HF_HUB_", "SSL_CERT_", "REQUESTS_CA_")
"""Beginnings of the variables that the user without root gets from us."""
FOR_OTHER_TESTS: Final = ("NOCTAYA_E2E_", "NOCTAYA_ENGINE", "NOCTAYA_TEST_", "VIRTUAL_ENV")


@pytest.fixture(scope="session")
def docker() -> Iterator[Docker | None]:
    """The tests' own engine, or None if this machine has a Docker that gets images."""
    # Only a missing image is pulled, so that a tag of the user's stays what it is.
    base = stand_ins.PYTHON
    if probe("docker", "image", "inspect", base) or probe("docker", "pull", base, timeout=600):
        yield None
        return
    if os.geteuid() != 0:
        raise Unavailable("needs a Docker that can pull images, or root on Debian to make one from packages")
    with own_docker() as engine, pytest.MonkeyPatch.context() as patch:
        patch.delenv("DOCKER_CONTEXT", raising=False)  # it would lead to the machine's Docker
        for name, value in engine.env.items():
            patch.setenv(name, value)
        stand_ins.add_python(engine)
        yield engine


@pytest.fixture(scope="session")
def user(docker: Docker | None, tmp_path_factory: pytest.TempPathFactory) -> User:
    # A run that was started in the background ignores Ctrl-C, and what it starts would too.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    user = user_without_root(docker) if docker else this_user(tmp_path_factory.mktemp("home"))
    user.run(f"python3 -m venv {user.home}/venv")
    return user


def this_user(home: Path) -> User:
    """Return the user who runs the tests, outside the tests' virtual environment."""
    env = {name: value for name, value in os.environ.items() if not name.startswith(FOR_OTHER_TESTS)}
    folders = [folder for folder in os.get_exec_path() if not Path(folder).is_relative_to(sys.prefix)]
    return User(home, env | {"PATH": os.pathsep.join(folders)})


def user_without_root(docker: Docker) -> User:
    """Return a user who may use the engine. The user's files and processes end with the engine."""
    home = docker.folder / "home"
    env = {name: value for name, value in os.environ.items() if name.startswith(WAY_TO_PACKAGES)}
    env |= {name: value for name, value in os.environ.items() if name.upper().endswith("_PROXY")}
    env |= {
        "HOME": str(home),
        "USER": "newcomer",
        "LANG": "C.UTF-8",
        "PATH": f"{docker.folder}/bin:/usr/bin:/bin:/usr/local/bin",
        "DOCKER_HOST": docker.host,
    }
    become = ["setpriv", f"--reuid={GROUP}", f"--regid={GROUP}", "--clear-groups", "--no-new-privs"]
    # nsenter has to outlive Ctrl-C, to report how the command ends.
    prefix = ["env", "--ignore-signal=INT", *docker.enter, *become, "env", "--default-signal=INT"]
    user = User(home, env, prefix)
    (home / ".docker").mkdir()
    (home / ".docker/cli-plugins").symlink_to(docker.folder / "client/cli-plugins")
    run("chown", "--recursive", "--no-dereference", f"{GROUP}:{GROUP}", home)
    return user


@pytest.fixture(scope="session")
def hub(docker: Docker | None) -> Iterator[str | None]:
    """The URL of the stand-in for Hugging Face, if there is one. The servers' images are then ours too."""
    if docker is None:
        yield None
        return
    stand_ins.add_servers(docker)
    with stand_ins.model_hub(docker) as url:
        yield url
