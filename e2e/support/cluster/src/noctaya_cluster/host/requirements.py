"""What a host cluster needs of this machine, and the programs that it consists of."""

import os
import shutil
import sys
import zlib
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from noctaya_parts import Report, ToolError, ensure
from noctaya_parts.cache import user_cache
from noctaya_parts.debian import ensure_packages

from . import keda
from .image import write_image

CONTROL_PLANE: Final = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "coredns")
ON_NODES: Final = ("kubelet", "kube-proxy", "kube-router", "containerd", "runc", "cni-bridge")
IN_IMAGE: Final = {
    "catatonit": "pause",
    "keda-operator": "keda",
    "keda-adapter": "keda-adapter",
    "keda-webhooks": "keda-admission-webhooks",
}
"""Static programs that pods run, and where KEDA's manifests expect them."""
PAUSE_IMAGE: Final = "noctaya.invalid/noctaya/pause:1"
FREE_BYTES: Final = 4 * 2**30
"""Images twice, logs and volumes."""


def check_rights() -> None:
    if missing := missing_for_host():
        raise ToolError(f"the host provider needs {missing}")


def missing_for_host() -> str:
    if sys.platform != "linux":
        return "Linux"
    return "" if os.geteuid() == 0 else "root (sudo)"


def cache_folder() -> Path:
    return user_cache() / "cluster"


def find_programs(report: Report) -> dict[str, Path]:
    """The cluster's programs, plus KEDA's objects and the image of the system Pods."""
    ensure_packages("iptables", "ipset", report=report)
    programs = ensure("kubectl", *CONTROL_PLANE, *ON_NODES, *IN_IMAGE, report=report)
    folder = cache_folder()
    folder.mkdir(parents=True, exist_ok=True)
    if (free := shutil.disk_usage(folder).free) < FREE_BYTES:
        raise ToolError(f"{folder} needs {FREE_BYTES / 2**30:g} GiB of disk, {free / 2**30:.1f} are free")
    programs["keda.json"] = keda.render(programs["kubectl"], folder)
    programs["image"] = _image(programs, folder)
    return programs


def _image(programs: Mapping[str, Path], folder: Path) -> Path:
    """One image under all names that pods use; written anew when a program or a name has changed."""
    names = [PAUSE_IMAGE, *keda.IMAGES.values()]
    changed = max(programs[name].stat().st_mtime for name in IN_IMAGE)
    image = folder / f"system-{zlib.crc32(' '.join(names).encode()):08x}.tar"
    if not image.exists() or image.stat().st_mtime < changed:
        files = {path: programs[name] for name, path in IN_IMAGE.items()}
        write_image(files, image, names=names, entry=["/pause", "-P"])
    return image
