"""A network that has only loopback, for programs that listen on all addresses and have no flag against it."""

import ctypes
import fcntl
import os
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

CLONE_NEWNET: Final = 0x40000000
SIOCSIFFLAGS: Final = 0x8914
IFF_UP: Final = 1


@contextmanager
def only_loopback() -> Iterator[None]:
    """Move this thread into a new network namespace, with the threads and processes that it starts.

    That needs root on Linux. Anyone else stays in the machine's network.
    """
    if sys.platform == "linux":
        libc = ctypes.CDLL(None, use_errno=True)
        with Path("/proc/thread-self/ns/net").open("rb") as former:
            if libc.unshare(CLONE_NEWNET) == 0:
                try:
                    _bring_up_loopback()
                    yield
                finally:
                    if libc.setns(former.fileno(), CLONE_NEWNET):
                        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
                return
    print("warning: without a network namespace, metrics ports listen on all addresses", file=sys.stderr)
    yield


def _bring_up_loopback() -> None:
    with socket.socket() as control:
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
