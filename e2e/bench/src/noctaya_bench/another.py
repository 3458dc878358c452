"""Cold starts of another system that somebody has installed on the cluster, beside ours."""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Final

import httpx
from noctaya_kit import ApiClient, until

IDLE_SECONDS: Final = 1800.0
"""Longest time that it may take to go back to zero."""
QUESTION: Final = {
    "model": "chat",
    "stream": True,
    "max_tokens": 1,
    "messages": [{"role": "user", "content": "Hello"}],
}


@dataclass(frozen=True, kw_only=True)
class Another:
    url: str
    deployment: str
    host: str = ""

    def __post_init__(self) -> None:
        namespace, _, name = self.deployment.partition("/")
        if not (namespace and name) or "/" in name:
            raise ValueError(f"--deployment {self.deployment}: expected NAMESPACE/NAME")
        if not self.url.startswith(("http://", "https://")):
            raise ValueError(f"--url {self.url}: expected http://... or https://...")

    def cold_start(self, api: ApiClient) -> float:
        """Seconds from a request at zero replicas to the first byte of its answer."""
        until(lambda: not self.replicas(api), within=IDLE_SECONDS, what=f"no replica of {self.deployment}")
        headers = {"Host": self.host} if self.host else {}
        with httpx.Client(trust_env=False, timeout=300.0, headers=headers) as client:
            begin = time.monotonic()
            with client.stream("POST", self.url, json=QUESTION) as answer:
                took = time.monotonic() - begin
                text = answer.read().decode(errors="replace")
        if answer.is_error:
            raise RuntimeError(f"{self.url} answered {answer.status_code}: {text[:200]}")
        return took

    def replicas(self, api: ApiClient) -> int:
        """How many it has or wants."""
        namespace, _, name = self.deployment.partition("/")
        found = api.get(f"/apis/apps/v1/namespaces/{namespace}/deployments/{name}")
        return int(found["spec"].get("replicas") or found.get("status", {}).get("replicas") or 0)
