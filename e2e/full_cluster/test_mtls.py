"""The certificates of KEDA and the scaler, and their authority, rotate under load."""

from __future__ import annotations

import hashlib
import socket
import ssl
from pathlib import Path

import grpc
import pytest
from noctaya_scenarios.mtls import CLIENT, SERVER, Authority, files, give, hosts, is_active, prepare
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.traffic import Traffic

TAKEN_UP_SECONDS = 180
"""The kubelet brings a changed Secret within about a minute and a half; processes look every few seconds."""


def fingerprint(pem: str) -> str:
    return hashlib.sha256(ssl.PEM_cert_to_DER_cert(pem)).hexdigest()


def served(scene: Scene) -> str:
    """Fingerprint of the certificate that the scaler shows."""
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with (
        socket.create_connection(scene.scaler_address(), timeout=30) as plain,
        context.wrap_socket(plain) as secured,
    ):
        return hashlib.sha256(secured.getpeercert(binary_form=True) or b"").hexdigest()


@pytest.mark.long
@pytest.mark.fault
@pytest.mark.release
def test_e15_s2_only_who_has_a_certificate_talks_to_the_scaler_while_all_certificates_rotate(
    scene: Scene, tmp_path: Path
) -> None:
    old, new = Authority("old"), Authority("new")
    client = scene.deploy(scaling={"externalScaler": prepare(scene, old)})
    assert client.ask().status == 200
    both = f"{old.pem}{new.pem}"
    with Traffic(client, clients=1) as traffic:
        step = old.server(*hosts(scene))
        give(scene, CLIENT, new.client(), trusted=both)
        give(scene, SERVER, step, trusted=both)
        scene.until(
            lambda: served(scene) == fingerprint(step[0]), within=TAKEN_UP_SECONDS, what="the first rotation"
        )
        last = new.server(*hosts(scene))
        give(scene, SERVER, last, trusted=new.pem)
        scene.until(
            lambda: served(scene) == fingerprint(last[0]), within=TAKEN_UP_SECONDS, what="the last rotation"
        )
        traffic.stop_and_check(at_least=50)
    former = files(tmp_path / "former", old.client(), trusted=both)
    with pytest.raises(grpc.aio.AioRpcError):
        is_active(scene, former)
    current = files(tmp_path / "current", new.client(), trusted=new.pem)
    assert is_active(scene, current) in {True, False}
    # KEDA has to log in again where its stream goes, with what it was given meanwhile.
    scaler = scene.scaler()
    scene.delete_pod(scaler)
    scene.await_another("scaler", scaler)
    scene.await_zero()
    seen = client.stream(tokens=5).result(WAKE_SECONDS)
    assert seen.whole, seen
