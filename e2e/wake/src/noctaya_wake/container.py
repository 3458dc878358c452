"""One container of a Pod as a plain process: its environment, files and ports, on loopback."""

from __future__ import annotations

import base64
import json
import re
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

import httpx
from noctaya_api import names
from noctaya_kit import Child, ChildFailed, NotYet, Object, free_ports

PROGRAMS: Final = {
    names.CONTAINER_GATEWAY: "noctaya-gateway",
    names.CONTAINER_SCALER: "noctaya-aggregate-scaler",
    names.CONTAINER_SERVING: "noctaya-model-stub",
}
"""What runs instead of the image, by the name of the container."""
QUICK: Final = {names.ENV_READY_GRACE: "1s", names.ENV_LAME_DUCK: "0s"}
"""What nobody wants to wait for here; no manifest sets these."""
NOTHING: Final = "http://127.0.0.1:1"
"""A Service without endpoints: connections are refused."""
PROBE_SECONDS: Final = 1.0


class Container:
    """The first container of a Pod.

    Args:
        pod: as the API server has it.
        folder: for its log and what it has mounted.
        secret: finds a Secret of the Pod's namespace.
        config_map: finds a ConfigMap there.
        resolve: finds a port of a host.
        backends: file with the addresses of the service's engines.
        extra: variables over what is rendered.
        launcher: precedes the command, such as another Python.

    Raises:
        NotYet: a Secret or the aggregate scaler is not there.
    """

    def __init__(
        self,
        pod: Object,
        folder: Path,
        *,
        secret: Callable[[str], Object | None],
        config_map: Callable[[str], Object | None],
        resolve: Callable[[str, int], str | None],
        backends: Path,
        extra: Mapping[str, str],
        launcher: Sequence[str] = (),
    ) -> None:
        spec = pod["spec"]["containers"][0]
        wanted = [port["containerPort"] for port in spec["ports"]]
        self.ports = dict(zip(wanted, free_ports(len(wanted)), strict=True))
        """Where each port of the container is on loopback."""
        self.pod = str(pod["metadata"]["name"])
        self.ready = False
        self._folder = folder / self.pod
        self._probe = spec["readinessProbe"]["httpGet"]
        self._volumes = {volume["name"]: volume for volume in pod["spec"].get("volumes", [])}
        self._mounts = {mount["name"]: mount["mountPath"] for mount in spec.get("volumeMounts", [])}
        for name, path in self._mounts.items():
            if "secret" in self._volumes.get(name, {}):
                self._mount_secret(self._volumes[name]["secret"], self._below(path), secret)
        self._documents = Documents(config_map, backends.parent, str(pod["metadata"]["namespace"]))
        self.update(pod)
        rendered = {each["name"]: each.get("value", pod["metadata"]["uid"]) for each in spec.get("env", [])}
        env = {name: self._here(value) for name, value in rendered.items()}
        if names.ENV_BACKEND_URL in env:
            env |= {names.ENV_BACKEND_URL: NOTHING, names.ENV_BACKEND_ENDPOINTS: backends.as_uri()}
        if names.ENV_DEMAND_AGGREGATOR_URL in env:
            url = httpx.URL(env[names.ENV_DEMAND_AGGREGATOR_URL])
            address = resolve(url.host, url.port or 80)
            if address is None:
                raise NotYet(url.host)
            env[names.ENV_DEMAND_AGGREGATOR_URL] = f"http://{address}{url.path}"
        program, arguments = PROGRAMS[spec["name"]], []
        if spec["name"] == names.CONTAINER_SERVING:
            # The last port counts. Of the rest the stub heeds how long vLLM finishes its answers.
            arguments = [
                *spec.get("args", ()),
                "--host=127.0.0.1",
                f"--port={next(iter(self.ports.values()))}",
            ]
        log = folder / f"{self.pod}.log"
        self.child = Child(
            self.pod, [*launcher, program_path(program), *arguments], log=log, env={**env, **QUICK, **extra}
        )

    def address(self, port: int) -> str:
        """Where a port of the container is."""
        return f"127.0.0.1:{self.ports[port]}"

    def answers(self, http: httpx.Client) -> bool:
        """Ask its readiness probe."""
        try:
            url = f"http://{self.address(self._probe['port'])}{self._probe['path']}"
            return http.get(url, timeout=PROBE_SECONDS).is_success
        except httpx.TransportError:
            return False

    def update(self, pod: Object) -> None:
        """Write the Pod's annotations where the container has them mounted."""
        annotations = pod["metadata"].get("annotations") or {}
        for name, path in self._mounts.items():
            for item in self._volumes.get(name, {}).get("downwardAPI", {}).get("items", []):
                found = re.fullmatch(r"metadata\.annotations\['(.+)'\]", item["fieldRef"]["fieldPath"])
                if found:
                    content = annotations.get(found[1], "").encode()
                    replace_file(self._below(path) / item["path"], content)
            sources = self._volumes.get(name, {}).get("projected", {}).get("sources", [])
            self._documents.mount(sources, self._below(path), told=annotations, here=self._here)

    def _mount_secret(self, volume: Object, folder: Path, secret: Callable[[str], Object | None]) -> None:
        found = secret(volume["secretName"])
        if found is None:
            if volume.get("optional"):
                return
            raise NotYet(volume["secretName"])
        items = {item["key"]: item["path"] for item in volume.get("items", [])}
        for key, value in found.get("data", {}).items():
            if not items or key in items:
                replace_file(folder / items.get(key, key), base64.b64decode(value))

    def _below(self, path: str) -> Path:
        return self._folder / path.lstrip("/")

    def _here(self, value: str) -> str:
        """A rendered value with our paths and ports."""
        if port := re.fullmatch(r":(\d+)", value):
            return self.address(int(port[1]))
        for path in self._mounts.values():
            value = value.replace(path, str(self._below(path)))
        return value


class Documents:
    """Documents of services, brought to a gateway when its Pod changes, as a kubelet does it.

    Args:
        config_map: finds a ConfigMap.
        backends: folder with the addresses of engines.
        namespace: of the Pod.
    """

    def __init__(self, config_map: Callable[[str], Object | None], backends: Path, namespace: str) -> None:
        self._config_map, self._backends, self._namespace = config_map, backends, namespace
        self._told: Mapping[str, str] | None = None

    def mount(
        self, sources: list[Object], folder: Path, *, told: Mapping[str, str], here: Callable[[str], str]
    ) -> None:
        """Write the files of all ConfigMaps if the Pod has other annotations than before."""
        if not sources or told == self._told:
            return
        self._told = dict(told)
        folder.mkdir(parents=True, exist_ok=True)
        files: dict[str, str] = {}
        for source in sources:
            files |= (self._config_map(source["configMap"]["name"]) or {}).get("data", {})
        for file in folder.iterdir():
            if file.name not in files:
                file.unlink()
        for name, text in files.items():
            replace_file(
                folder / name, (self._local(text, here) if name.endswith(".json") else text).encode()
            )

    def _local(self, text: str, here: Callable[[str], str]) -> str:
        """A document with our paths, and the addresses of engines from a file instead of by DNS."""
        document = {
            name: here(value) if isinstance(value, str) else value for name, value in json.loads(text).items()
        }
        backends = self._backends / f"{self._namespace}.{document['name']}.backends"
        return json.dumps({**document, "backendUrl": NOTHING, "backendEndpoints": backends.as_uri()})


def replace_file(file: Path, content: bytes) -> None:
    """Write a file as a whole, unless that is what it holds."""
    if file.exists() and file.read_bytes() == content:
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    draft = file.with_name(f".{file.name}")
    draft.write_bytes(content)
    draft.replace(file)


def program_path(name: str) -> str:
    """A command beside the Python that runs us, or on PATH. ChildFailed when it is not installed."""
    beside = Path(sys.executable).with_name(name)
    found = str(beside) if beside.exists() else shutil.which(name)
    if found is None:
        raise ChildFailed(f"{name} is not installed")
    return found
