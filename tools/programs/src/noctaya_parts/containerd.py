"""A real containerd as a process, to import images into."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from noctaya_kit import Child, Unavailable, until

from .catalogue import ensure

CONFIGURATION = """\
version = 2
root = "{folder}/root"
state = "{folder}/state"
grpc.address = "{folder}/socket"
[plugins."io.containerd.internal.v1.opt"]
path = "{folder}/opt"
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "native"
[plugins."io.containerd.grpc.v1.cri".cni]
conf_dir = "{folder}/cni"
"""


@contextmanager
def running_containerd(part: str = "containerd") -> Iterator[Path]:
    """Yield the folder of a real containerd, with its `socket` and its `ctr`."""
    if os.geteuid() != 0 or not shutil.which("apt-get"):
        raise Unavailable("containerd needs root and apt-get")
    program = ensure(part)[part]
    with tempfile.TemporaryDirectory() as name:  # a socket's path must be short
        folder = Path(name)
        (folder / "ctr").symlink_to(program.with_name("ctr"))
        (folder / "config.toml").write_text(CONFIGURATION.format(folder=folder))
        child = Child("containerd", [str(program), f"--config={folder}/config.toml"], log=folder / "log")
        try:
            until(lambda: "Start streaming server" in child.output(), seen=child.output)
            yield folder
        finally:
            child.kill()
