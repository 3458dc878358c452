"""kind, and the parts that only its nodes need."""

import os
import re
import zlib
from dataclasses import replace
from pathlib import Path
from typing import Final

from .commands import Report, run
from .debian import bootstrap_command, root_options
from .gomodule import go_program
from .keda import share_libraries
from .program import Program, Source
from .versions import KIND, KIND_MODULE

NODE_PACKAGES: Final = (
    "ca-certificates,conntrack,containerd,containernetworking-plugins,"
    "iproute2,ipset,iptables,jq,mount,procps,runc,systemd,systemd-sysv"
)
NODE_KEY: Final = zlib.crc32(" ".join(root_options(NODE_PACKAGES)).encode())
PROVISIONER_LIBRARIES: Final = (
    "github.com/sirupsen/logrus",
    "github.com/urfave/cli/v3",
    "sigs.k8s.io/sig-storage-lib-external-provisioner/v11",
)


def _install_debian(folder: Path, report: Report) -> None:
    # For other users than root, mmdebstrap keeps its mounts private by itself.
    private = ["unshare", "--mount"] if os.geteuid() == 0 else []
    run(*private, *bootstrap_command(NODE_PACKAGES, folder / "root.tar", report=report), label="mmdebstrap")


def _share_libraries(source: Path, report: Report) -> None:
    share_libraries(source, ".", own=PROVISIONER_LIBRARIES, report=report)


PROGRAMS: Final = (
    replace(
        go_program("kind", KIND_MODULE, KIND, ".", None),
        version_pattern=re.escape(f"version {KIND}"),
        use_path=True,
    ),
    go_program(
        "local-path-provisioner",
        "github.com/rancher/local-path-provisioner",
        "0.0.37",
        ".",
        None,
        _share_libraries,
    ),
    Program(
        "node-debian",
        Source(f"node-debian-{NODE_KEY:08x}", _install_debian),
        "root.tar",
        use_path=False,
    ),
)
