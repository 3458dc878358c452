"""The Secret that holds the API keys of an LLMGateway or a service.

Its entry `KEY.deployed` lists the digests of the keys that came from a key file or were revoked here. A
deployment never adds those again, and removes no others. One write changes both entries.
"""

import random
import re
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Final, TypeVar
from urllib.parse import quote

from noctaya_api.v1alpha1.llmservice_scaling import SecretKeyRef

from noctaya_cli.cluster.access import WRITE_ATTEMPTS, Cluster, core_path
from noctaya_cli.errors import ClusterError, NotThere, Outdated
from noctaya_cli.models.file.key_file import Merge, keys_in, merged
from noctaya_cli.views.objects import Object

T = TypeVar("T")

_RECORD: Final = ".deployed"
_ECHO: Final = re.compile(r"[A-Za-z0-9+/]{32,}=*")
"""Keys and base64 data, which a refusal of the server or of a webhook may quote."""

Labels = Mapping[str, str] | None
"""For a Secret that has to be created."""


def secret_of(name: str, live_gateway: Object | None = None) -> SecretKeyRef:
    """The Secret that an LLMGateway names, or else the default for an object of this name."""
    authentication = ((live_gateway or {}).get("spec") or {}).get("authentication") or {}
    return SecretKeyRef.model_validate(
        authentication.get("secretRef") or {"name": f"{name}-keys", "key": "keys"}
    )


def read_keys(cluster: Cluster, namespace: str, ref: SecretKeyRef) -> bytes:
    """The key file in a Secret; empty if there is none."""
    return _entry(_find(cluster, namespace, ref.name), ref.key)


def edit_keys(
    cluster: Cluster,
    namespace: str,
    ref: SecretKeyRef,
    change: Callable[[bytes], bytes],
    *,
    labels: Labels = None,
) -> bytes:
    """Change the key file in a Secret, which is created if need be, and return the new content."""

    def edit(stored: bytes, known: frozenset[bytes]) -> Merge:
        content = change(stored)
        return Merge(content, known | (keys_in(stored).lines.keys() - keys_in(content).lines.keys()), [])

    return retry_conflicts(lambda: _update(cluster, namespace, ref, edit, labels=labels)).content


def deploy_keys(
    cluster: Cluster,
    namespace: str,
    ref: SecretKeyRef,
    content: bytes,
    *,
    dry_run: bool = False,
    labels: Labels = None,
) -> list[str]:
    """Merge a key file into a Secret, and return a sentence for each difference."""

    def edit(stored: bytes, known: frozenset[bytes]) -> Merge:
        return merged(stored, known, content)

    changes = retry_conflicts(
        lambda: _update(cluster, namespace, ref, edit, dry_run=dry_run, labels=labels)
    ).changes
    return [*(f"mistake in the key file, {error}" for error in keys_in(content).errors), *changes]


def store_entries(
    cluster: Cluster, namespace: str, name: str, entries: Mapping[str, bytes | None], *, labels: Labels = None
) -> list[str]:
    """Set entries of a Secret, and name those that changed. None deletes an entry, and with the last entry
    the Secret."""

    def write() -> list[str]:
        secret = _find(cluster, namespace, name)
        data = {
            key: b64encode(value).decode() if value else None
            for key, value in entries.items()
            if (value or b"") != _entry(secret, key)
        }
        if data and any(((secret.get("data") or {}) | data).values()):
            _write(cluster, namespace, name, secret, data, labels=labels)
        elif data:
            cluster.delete(_path(namespace, name), uid=secret["metadata"]["uid"])
        return list(data)

    return retry_conflicts(write) if entries else []


def label_secret(cluster: Cluster, namespace: str, name: str, labels: Mapping[str, str | None]) -> None:
    """Change the labels of a Secret, if it exists. An error quotes none of its data."""
    try:
        with suppress(NotThere):
            cluster.merge(_path(namespace, name), {"metadata": {"labels": labels}})
    except ClusterError as error:
        raise type(error)(_ECHO.sub("...", str(error))) from None


def retry_conflicts(write: Callable[[], T]) -> T:
    """Repeat a read and write that lost to another writer, after a random pause that separates the two."""
    for attempt in range(WRITE_ATTEMPTS - 1):
        with suppress(Outdated):
            return write()
        time.sleep(random.SystemRandom().uniform(0, 0.1 * 2**attempt))
    return write()


def _update(
    cluster: Cluster,
    namespace: str,
    ref: SecretKeyRef,
    edit: Callable[[bytes, frozenset[bytes]], Merge],
    *,
    labels: Labels,
    dry_run: bool = False,
) -> Merge:
    secret = _find(cluster, namespace, ref.name)
    digests = re.findall(rb"[0-9a-f]{64}", _entry(secret, ref.key + _RECORD))
    result = edit(_entry(secret, ref.key), frozenset(bytes.fromhex(each.decode()) for each in digests))
    record = "".join(f"{digest.hex()}\n" for digest in sorted(result.known)).encode()
    entries = {ref.key: result.content, ref.key + _RECORD: record}
    data = {
        name: b64encode(value).decode() for name, value in entries.items() if value != _entry(secret, name)
    }
    if data and not dry_run:
        _write(cluster, namespace, ref.name, secret, data, labels=labels)
    return result


def _write(
    cluster: Cluster,
    namespace: str,
    name: str,
    secret: Object,
    data: Mapping[str, str | None],
    *,
    labels: Labels,
) -> None:
    """Create the Secret, or patch the one that was read. An error quotes none of its data."""
    try:
        if secret:
            version = {"resourceVersion": secret["metadata"]["resourceVersion"]}
            cluster.merge(_path(namespace, name), {"metadata": version, "data": data})
        else:
            metadata: Object = {"name": name, "labels": labels} if labels else {"name": name}
            new = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data}
            cluster.create(core_path("secrets", namespace), new)
    except ClusterError as error:
        path, message = core_path("secrets", namespace), str(error)
        for value in filter(None, data.values()):
            message = message.replace(value, "...").replace(b64decode(value).decode(errors="replace"), "...")
        raise type(error)(path.join(_ECHO.sub("...", part) for part in message.split(path))) from None


def _find(cluster: Cluster, namespace: str, name: str) -> Object:
    with suppress(NotThere):
        return cluster.get(_path(namespace, name))
    return {}


def _path(namespace: str, name: str) -> str:
    return f"{core_path('secrets', namespace)}/{quote(name, safe='')}"


def _entry(secret: Object, name: str) -> bytes:
    return b64decode((secret.get("data") or {}).get(name) or "")
