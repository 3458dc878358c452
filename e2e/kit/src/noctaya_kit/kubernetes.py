"""A small client of the API server in plain dictionaries, for tests and tools.

It shares nothing with the operator's client: what a test sees must not depend on the code it judges.
"""

from __future__ import annotations

import json
import ssl
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

import httpx
import yaml

from .waiting import WAIT_SECONDS, until

Object = dict[str, Any]

APPLY: Final = "application/apply-patch+yaml"
MERGE: Final = "application/merge-patch+json"
TABLE: Final = "application/json;as=Table;g=meta.k8s.io;v=v1"
CLUSTER_SCOPED: Final = frozenset(
    {
        "namespaces",
        "nodes",
        "persistentvolumes",
        "customresourcedefinitions",
        "clusterroles",
        "clusterrolebindings",
        "storageclasses",
        "priorityclasses",
        "runtimeclasses",
        "inferenceruntimes",
        "clustertriggerauthentications",
        "apiservices",
        "validatingwebhookconfigurations",
    }
)


class Refused(Exception):
    def __init__(self, answer: httpx.Response) -> None:
        self.body: Object = answer.json() if _is_json(answer) else {"message": answer.text}
        self.status = answer.status_code
        self.reason = str(self.body.get("reason", ""))
        self.message = str(self.body.get("message", ""))
        causes = (self.body.get("details") or {}).get("causes") or []
        self.fields = [str(cause.get("field", "")) for cause in causes]
        super().__init__(f"{self.status} {self.reason}: {self.message}")


class ApiClient:
    """One user's connection to an API server, or to a plain HTTP proxy that logs in for us."""

    def __init__(self, server: str, *, token: str = "", ca_file: Path | None = None) -> None:
        headers = {"User-Agent": "noctaya-tests"}
        if token:
            headers["Authorization"] = f"Bearer {token}"
        self.server = server
        self._http = httpx.Client(
            base_url=server,
            headers=headers,
            verify=ssl.create_default_context(cafile=str(ca_file)) if ca_file else False,
            timeout=60.0,
            trust_env=False,
        )

    @classmethod
    def of_kubeconfig(cls, file: Path) -> ApiClient:
        config = yaml.safe_load(file.read_text())
        cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
        ca_file = Path(cluster["certificate-authority"])
        return cls(cluster["server"], token=user["token"], ca_file=ca_file)

    def close(self) -> None:
        self._http.close()

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        content_type: str = "application/json",
        accept: str = "application/json",
        **query: str,
    ) -> Any:
        """One request; JSON or, where the answer is none, text. Raises Refused, httpx.TransportError."""
        headers = {"Accept": accept}
        content = None
        if body is not None:
            headers["Content-Type"] = content_type
            content = body if isinstance(body, bytes) else json.dumps(body).encode()
        answer = self._http.request(method, path, content=content, headers=headers, params=query)
        if not answer.is_success:
            raise Refused(answer)
        return answer.json() if _is_json(answer) else answer.text

    def get(self, path: str, **query: str) -> Any:
        return self.request("GET", path, **query)

    def find(self, path: str) -> Object | None:
        try:
            return cast(Object, self.get(path))
        except Refused as error:
            if error.status == 404:
                return None
            raise

    def items(self, path: str, **query: str) -> list[Object]:
        return list(self.get(path, **query)["items"])

    def create(self, obj: Mapping[str, Any], **query: str) -> Object:
        return cast(Object, self.request("POST", path_of(obj, named=False), obj, **query))

    def replace(self, obj: Mapping[str, Any], *, subresource: str = "", **query: str) -> Object:
        return cast(Object, self.request("PUT", f"{path_of(obj)}/{subresource}".rstrip("/"), obj, **query))

    def apply(
        self, obj: Mapping[str, Any], *, manager: str = "tests", subresource: str = "", **query: str
    ) -> Object:
        query = {"fieldManager": manager, "force": "true", **query}
        path = f"{path_of(obj)}/{subresource}".rstrip("/")
        return cast(Object, self.request("PATCH", path, obj, content_type=APPLY, **query))

    def merge(self, path: str, body: Object, *, manager: str = "tests", **query: str) -> Object:
        query = {"fieldManager": manager, **query}
        return cast(Object, self.request("PATCH", path, body, content_type=MERGE, **query))

    def delete(self, path: str, *, propagation: str = "Background") -> None:
        """DELETE; an object that is not there is deleted already."""
        try:
            self.request("DELETE", path, {"propagationPolicy": propagation})
        except Refused as error:
            if error.status != 404:
                raise

    def apply_all(self, objects: Iterable[Mapping[str, Any]], **query: str) -> list[Object]:
        return [self.apply(obj, **query) for obj in objects]

    def install(self, objects: Iterable[Mapping[str, Any]]) -> None:
        """Apply in the order given and return when the kinds of CRDs among them are served."""
        applied = self.apply_all(objects)
        self.wait_for_crds(
            obj["metadata"]["name"] for obj in applied if obj["kind"] == "CustomResourceDefinition"
        )

    def wait_for_crds(self, names: Iterable[str], *, within: float = WAIT_SECONDS) -> None:
        """Return when the API serves the kinds of these CRDs."""
        for name in names:
            path = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}"
            until(partial(self._served, path), within=within, what=f"CRD {name}")

    def _served(self, path: str) -> bool:
        crd = self.find(path) or {}
        if conditions_of(crd).get("Established") != "True":
            return False
        group, plural = crd["spec"]["group"], crd["spec"]["names"]["plural"]
        served = (f"/apis/{group}/{version['name']}/{plural}" for version in crd["spec"]["versions"])
        try:
            return all(self.find(collection) is not None for collection in served)
        except Refused as error:
            if error.status == 429:  # the storage of a new kind is being made
                return False
            raise

    @contextmanager
    def watch(self, path: str, *, seconds: int = 600, **query: str) -> Iterator[Iterator[Object]]:
        params = {"watch": "true", "timeoutSeconds": str(seconds), **query}
        with self._http.stream("GET", path, params=params, timeout=seconds + 30) as answer:
            if not answer.is_success:
                answer.read()
                raise Refused(answer)
            yield _events(answer)


def _events(answer: httpx.Response) -> Iterator[Object]:
    """One event per line. httpx's `iter_lines` would also split at a U+0085 inside a string."""
    rest = b""
    for chunk in answer.iter_bytes():
        *lines, rest = (rest + chunk).split(b"\n")
        yield from map(json.loads, filter(None, lines))


def path_of(obj: Mapping[str, Any], *, named: bool = True) -> str:
    """URL path of an object or, not `named`, of its collection."""
    version, metadata = str(obj["apiVersion"]), obj["metadata"]
    plural = plural_of(str(obj["kind"]))
    parts = ["api" if "/" not in version else "apis", version]
    if plural not in CLUSTER_SCOPED:
        parts += ["namespaces", metadata.get("namespace") or "default"]
    parts.append(plural)
    if named:
        parts.append(metadata["name"])
    return "/" + "/".join(parts)


def plural_of(kind: str) -> str:
    """Good enough for the kinds met here."""
    lower = kind.lower()
    if lower.endswith(("s", "x", "ch")):
        return lower + "es"
    return lower[:-1] + "ies" if lower.endswith("y") and not lower.endswith("ay") else lower + "s"


def load_objects(*files: Path) -> list[Object]:
    documents = (each for file in files for each in yaml.load_all(file.read_text(), yaml.CSafeLoader))
    return [document for document in documents if document is not None]


def _is_json(answer: httpx.Response) -> bool:
    return "json" in answer.headers.get("content-type", "")


def conditions_of(obj: Object) -> dict[str, str]:
    """The status of each condition, by type."""
    conditions = (obj.get("status") or {}).get("conditions") or ()
    return {condition["type"]: condition["status"] for condition in conditions}
