"""Real Podman 4 builds for a user without root."""

import json
import os
import secrets
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from noctaya_cluster.containerd import Containerd
from noctaya_cluster.distributions import this_machine
from noctaya_engine.catalogue import GIT, IMAGES, ROOT
from noctaya_kit import Unavailable
from noctaya_pages.commands import examples_in, fences
from noctaya_parts import ensure
from noctaya_parts.commands import run
from noctaya_parts.containerd import running_containerd
from noctaya_parts.registry import running_registry
from noctaya_release.destination import OURS, Destination

from .rootless import ID, PYTHON_IMAGE, RUNTIME_FOLDER, RootlessUser, rootless_user

DOCKERFILE = f"""\
FROM {PYTHON_IMAGE} AS build
RUN --mount=type=secret,id=pip,target=/etc/pip.conf \\
    --mount=type=secret,id=netrc,target=/root/.netrc \\
    --mount=type=cache,target=/root/.cache/pip \\
    grep -l password- /etc/pip.conf /root/.netrc > /found
FROM scratch
COPY --from=build /found /opt/noctaya/bill.cdx.json
"""
BUILD = """\
from pathlib import Path
from noctaya_engine import catalogue, images
catalogue.ROOT = images.ROOT = Path.home() / "trial"
catalogue.IMAGES["trial"] = catalogue.Image("trial", "noctaya.invalid/noctaya/trial:1", ".")
print(images.ensure("trial")["trial"].sbom.read_text())
"""
KUBECTL = """\
#!/bin/sh
case "$*" in
  *current-context) echo default ;;
  *"config view"*) echo https://cluster.invalid ;;
  *jsonpath*) ;;
  *"get nodes"*) cat ~/nodes.json ;;
esac
"""


@pytest.fixture
def podman() -> Path:
    if os.geteuid() != 0:
        raise Unavailable("needs root, to make a user and a base image")
    return ensure("podman")["podman"]


@pytest.mark.parametrize(
    ("home_flags", "isolation"),
    [
        ("defaults", "BUILDAH_ISOLATION=chroot"),  # so that no container runtime can come to the rescue
        pytest.param("nosuid,nodev", "", marks=pytest.mark.release),
    ],
)
def test_a_build_gets_its_secrets_and_leaves_them_in_no_file(
    podman: Path, home_flags: str, isolation: str
) -> None:
    password = f"password-{secrets.token_hex(16)}"
    with rootless_user(podman, home_flags=home_flags) as user:
        user.write("trial/Dockerfile", DOCKERFILE)
        user.write(".netrc", f"machine index.invalid login reader password {password}\n")
        index = f"https://reader:{password}@index.invalid"
        variables = f"PIP_INDEX_URL={index} {isolation}"
        printed = user.run(f"{variables} {sys.executable}", BUILD)
        assert printed.split()[-2:] == ["/etc/pip.conf", "/root/.netrc"]

        # The home has the layers, the saved image and the temporary files.
        holders = run(*user.enter, "grep", "-rlF", password, user.home, RUNTIME_FOLDER, "/dev/shm")
        assert holders.split() == [f"{user.home}/.netrc"]


@contextmanager
def user_with_checkout(podman: Path) -> Iterator[RootlessUser]:
    """A user with a copy of this checkout in `noctaya`, and with empty caches."""
    with rootless_user(podman) as user:
        files = run(*GIT, "ls-files", "--cached", "--others", "--exclude-standard")
        user.run(f"mkdir noctaya && tar -cC {ROOT} --files-from=- | tar -xC noctaya", files)
        yield user


@contextmanager
def k3s_for(user: RootlessUser) -> Iterator[Containerd]:
    """A real containerd, to which scripts lead the user in place of kubectl, sudo and k3s."""
    with running_containerd() as folder:
        socket = folder / "socket"
        arguments = ["--container-runtime-endpoint", f"unix://{socket}", "--snapshotter", "native"]
        versions = {"kubeletVersion": "v1.34.1+k3s1", "containerRuntimeVersion": "containerd://2.1.4"}
        node = {
            "metadata": {"annotations": {"k3s.io/node-args": json.dumps(arguments)}},
            "status": {"nodeInfo": this_machine() | versions},
        }
        user.write("nodes.json", json.dumps({"items": [node]}))
        user.write("bin/kubectl", KUBECTL)
        user.write("bin/sudo", '#!/bin/sh\nexec "$@"\n')
        user.write("bin/k3s", '#!/bin/sh\nshift\nexec ctr "$@"\n')
        run("install", folder / "ctr", user.home / "bin")
        run("chown", str(ID), folder, socket)
        yield Containerd([f"{folder}/ctr", f"--address={socket}", "--namespace=k8s.io"])


@pytest.mark.release
@pytest.mark.timeout(3600)
def test_the_command_of_the_gpu_page_loads_the_images_and_all_others_build_too(
    podman: Path, tmp_path: Path
) -> None:
    examples = [example for block in fences("docs/guides/gpu-machine.md") for example in examples_in(block)]
    (command,) = (example.command for example in examples if example.command.startswith("./dev images"))
    # Not fixtures, because deleting the layers can take longer than a teardown may.
    with user_with_checkout(podman) as user, k3s_for(user) as k3s:
        user.run(f"cd noctaya && {command}")
        assert set(k3s.pinned()) == {IMAGES[name].reference for name in OURS}

        with running_registry(tmp_path) as registry:
            printed = user.run(f"cd noctaya && ./dev images push {registry}/team")
        for name in OURS:
            assert Destination.parse(f"{registry}/team").image(name) in printed

        user.run("noctaya/.venv/bin/python -m noctaya_engine build")
        for image in IMAGES.values():
            user.run(f"podman image exists {image.reference}")
        for name in OURS:
            usage = user.run(f"podman run --rm --pull=never --network=none {IMAGES[name].reference} --help")
            assert "noctaya" in usage
