"""The way to the fake API server."""

from __future__ import annotations

from pathlib import Path

from kubernetes.aio.client.configuration import Configuration


class StaticAccess:
    """A fixed address and an optional bearer token, for tests and tools on loopback."""

    def __init__(self, server: str, *, token: str | None = None, ca_file: Path | None = None) -> None:
        self._token = token
        self.configuration = Configuration(host=server, ssl_ca_cert=str(ca_file) if ca_file else None)

    def authorization(self) -> str | None:
        """The token as a bearer credential."""
        return f"Bearer {self._token}" if self._token else None

    async def renew(self) -> bool:
        """Never: the token is fixed."""
        return False
