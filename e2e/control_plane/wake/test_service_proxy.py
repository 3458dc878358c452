"""The relay between KEDA and the scalers."""

import fcntl
import resource
import socket

import pytest
from noctaya_wake.service_proxy import relay

FD_SETSIZE = 1024
pytestmark = pytest.mark.xdist_group("standby")


@pytest.mark.skipif(resource.getrlimit(resource.RLIMIT_NOFILE)[0] <= FD_SETSIZE, reason="needs more files")
def test_the_relay_works_in_a_process_with_many_open_files() -> None:
    (keda, low), (behind, scaler) = socket.socketpair(), socket.socketpair()
    with keda, low, behind, scaler, socket.socket(fileno=fcntl.fcntl(low, fcntl.F_DUPFD, FD_SETSIZE)) as high:
        keda.sendall(b"ping")
        keda.shutdown(socket.SHUT_WR)
        relay(high, behind)
        assert scaler.recv(100) == b"ping"
