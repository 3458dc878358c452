"""Gives the containers that talk to a registry the proxy and the CAs of the agent in their Pod.

Runtimes and Pod templates set these for the container `prewarm`, which only unpacks an OCI artifact.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from copy import deepcopy
from pathlib import PurePosixPath
from typing import Final

from noctaya_api import names

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import containers_of, template_of
from noctaya_operator.plan.prewarm import mentions
from noctaya_operator.render.agent_containers import PROXY_ENV
from noctaya_operator.render.pod_parts import env_list

_CLIENTS: Final = (names.CONTAINER_FETCH_OCI_MANIFEST, names.CONTAINER_PULL_OCI_MODEL)
_CA_FILES: Final = ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE", names.ENV_PREWARM_CA_FILE)
_CA_FOLDERS: Final = "SSL_CERT_DIR"
_SYSTEM_CAS: Final = "/etc/ssl/certs"
_NO_PROXY: Final = ("NO_PROXY", "no_proxy")
_BYPASS: Final = "NOCTAYA_PROXY_BYPASS"
_LOCAL_SOURCE: Final = re.compile(r"oci://([^./]+|[0-9.]+|[^/]+\.(svc|local|internal))(:[0-9]+)?/")
"""A registry without a public name."""


def with_registry_network(obj: Object) -> Object:
    """Complete a Job or Deployment whose Pod templates are merged. A container's own settings win."""
    if not any(_inherited(template_of(obj)["spec"])):
        return obj
    completed = deepcopy(obj)
    given = _containers(template_of(obj)["spec"])
    for client, field, entry in _inherited(template_of(completed)["spec"]):
        if not _has(given[client["name"]], field, entry):
            client[field] = [*client.get(field, ()), deepcopy(entry)]
    return completed


def restore_no_registry_network(pod: Object, running: Object) -> None:
    """Leave out what the registry's clients inherit, if those of the running Pods lack it."""
    former = _containers(running)
    for client, field, entry in _inherited(pod):
        if _has(former.get(client["name"], {}), field, entry):
            continue
        if others := [each for each in client.pop(field, ()) if each != entry]:
            client[field] = others


def _inherited(pod: Object) -> Iterator[tuple[Object, str, Object]]:
    """Yield each client with a list field, and an entry for that field."""
    containers = _containers(pod)
    agent = containers.get(names.CONTAINER_PREWARM, {})
    proxy = {} if _is_local(containers.get(names.CONTAINER_FETCH_OCI_MANIFEST, {})) else _proxy(agent)
    for name in _CLIENTS:
        if name in containers:
            is_oras = name == names.CONTAINER_PULL_OCI_MODEL
            trust = _trust(agent, is_oras=is_oras)
            route = _with_bypass(proxy) if is_oras and any(proxy.values()) else proxy
            for field, entries in (*route.items(), *trust.items()):
                yield from ((containers[name], field, entry) for entry in entries)


def _is_local(manifest_check: Object) -> bool:
    """Tell whether the registry lacks TLS or a public name. A proxy to the internet would not reach it."""
    args = manifest_check.get("args") or []
    return "--plain-http" in args or mentions(args, _LOCAL_SOURCE)


def _proxy(agent: Object) -> dict[str, list[Object]]:
    """Select the agent's variables for a proxy, and the ConfigMaps that may hold more of them."""
    variables = agent.get("env") or []
    proxies = [entry for entry in variables if entry["name"].upper() in PROXY_ENV]
    # A proxy's URL may take its password from another variable.
    env = [entry for entry in variables if entry in proxies or mentions(proxies, f"$({entry['name']})")]
    # A whole Secret may hold the keys to hubs and buckets too.
    sources = [source for source in agent.get("envFrom") or () if "configMapRef" in source]
    return {"env": env, "envFrom": sources}


def _with_bypass(proxy: dict[str, list[Object]]) -> dict[str, list[Object]]:
    """Extend NO_PROXY by the annotation of `decide.pull_route`, which the kubelet reads at each start."""
    given = [entry["name"] for entry in proxy["env"]]
    renamed = {name: f"NOCTAYA_GIVEN_{name}" for name in _NO_PROXY if name in given}
    env = [entry | {"name": renamed.get(entry["name"], entry["name"])} for entry in proxy["env"]]
    annotation = {"apiVersion": "v1", "fieldPath": f"metadata.annotations['{names.ANNOTATION_NO_PROXY}']"}
    env.append({"name": _BYPASS, "valueFrom": {"fieldRef": annotation}})
    # A ConfigMap may have either spelling. A reference to an unset variable stays, and matches no host.
    hosts = ",".join(f"$({renamed.get(name, name)})" for name in (*_NO_PROXY, _BYPASS))
    return proxy | {"env": [*env, *env_list(dict.fromkeys(_NO_PROXY, hosts))]}


def _trust(agent: Object, *, is_oras: bool) -> dict[str, list[Object]]:
    """Select the agent's variables and mounts for CAs."""
    variables = agent.get("env") or []
    values = {entry["name"]: entry["value"] for entry in variables if entry.get("value")}
    trust = {name: values[name] for name in (*_CA_FILES, _CA_FOLDERS) if name in values}
    folders = trust.get(_CA_FOLDERS, _SYSTEM_CAS).split(":")
    files = [trust[name] for name in _CA_FILES if name in trust]
    if is_oras and trust:
        # Go takes a single file, which is the Secret's, but it reads all files in a list of folders.
        parents = [str(PurePosixPath(file).parent) for file in files]
        searched = dict.fromkeys([_SYSTEM_CAS, *folders, *parents])
        trust = {_CA_FOLDERS: ":".join(searched)}
    mounts = [
        mount
        for mount in agent.get("volumeMounts") or ()
        if any(_overlap(mount["mountPath"], path) for path in (*folders, *files))
    ]
    return {"env": env_list(trust), "volumeMounts": mounts}


def _overlap(one: str, other: str) -> bool:
    return PurePosixPath(one).is_relative_to(other) or PurePosixPath(other).is_relative_to(one)


def _has(container: Object, field: str, entry: Object) -> bool:
    """Tell whether a container has this variable, mount path or source of variables."""
    entries = container.get(field) or ()
    if field == "envFrom":
        return entry in entries
    if field == "env":
        # HTTPS_PROXY and https_proxy are one setting.
        return any(each["name"].upper() == entry["name"].upper() for each in entries)
    return any(each["mountPath"] == entry["mountPath"] for each in entries)


def _containers(pod: Object) -> dict[str, Object]:
    return {each["name"]: each for each in containers_of(pod)}
