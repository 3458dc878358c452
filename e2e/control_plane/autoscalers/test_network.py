"""The network namespace that hides the fleet's open ports from the machine's network."""

import shutil
import socket
import subprocess

import pytest
from noctaya_kit import Unavailable
from noctaya_wake.rented.network import only_loopback


def test_the_fleets_network_has_its_own_loopback_and_is_left_afterwards() -> None:
    if not shutil.which("unshare") or subprocess.run(["unshare", "--net", "true"], check=False).returncode:
        raise Unavailable("a network namespace needs root on Linux, with CAP_SYS_ADMIN")
    with socket.create_server(("127.0.0.1", 0)) as outside:
        with only_loopback():
            with pytest.raises(ConnectionRefusedError):
                socket.create_connection(outside.getsockname()).close()
            with socket.create_server(("127.0.0.1", 0)) as inside:
                socket.create_connection(inside.getsockname()).close()
        socket.create_connection(outside.getsockname()).close()
