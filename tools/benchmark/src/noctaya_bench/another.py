"""A running peer system, given by `--url`, and the measurement of its cold starts on the cluster."""

from __future__ import annotations

import re
import time
from dataclasses import dataclass
from typing import Final

import httpx
from noctaya_kit import ApiClient, until

MESSAGES: Final = [{"role": "user", "content": "Hello"}]
QUESTION: Final = {"model": "chat", "stream": True, "max_tokens": 1, "messages": MESSAGES}


@dataclass(frozen=True)
class Another:
    url: str
    deployment: str = ""
    host: str = ""

    def __post_init__(self) -> None:
        if self.deployment and not re.fullmatch("[^/]+/[^/]+", self.deployment):
            raise ValueError(f"--deployment {self.deployment}: expected NAMESPACE/NAME")
        if not self.url.startswith(("http://", "https://")):
            raise ValueError(f"--url {self.url}: expected http://... or https://...")

    def cold_start(self, api: ApiClient) -> float:
        """Seconds from a request at zero replicas to the first byte of its answer."""
        until(lambda: not self.replicas(api), within=1800, what=f"no replica of {self.deployment}")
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
        namespace, _, name = self.deployment.partition("/")
        found = api.get(f"/apis/apps/v1/namespaces/{namespace}/deployments/{name}")
        return int(found["spec"].get("replicas") or found.get("status", {}).get("replicas") or 0)
