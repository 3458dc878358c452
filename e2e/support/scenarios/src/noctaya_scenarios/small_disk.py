"""A small volume that a test can fill. It is a tmpfs on one node, so no real disk fills up."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from noctaya_kit import path_of

from noctaya_scenarios.manifests import STUB_IMAGE, render
from noctaya_scenarios.scene import Scene

MOUNT: Final = """
import ctypes, os, sys, time
if ctypes.CDLL(None, use_errno=True).mount(b"tmpfs", b"/disk", b"tmpfs", 0, b"size={}m,mode=0777"):
    sys.exit(os.strerror(ctypes.get_errno()))
time.sleep(3600)
"""
MOUNTED: Final = "import os, sys; sys.exit(not os.path.ismount('/disk'))"
FILL: Final = """
import errno, shutil
try:
    shutil.copyfileobj(open("/dev/zero", "rb"), open("/disk/filler", "wb", buffering=0))
except OSError as error:
    assert error.errno == errno.ENOSPC
"""


@contextmanager
def small_disk(scene: Scene, *, mebibytes: int) -> Iterator[str]:
    """Yields a storage class that has only this volume."""
    name = f"{scene.namespace}-disk"
    folder = f"/run/{name}"
    (pod,) = render("disk_pod", image=STUB_IMAGE, mount=MOUNT.format(mebibytes), probe=MOUNTED, folder=folder)
    node = scene.run_pod("disk", pod)["spec"]["nodeName"]
    objects = scene.api.apply_all(render("disk_volume", name=name, folder=folder, node=node))
    try:
        yield name
    finally:
        for obj in objects:
            scene.api.delete(path_of(obj))
        scene.python("disk", "import ctypes; ctypes.CDLL(None).umount2(b'/disk', 2)")


@contextmanager
def disk_full(scene: Scene) -> Iterator[None]:
    scene.python("disk", FILL)
    yield
    scene.python("disk", "import os; os.unlink('/disk/filler')")
