"""The API server as the user's kubeconfig gives it: plain objects in and out, errors that people can act on.

Only what `kubectl get` could do is asked for. A right that is missing is an answer like any other
(`NotAllowed`), so that a command can leave out one column instead of failing as a whole.
"""

from __future__ import annotations

import json
import os
import re
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any, Final, Protocol
from urllib.parse import quote

from noctaya_api import names
from noctaya_service.weights.socks import standard_proxy_url

from noctaya_cli.cluster.route_memory import Routes
from noctaya_cli.errors import (
    ClusterError,
    NoCluster,
    NoKubeconfig,
    NotAllowed,
    NotThere,
    Outdated,
    Silent,
    Unreachable,
)
from noctaya_cli.installer import installer
from noctaya_cli.responses import CHUNK, JSON, LARGEST_TEXT, TIMEOUT, chunks_of, lines_of
from noctaya_cli.views.hint import DEFAULT, Target
from noctaya_cli.views.objects import Object

PAGE: Final = 500
"""Objects a list request, as kubectl asks for."""
LARGEST: Final = 64 << 20
"""Bytes of one answer: a page of objects of 130 kB each, a hundred times what they have."""
LONGEST: Final = 60.0
"""Seconds one answer may take as a whole, however steadily it drips."""
LONGEST_QUOTE: Final = 600
"""Characters of what a server says of a refusal; a message may hold a million lines."""

WRITE_ATTEMPTS: Final = 5
"""How often a command reads, decides and writes before it gives up on `Outdated`."""

CLOCK_TOLERANCE: Final = timedelta(seconds=5)
"""How far a clock may be off without being corrected: the header tells whole seconds, and takes its time."""

_FORBIDDEN: Final = re.compile(
    r'User "(?P<user>[^"]+)" cannot (?P<verb>\w+) resource "(?P<resource>[^"]+)" in API group '
    r'"(?P<group>[^"]*)" ?(?P<where>at the cluster scope|in the namespace "[^"]*")?'
)
_TO_POD: Final = re.compile(r"/pods/[^/]+/(proxy/|portforward$)")
SERVICES: Final = f"/apis/{names.API_VERSION}"
MERGE: Final = "application/merge-patch+json"
_MAX_ERROR_TEXT = 300
"""Characters to show of a text that was not written for people."""


class Upgraded:
    """The connection of a response with status 101, with the methods of a socket."""

    def __init__(self, response: Any) -> None:
        self._response = response
        self.socket = response.connection.sock
        self.send = self.socket.send
        self.gettimeout = self.socket.gettimeout
        # The first bytes may be in the buffer that the response's head was read from.
        self.recv = response._fp.fp.read1

    def close(self) -> None:
        """Close the connection, which can serve no other request."""
        self._response.close()
        self._response.release_conn()


class Reader(Protocol):
    """What commands ask of a cluster."""

    routes: Routes

    def get(self, path: str) -> Object:
        """One object, or any JSON answer."""

    def items(self, path: str, *, labels: str = "", fields: str = "") -> list[Object]:
        """All objects of a collection."""

    def text(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        largest: int = LARGEST_TEXT,
        timeout: float = TIMEOUT,
    ) -> str:
        """Read a Pod's page through the API server's proxy."""

    def upgrade(self, path: str, query: Mapping[str, str], headers: Mapping[str, str]) -> Upgraded:
        """Switch a connection to another protocol."""


class Cluster:
    """One API server.

    Args:
        client: a `kubernetes.client.ApiClient`.
        namespace: the one of the kubeconfig's context.
        target: how the user named it.
    """

    def __init__(self, client: Any, *, namespace: str, name: str, target: Target = DEFAULT) -> None:
        self._client = client
        self._ahead = timedelta()
        self.namespace = namespace
        self.name = name
        self.target = target
        self.routes = Routes()

    def now(self) -> datetime:
        """The time by the cluster's clock, as of its last answer; that of this machine before there was one.

        A time that is written for others to act on must not depend on the clock of a laptop.
        """
        return datetime.now(UTC) + self._ahead

    def get(self, path: str) -> Object:
        """One object, or any JSON answer. `NotThere`, `NotAllowed`, `ClusterError`."""
        answer = self._json("GET", path)
        if not isinstance(answer, dict):
            raise ClusterError(f"{path}: not an object")
        return answer

    def items(self, path: str, *, labels: str = "", fields: str = "") -> list[Object]:
        """All objects of a collection, page by page."""
        query: dict[str, str] = {"limit": str(PAGE)}
        if labels:
            query["labelSelector"] = labels
        if fields:
            query["fieldSelector"] = fields
        found: list[Object] = []
        while True:
            answer = self._json("GET", path, query=query)
            page = answer.get("items") if isinstance(answer, dict) else None
            if not isinstance(page, list):
                raise ClusterError(f"{path}: not a list")
            found += [item for item in page if isinstance(item, dict)]
            if not (more := (answer.get("metadata") or {}).get("continue")):
                return found
            query["continue"] = more

    def text(
        self,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        largest: int = LARGEST_TEXT,
        timeout: float = TIMEOUT,
    ) -> str:
        """Read a Pod's page through the API server's proxy. Raises `Unreachable` if the proxy can't."""
        content = self._request("GET", path, query=query, largest=largest, timeout=timeout)
        return content.decode("utf-8", "replace")

    def upgrade(self, path: str, query: Mapping[str, str], headers: Mapping[str, str]) -> Upgraded:
        """Switch a connection to another protocol. The caller closes it."""
        with self._explained(path):
            answer = self._send("GET", path, query=query, headers=headers, timeout=(TIMEOUT, TIMEOUT))
            if answer.status == 101:
                return Upgraded(answer.response)
            self._check(answer, self._read(answer, path, LARGEST_TEXT), "GET", path)
        raise ClusterError(f"{self.name}: a proxy before the API server lets no WebSocket through")

    def lines(self, path: str, query: Mapping[str, str]) -> Iterator[str]:
        """The lines of a log as they arrive. With `follow` in the query, silence is no failure."""
        timeout = (TIMEOUT, None if "follow" in query else LONGEST)
        with self._explained():
            answer = self._send("GET", path, query=query, timeout=timeout)
            if not 200 <= answer.status < 300:
                self._check(answer, self._read(answer, path, LARGEST_TEXT), "GET", path)
            yield from lines_of(chunks_of(answer.response))

    def post_chunks(
        self, path: str, body: Mapping[str, Any], *, headers: Mapping[str, str], timeout: float
    ) -> Iterator[bytes]:
        """Yield a Pod's answer to a request through the proxy as it arrives, also the Pod's refusal."""
        with self._explained():
            answer = self._send(
                "POST", path, body=body, content_type=JSON, headers=headers, timeout=(TIMEOUT, timeout)
            )
            if not 200 <= answer.status < 300 and "x-request-id" not in answer.headers:  # the server's own
                self._check(answer, self._read(answer, path, LARGEST_TEXT), "POST", path)
            yield from chunks_of(answer.response)

    def merge(self, path: str, change: Mapping[str, Any]) -> Object:
        """Change an object by a merge patch and return it."""
        answer = self._json("PATCH", path, body=change, content_type=MERGE)
        return answer if isinstance(answer, dict) else {}

    def create(self, path: str, obj: Mapping[str, Any], *, dry_run: bool = False) -> Object:
        """Post an object and return the answer. With `dry_run` the server only checks it."""
        query = {"dryRun": "All"} if dry_run else {}
        answer = self._json("POST", path, query=query, body=obj, content_type=JSON)
        return answer if isinstance(answer, dict) else {}

    def delete(self, path: str, *, uid: str) -> None:
        """Delete an object, unless another has taken its name."""
        self._json("DELETE", path, body={"preconditions": {"uid": uid}}, content_type=JSON)

    def _json(self, method: str, path: str, **options: Any) -> Any:
        content = self._request(method, path, **options)
        try:
            return json.loads(content)
        except (ValueError, RecursionError) as error:
            raise ClusterError(f"{self.name}: {path} gave something that is not JSON") from error

    def _request(self, method: str, path: str, *, largest: int = LARGEST, **options: Any) -> bytes:
        with self._explained(path):
            answer = self._send(method, path, **options)
            content = self._read(answer, path, largest)
        self._check(answer, content, method, path)
        return content

    def _send(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Mapping[str, Any] | None = None,
        content_type: str = "",
        headers: Mapping[str, str] | None = None,
        timeout: float | tuple[float, float | None] | None = None,
    ) -> Any:
        headers = {"Accept": "application/json, text/plain, */*", **(headers or {})}
        if content_type:
            headers["Content-Type"] = content_type
        call = self._client.param_serialize(
            method,
            path,
            query_params=list((query or {}).items()),
            header_params=headers,
            body=body,
            auth_settings=["BearerToken"],
        )
        if isinstance(timeout, float):  # It limits the wait for the answer, and not for the connection.
            timeout = (TIMEOUT, timeout)
        return self._client.call_api(*call, _request_timeout=timeout or TIMEOUT)

    @contextmanager
    def _explained(self, path: str = "") -> Iterator[None]:
        """Turn the errors of a connection into ClusterError."""
        from urllib3.exceptions import HTTPError, ReadTimeoutError  # noqa: PLC0415 - slow to import

        try:
            yield
        except (HTTPError, OSError) as error:
            if _TO_POD.search(path) and any(isinstance(each, ReadTimeoutError) for each in _causes(error)):
                raise Silent(f"no answer within {TIMEOUT:g} s") from error
            where = str(self._client.configuration.host)
            raise ClusterError(f"{self.name}: {why(error, server=where, seconds=TIMEOUT)}") from error
        except ValueError:
            # The error would tell the credential.
            raise ClusterError(
                f"{self.name}: no request can be sent: the server's URL or the credential of the kubeconfig "
                "holds a character that HTTP does not allow"
            ) from None

    def _check(self, answer: Any, content: bytes, method: str, path: str) -> None:
        """Note the server's time, and raise ClusterError for a refusal."""
        self._ahead = _ahead(answer.headers.get("Date"), known=self._ahead)
        if answer.status == 401:
            shown = credential_remark(self._client.configuration.cert_file, now=self.now())
            raise ClusterError(f"{self.name}: the credential of the kubeconfig is not accepted; {shown}")
        if not 200 <= answer.status < 300:
            raise _refusal(answer.status, content, method=method, path=path, cluster=self.name)

    def _read(self, answer: Any, path: str, largest: int) -> bytes:
        """The content of an answer; ClusterError for one that has no end."""
        content = read_whole(answer.response, largest, what=f"{self.name}: the answer to {path}")
        answer.response.release_conn()
        return content


def read_whole(response: Any, largest: int, *, what: str) -> bytes:
    """Read a response of urllib3 or http.client. Raises ClusterError if it is too large or too slow."""
    content = bytearray()
    end = time.monotonic() + LONGEST
    while chunk := response.read1(CHUNK):
        content += chunk
        if len(content) > largest or time.monotonic() > end:
            response.close()
            bound = f"is larger than {largest >> 20} MiB"
            if len(content) <= largest:
                bound = f"took longer than {LONGEST:g} s"
            raise ClusterError(f"{what} {bound}")
    return bytes(content)


def connect(kubeconfig: Path | None, context: str | None) -> Cluster:
    """The cluster of a kubeconfig; nothing is asked of it yet.

    Args:
        kubeconfig: a file; None for `KUBECONFIG` or `~/.kube/config`.
        context: a context of it; None for the current one.

    Raises:
        ClusterError: the Kubernetes client is not installed, or the configuration can't be used.
    """
    if not (looked := _existing(kubeconfig))[1]:
        error_type = NoCluster if kubeconfig or os.environ.get("KUBECONFIG") else NoKubeconfig
        raise error_type(
            f"there is no kubeconfig at {looked[0]}: name one with --kubeconfig or in KUBECONFIG"
        )
    try:
        from kubernetes import config  # noqa: PLC0415 - 0.7 s of CPU that `noctaya run` does without
    except ImportError as error:
        raise NoCluster(
            "commands for clusters need the Kubernetes client: "
            + installer("install", "kubernetes", "cryptography")
        ) from error
    loader: Any = config  # its functions have no types
    file = str(kubeconfig) if kubeconfig else None
    try:
        contexts, active = loader.list_kube_config_contexts(config_file=file)
        chosen = _context(contexts, context or active["name"])
        client = _new_client(file, chosen["name"])
        _check_server(str(client.configuration.host))
    except ClusterError:
        raise
    except Exception as error:  # the loader raises whatever the YAML or a plugin gives it
        raise ClusterError(f"the kubeconfig can't be used: {short(error)}") from error
    client.configuration.retries = 0
    client.rest_client.pool_manager.connection_pool_kw["retries"] = 0
    inside = chosen.get("context")
    namespace = inside.get("namespace") if isinstance(inside, Mapping) else None
    target = Target(kubeconfig, context)
    return Cluster(client, namespace=str(namespace or "default"), name=str(chosen["name"]), target=target)


def _new_client(file: str | None, context: str) -> Any:
    """Make the client of a kubeconfig's context, with the proxy that the kubeconfig or a variable names."""
    import kubernetes  # noqa: PLC0415

    library: Any = kubernetes
    settings = library.client.Configuration()
    library.config.load_kube_config(file, context, client_configuration=settings, persist_config=False)
    if settings.proxy:
        settings.proxy = standard_proxy_url(settings.proxy)
    return library.client.ApiClient(configuration=settings)


def _check_server(url: str) -> None:
    """Raises ClusterError for what no request can be sent to."""
    if not url.lower().startswith(("https://", "http://")):
        raise ClusterError(
            f"the kubeconfig can't be used: its server {url[:LONGEST_QUOTE]!r} is not an https:// URL"
        )


def _existing(kubeconfig: Path | None) -> tuple[str, bool]:
    """Where a kubeconfig was looked for, and whether there is any."""
    named = str(kubeconfig) if kubeconfig else os.environ.get("KUBECONFIG", "")
    paths = [part for part in named.split(os.pathsep) if part] or ["~/.kube/config"]
    # Unlike pathlib, these raise nothing for a home that is missing or closed.
    exists = any(os.path.exists(os.path.expanduser(part)) for part in paths)  # noqa: PTH110, PTH111
    return ", ".join(paths), exists


def _context(contexts: list[Object], name: str) -> Object:
    found = next((each for each in contexts if each["name"] == name), None)
    if found is None:
        known = ", ".join(sorted(str(each["name"]) for each in contexts))
        raise ClusterError(f"there is no context {name!r} in the kubeconfig; there is {known}")
    return found


def service_path(namespace: str, name: str) -> str:
    """Where an LLMService is."""
    return f"{SERVICES}/namespaces/{quote(namespace, safe='')}/llmservices/{quote(name, safe='')}"


def services_path(namespace: str | None) -> str:
    """Where the LLMServices are; of all namespaces with None."""
    return core_path("llmservices", namespace, group=names.API_VERSION)


def gateways_path(namespace: str | None) -> str:
    """Where the LLMGateways are; of all namespaces with None."""
    return core_path("llmgateways", namespace, group=names.API_VERSION)


def core_path(kind: str, namespace: str | None = None, *, group: str = "") -> str:
    """A collection of objects; `group` is `apps/v1` and the like, empty for the core API."""
    root = f"/apis/{group}" if group else "/api/v1"
    return f"{root}/namespaces/{quote(namespace, safe='')}/{kind}" if namespace else f"{root}/{kind}"


def _refusal(status: int, content: bytes, *, method: str, path: str, cluster: str) -> ClusterError:
    try:
        said = str(json.loads(content).get("message") or "")
    except (ValueError, AttributeError, RecursionError):
        said = content[:LONGEST_QUOTE].decode("utf-8", "replace")
    said = " ".join(said[: 2 * LONGEST_QUOTE].split())[:LONGEST_QUOTE]
    if status == 404:
        return NotThere(said or f"{path} does not exist")
    if status == 403:
        return NotAllowed(_right(said) or f"{method} {path} is not allowed")
    if status == 409:
        return Outdated(said or f"{path} was changed meanwhile")
    # The words depend on how the API server dials, but its own failures are Status objects.
    is_from_api_server = b'"Status"' in content[:LONGEST_QUOTE] or "error trying to reach service" in said
    error_type = (
        Unreachable if status >= 500 and is_from_api_server and _TO_POD.search(path) else ClusterError
    )
    return error_type(f"{cluster}: {method} {path}: {status} {said}".rstrip())


def _right(said: str) -> str:
    """The right that is missing, in fewer words than the API server has for it."""
    found = _FORBIDDEN.search(said)
    if found is None:
        return said
    group = f".{found['group']}" if found["group"] else ""
    return f"{found['user']} may not {found['verb']} {found['resource']}{group} {found['where']}".rstrip()


def _ahead(date: str | None, *, known: timedelta) -> timedelta:
    """How far the server's clock is ahead of ours; less than its whole seconds can tell counts as nothing."""
    try:
        ahead = parsedate_to_datetime(date or "") - datetime.now(UTC)
    except (ValueError, TypeError, OverflowError):  # no time, or one of no zone
        return known
    return ahead if abs(ahead) > CLOCK_TOLERANCE else timedelta()


def why(error: BaseException, *, server: str, seconds: float) -> str:
    """What happened, and where to look.

    Args:
        error: of urllib3 or the socket below it.
        server: the URL that was asked.
        seconds: that an answer may take.
    """
    chain = list(_causes(error))
    kinds = {name for each in chain for name in (kind.__name__ for kind in type(each).__mro__)}
    if "NameResolutionError" in kinds or "gaierror" in kinds:
        return f"the name in {server} can't be resolved: another context, or a VPN that is not up?"
    for each in chain:
        if isinstance(each, ssl.SSLCertVerificationError):
            return (
                f"the certificate of {server} is not trusted ({each.verify_message}): check the "
                "kubeconfig's certificate authority and any proxy"
            )
    if "ConnectionRefusedError" in kinds or any("refused" in str(each) for each in chain):
        return f"nothing listens at {server}: is the cluster up, and is this the context you mean?"
    if kinds & {"ConnectTimeoutError", "ReadTimeoutError", "TimeoutError"}:
        return f"{server} did not answer within {seconds:g} s: the network, or an API server that is stuck"
    if "SSLError" in kinds:
        return f"no TLS with {server}: {short(chain[-1])}"
    return f"{server}: {short(error)}"


def credential_remark(certificate: str | None, *, now: datetime) -> str:
    """What to do about a refused credential, in words that follow a sentence.

    Args:
        certificate: file of the client certificate that was shown, if one was.
        now: what its end is compared with.
    """
    with suppress(OSError, ValueError):  # the server has judged it already, so only a hint is lost
        if certificate and (ends := end_of(Path(certificate).read_bytes())) < now:
            days = (now - ends).days
            ago = f"{days} days ago" if days > 1 else f"at {ends:%Y-%m-%d %H:%M} UTC"
            return f"its client certificate expired {ago}: get a new kubeconfig, or name another --context"
    return "it may have expired: log in again, or name another --context"


def end_of(certificate: bytes) -> datetime:
    """Read when a certificate in PEM expires. Raises ValueError."""
    from cryptography.x509 import load_pem_x509_certificate  # noqa: PLC0415 - only where there is one

    return load_pem_x509_certificate(certificate).not_valid_after_utc


def short(error: BaseException) -> str:
    """The text of an error in one line."""
    text = " ".join(str(error).split())
    return text[:_MAX_ERROR_TEXT] or type(error).__name__


def _causes(error: BaseException) -> Iterator[BaseException]:
    """An error and what it came of, the innermost last."""
    seen: set[int] = set()
    found: BaseException | None = error
    while found is not None and id(found) not in seen:
        seen.add(id(found))
        yield found
        reason = getattr(found, "reason", None)
        inner = next((each for each in found.args if isinstance(each, BaseException)), None)
        found = reason if isinstance(reason, BaseException) else inner or found.__cause__ or found.__context__
