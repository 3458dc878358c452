"""Mutual TLS between KEDA and the scaler of the service `chat`: its Secrets, and calls as KEDA makes them."""

import asyncio
from pathlib import Path
from typing import Final

import trustme
from noctaya_kit import Object, load_objects
from noctaya_service.externalscaler.client import ClientTls, ExternalScalerClient

from noctaya_scenarios.release import REPOSITORY
from noctaya_scenarios.scene import Scene

SERVER: Final = "noctaya-external-scaler-server"
CLIENT: Final = "noctaya-external-scaler-client"
AUTHENTICATION: Final = REPOSITORY / "examples/security/mtls/authentication.yaml"
METADATA: Final = {"metricName": "pending", "targetValue": "10"}


class Authority:
    """A certificate authority; certificates with their keys, PEM, made anew as often as wanted."""

    def __init__(self, name: str) -> None:
        self._ca = trustme.CA(organization_name=name, key_type=trustme.KeyType.ECDSA)
        self.pem = self._ca.cert_pem.bytes().decode()

    def server(self, *hosts: str) -> tuple[str, str]:
        """Of a server with these names."""
        issued = self._ca.issue_cert(*hosts, key_type=trustme.KeyType.ECDSA)
        return issued.cert_chain_pems[0].bytes().decode(), issued.private_key_pem.bytes().decode()

    def client(self) -> tuple[str, str]:
        """Of a client."""
        return self.server("client.example.org")


def prepare(scene: Scene, authority: Authority) -> Object:
    """Give KEDA and the scaler certificates of this authority. Returns `spec.scaling.externalScaler`."""
    (authentication,) = load_objects(AUTHENTICATION)
    scene.api.apply(
        {**authentication, "metadata": {**authentication["metadata"], "namespace": scene.namespace}}
    )
    give(scene, SERVER, authority.server(*hosts(scene)), trusted=authority.pem)
    give(scene, CLIENT, authority.client(), trusted=authority.pem)
    reference = {"name": authentication["metadata"]["name"]}
    return {"tls": {"serverSecretName": SERVER, "authenticationRef": reference}}


def give(scene: Scene, secret: str, issued: tuple[str, str], *, trusted: str) -> None:
    """Put a certificate, its key and who is trusted into a Secret."""
    scene.secret(secret, **{"tls.crt": issued[0], "tls.key": issued[1], "ca.crt": trusted})


def hosts(scene: Scene) -> tuple[str, str]:
    host = f"chat-scaler.{scene.namespace}.svc"
    return host, f"{host}.cluster.local"


def is_active(scene: Scene, tls: ClientTls | None) -> bool:
    """What the scaler answers. Raises grpc.aio.AioRpcError."""

    async def ask() -> bool:
        host, port = scene.scaler_address()
        name = (("grpc.ssl_target_name_override", hosts(scene)[0]),)
        target = f"{host}:{port}"
        async with ExternalScalerClient(
            target, metadata=METADATA, tls=tls, options=name, timeout=60
        ) as client:
            return await client.is_active()

    return asyncio.run(ask())


def files(folder: Path, issued: tuple[str, str], *, trusted: str) -> ClientTls:
    folder.mkdir()
    tls = ClientTls(ca=folder / "ca.crt", cert=folder / "tls.crt", key=folder / "tls.key")
    tls.ca.write_text(trusted)
    tls.cert.write_text(issued[0])
    tls.key.write_text(issued[1])
    return tls
