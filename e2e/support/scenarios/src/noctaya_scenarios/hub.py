"""The stand-in for model hub, registry and S3. It runs in a scenario's namespace and is deleted with it."""

import base64
import json
from collections.abc import Mapping
from typing import Any, Final

import httpx
from noctaya_kit import Object

from noctaya_scenarios.manifests import server
from noctaya_scenarios.scene import Scene

IMAGE: Final = "noctaya.invalid/noctaya/model-hub:0.13.0"
HTTP_PORT, CDN_PORT, S3_PORT = 8080, 8081, 8082
_TLS: Final = httpx.create_ssl_context()
"""Without it, httpx would load the certificates again for each call."""


class Hub:
    def __init__(self, scene: Scene) -> None:
        self.host = f"hub.{scene.namespace}.svc:{HTTP_PORT}"
        self.endpoint = f"http://{self.host}"
        self.s3_endpoint = f"http://hub.{scene.namespace}.svc:{S3_PORT}"
        scene.api.apply_all(server("hub", scene.namespace, HTTP_PORT, CDN_PORT, S3_PORT, image=IMAGE))
        client = scene.await_reach("hub", port=HTTP_PORT, path="/_hub/healthz")
        self.address = f"http://{client.host}:{client.port}"
        """Reaches the hub from this machine and from Pods."""
        self._control = f"{self.address}/_hub"

    def repository(self, name: str, files: Mapping[str, object], **access: Any) -> str:
        return str(self._call("PUT", f"repositories/{name}", files=files, **access)["sha"])

    def artifact(self, name: str, files: Mapping[str, str], **options: Any) -> str:
        return str(self._call("PUT", f"artifacts/{name}", files=files, **options)["digest"])

    def bucket(self, name: str, objects: Mapping[str, str], *, keys: Mapping[str, str]) -> None:
        self._call("PUT", f"buckets/{name}", objects=objects, keys=keys)

    def fault(self, *, effect: Object, **on: Any) -> None:
        self._call("POST", "faults", on=on, effect=effect)

    def go_down(self) -> None:
        """Answer 503 on Hugging Face's routes, until `heal`."""
        for route in ("info", "tree", "resolve", "cache", "cdn"):
            self.fault(route=route, effect={"status": 503})

    def heal(self) -> None:
        self._call("DELETE", "faults")

    def requests(self, route: str) -> list[Object]:
        return [request for request in self._call("GET", "requests") if request["route"] == route]

    def _call(self, method: str, path: str, **body: Any) -> Any:
        url = f"{self._control}/{path}"
        response = httpx.request(method, url, json=body or None, trust_env=False, timeout=120, verify=_TLS)
        assert response.is_success, response.text
        return response.json()


def pull_secret(registry: str, *, user: str, password: str) -> str:
    encoded = base64.b64encode(f"{user}:{password}".encode()).decode()
    return json.dumps({"auths": {registry: {"auth": encoded}}})
