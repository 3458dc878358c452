"""`check-manifest`: refuses before the pull what the manifest alone shows to be unusable.

It is a short cut, not the verification: `stage` checks everything again. So if the registry gives it no
manifest, the pull goes ahead, and its client reports the cause or knows a way that this one does not.
"""

import base64
import hashlib
import http.client
import json
import os
import re
import ssl
import time
import urllib.parse
import urllib.request
from collections.abc import Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Final

from noctaya_api.model_source import ModelSource

from noctaya_prewarm.cache.disk import explained, human
from noctaya_prewarm.cache.tree import Tree
from noctaya_prewarm.errors import BadSettings, NetworkFault, NoSpace, Refused
from noctaya_prewarm.http.retry import Retryable
from noctaya_prewarm.http.transport import Client, Request
from noctaya_prewarm.http.trust import tls_context
from noctaya_prewarm.http.watch import Exchange
from noctaya_prewarm.oci.artifact import plan_content
from noctaya_prewarm.oci.layout import blob_path
from noctaya_prewarm.oci.manifest import (
    INDEX_TYPES,
    MANIFEST_TYPES,
    MAX_MANIFEST,
    Resolved,
    parse_object,
    resolve,
)
from noctaya_prewarm.oci.registry_auth import Credential, find_credential
from noctaya_prewarm.oci.source import parse_oci_source, registry_of
from noctaya_prewarm.process.run import Run

_TIMEOUT: Final = 20.0
_AGENT: Final = "noctaya-prewarm"
_API_HOSTS: Final = {"docker.io": "registry-1.docker.io"}
_PARAMETER: Final = re.compile(r'(\w+)=(?:"([^"]*)"|([^\s,]*))')
_TOKEN: Final = re.compile(r"[!-~]+")


class Declined(NetworkFault):
    """A registry or its token service answers, but not with what was asked for."""

    def __init__(self, message: str, status: int) -> None:
        super().__init__(message)
        self.status = status


class Repository:
    """Reads a repository's manifests, with the login of the distribution specification. Close it at the end.

    Args:
        registry: host, with its port if it has one.
        name: path of the repository.
        credential: what to log in with; may be empty.
        plain_http: whether the registry has no TLS.
        context: for TLS.
        through_proxy: whether the usual variables for proxies count.
    """

    def __init__(
        self,
        registry: str,
        name: str,
        *,
        credential: Credential,
        plain_http: bool,
        context: ssl.SSLContext,
        through_proxy: bool = True,
    ) -> None:
        self._scheme = "http" if plain_http else "https"
        self._url = f"{self._scheme}://{_API_HOSTS.get(registry, registry)}/v2/{name}"
        self._scope = f"repository:{name}:pull"
        self._credential = credential
        self._client = Client(context=context, timeout=_TIMEOUT, agent=_AGENT, through_proxy=through_proxy)
        self._login: Mapping[str, str] = {}

    def close(self) -> None:
        """Close the connections."""
        self._client.close()

    def manifest(self, reference: str) -> bytes:
        """The unverified manifest or index of a tag or a digest.

        Raises:
            NetworkFault: the registry can't be reached, or answers with anything else.
            BadSettings: a proxy can't be used.
        """
        url = f"{self._url}/manifests/{reference}"
        accept = {"Accept": ", ".join((*MANIFEST_TYPES, *INDEX_TYPES))}
        status, challenge, body = self._send(Request(url=url, headers=accept, credentials=self._login))
        if status == 401:
            self._login = self._answer(challenge)
            status, _, body = self._send(Request(url=url, headers=accept, credentials=self._login))
        if status != 200:
            raise Declined(f"{url} answers with status {status}", status)
        if len(body) > MAX_MANIFEST:
            raise NetworkFault(f"{url} answers with more than {MAX_MANIFEST} bytes")
        return body

    def blob_request(self, digest: str) -> Request:
        """How to ask for a layer, with the login that its manifest needed."""
        return Request(url=f"{self._url}/blobs/{digest}", credentials=self._login)

    def log_in_again(self, reference: str) -> None:
        """Replace a token before it expires. Raises as `manifest`."""
        self._login = {}
        self.manifest(reference)

    def _answer(self, challenge: str) -> dict[str, str]:
        """The header that a `WWW-Authenticate` challenge asks for."""
        if not challenge.lower().startswith("bearer "):
            return self._basic()
        found = {key.lower(): quoted or bare for key, quoted, bare in _PARAMETER.findall(challenge)}
        token = self._credential.registry_token or self._token(
            found.get("realm", ""), found.get("service", "")
        )
        if not _TOKEN.fullmatch(token):
            raise NetworkFault("the registry's token is not fit for a header")
        return {"Authorization": f"Bearer {token}"}

    def _basic(self) -> dict[str, str]:
        pair = f"{self._credential.username}:{self._credential.password}"
        return {"Authorization": f"Basic {base64.b64encode(pair.encode()).decode()}"} if pair != ":" else {}

    def _token(self, realm: str, service: str) -> str:
        if not realm.startswith(("https://", f"{self._scheme}://")):
            raise NetworkFault("the registry names no token service with TLS")
        fields = {"service": service, "scope": self._scope}
        if refresh := self._credential.identity_token:
            fields |= {"grant_type": "refresh_token", "refresh_token": refresh, "client_id": _AGENT}
            form = {"Content-Type": "application/x-www-form-urlencoded"}
            content = urllib.parse.urlencode(fields).encode()
            request = Request(url=realm, credentials=form, method="POST", content=content)
        else:
            url = f"{realm}{'&' if '?' in realm else '?'}{urllib.parse.urlencode(fields)}"
            request = Request(url=url, credentials=self._basic())
        status, _, body = self._send(request)
        try:
            answer = json.loads(body)
            return str(answer.get("token") or answer["access_token"])
        except (ValueError, RecursionError, AttributeError, KeyError):
            raise Declined(f"the registry's token service gives no token (status {status})", status) from None

    def _send(self, request: Request) -> tuple[int, str, bytes]:
        """Status, challenge and body. The challenge of a server that was redirected to gets no credential."""
        try:
            answer = self._client.get(request, Exchange(clock=time.monotonic))
            body = answer.body.read(MAX_MANIFEST + 1)
        except (Retryable, OSError, ValueError, http.client.HTTPException) as error:
            self._client.drop()
            raise NetworkFault(str(error) or type(error).__name__) from error
        self._client.finish()
        return answer.status, "" if answer.redirected else answer.headers.get("www-authenticate", ""), body


def check_manifest(
    run: Run,
    *,
    source: str,
    layout: Path,
    output: Path,
    config: Path | None,
    plain_http: bool,
    room: int | None,
) -> None:
    """Fetch and check the manifest of a model, and prepare the layout for its pull.

    Args:
        run: has the settings.
        source: the oci:// URI.
        layout: directory that the pull will fill.
        output: file to write the manifest to, for `follow-pull`.
        config: what `registry-auth` wrote; None for a public registry.
        plain_http: whether the registry has no TLS.
        room: bytes that the layout may hold; None for any number.

    Raises:
        Refused: the model would be refused after its pull.
        NoSpace: it is larger than `room`.
        PrewarmError: a bad argument, or the layout can't be written.
    """
    model = parse_oci_source(source)
    try:
        _, found = _fetch(run, model, config=config, plain_http=plain_http)
    except (NetworkFault, BadSettings) as error:
        run.outcome = f"the manifest will be checked after the pull: {error}"
        return
    size = _checked_size(found)
    if room is not None and size > room:
        raise NoSpace(
            f"the model's layers have {human(size)}, but its pull may use only {human(room)}; raise "
            "cache.size, or job.stagingSize of the prewarm chart"
        )
    try:
        _prepare(Tree(layout), found)
        output.write_bytes(found.content)
    except OSError as error:
        raise explained(error, layout) from error
    run.outcome = "the manifest is acceptable"


def resolve_artifact(run: Run, *, source: str, config: Path | None, plain_http: bool) -> int:
    """Tell the run a model's digest, and return the size of its layers. Raises PrewarmError."""
    digest, found = _fetch(run, parse_oci_source(source), config=config, plain_http=plain_http)
    run.digest = run.revision = f"sha256:{digest}"
    return _checked_size(found)


def _checked_size(found: Resolved) -> int:
    plan_content(found.manifest)
    return sum({layer.digest: layer.size for layer in found.manifest.layers}.values())


def _fetch(run: Run, model: ModelSource, *, config: Path | None, plain_http: bool) -> tuple[str, Resolved]:
    """Fetch the digest that the reference stands for, and its manifest. If a proxy fails, try without it."""
    try:
        return _fetch_once(run, model, config=config, plain_http=plain_http, through_proxy=True)
    except (NetworkFault, BadSettings):
        if urllib.request.getproxies_environment().keys() & {"http" if plain_http else "https", "all"}:
            with suppress(NetworkFault):
                return _fetch_once(run, model, config=config, plain_http=plain_http, through_proxy=False)
        raise


def _fetch_once(
    run: Run, model: ModelSource, *, config: Path | None, plain_http: bool, through_proxy: bool
) -> tuple[str, Resolved]:
    repository = open_repository(
        run, model, config=config, plain_http=plain_http, through_proxy=through_proxy
    )
    with closing(repository):
        return read_manifest(repository, model)


def open_repository(
    run: Run, model: ModelSource, *, config: Path | None, plain_http: bool, through_proxy: bool = True
) -> Repository:
    """A model's repository, with the credential that `config` has for it. Raises BadSettings."""
    registry, name = registry_of(model)
    credential = Credential()
    if config is not None:
        try:
            credential = find_credential(config.read_bytes(), registry=registry, repository=name)
        except OSError as error:
            raise BadSettings(f"{config} can't be read ({error.strerror})") from error
    context = tls_context(run.settings.ca_file)
    return Repository(
        registry,
        name,
        credential=credential,
        plain_http=plain_http,
        context=context,
        through_proxy=through_proxy,
    )


def read_manifest(repository: Repository, model: ModelSource) -> tuple[str, Resolved]:
    """The digest that a model's reference stands for, and its verified manifest. Raises PrewarmError."""
    registry, _ = registry_of(model)

    def read(digest: str) -> bytes:
        content = repository.manifest(f"sha256:{digest}")
        if hashlib.sha256(content).hexdigest() != digest:
            raise NetworkFault(f"{registry} answers with other bytes than those of sha256:{digest}")
        return content

    content = read(model.digest) if model.digest else _of_tag(repository, model.tag)
    return hashlib.sha256(content).hexdigest(), resolve(content, read)


def _of_tag(repository: Repository, tag: str) -> bytes:
    """A refusal is final, so the page of a proxy or a truncated answer must not pass for the manifest."""
    content = repository.manifest(tag)
    try:
        if "schemaVersion" in parse_object(content, "the answer"):
            return content
    except Refused as error:
        raise NetworkFault(str(error)) from error
    raise NetworkFault("the answer is no manifest")


def _prepare(layout: Tree, found: Resolved) -> None:
    """Keep the pull from copying the other platforms of an index, each of which may hold the model again.

    oras skips a manifest whose file is in the layout, and all that it refers to. Its `--platform` is no
    alternative: the Job is made before anybody knows whether there is an index, and artifacts fail with it.
    """
    layout.make()
    for digest in found.unused:
        os.close(layout.open_file(blob_path(digest), os.O_WRONLY | os.O_CREAT, create_parents=True))
