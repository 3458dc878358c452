"""Hugging Face: its own client resolves the revision and lists the files; the files are fetched by us."""

import http.client
import logging
import ssl
from contextlib import closing
from typing import Any

import httpx2
from huggingface_hub import HfApi, constants, hf_hub_url, set_client_factory
from huggingface_hub.errors import (
    GatedRepoError,
    HfHubHTTPError,
    HFValidationError,
    OfflineModeIsEnabled,
    RepositoryNotFoundError,
    RevisionNotFoundError,
)
from huggingface_hub.hf_api import RepoFile
from noctaya_api.model_source import ModelSource

from noctaya_prewarm.cache.digest import Digest, Kind
from noctaya_prewarm.cache.listing import Listing, RemoteFile
from noctaya_prewarm.cache.safe_path import safe_path
from noctaya_prewarm.errors import BadSettings, NetworkFault, NotAuthorised, NotFound
from noctaya_prewarm.http.answers import UNREADABLE, explanation
from noctaya_prewarm.http.dial import connect, origin_of, printable, shown
from noctaya_prewarm.http.retry import Retryable, asked_pause
from noctaya_prewarm.http.transport import Request
from noctaya_prewarm.http.trust import tls_context
from noctaya_prewarm.process.secret import SecretDir, token_from_environment, token_place
from noctaya_prewarm.process.settings import AgentSettings

_LATER = frozenset({408, 429})


class _Transport(httpx2.BaseTransport):
    """Sends the library's requests over our connections, so that a listing takes the way of its download.

    Left to itself, the library fails on any proxy variable that it doesn't understand, even an unused one.
    """

    def __init__(self, context: ssl.SSLContext, *, timeout: float) -> None:
        self._context = context
        self._timeout = timeout

    def handle_request(self, request: httpx2.Request) -> httpx2.Response:
        """Raises as `connect` does."""
        url = str(request.url)
        connection = connect(origin_of(url), context=self._context, timeout=self._timeout)
        headers = {**connection.headers(), **request.headers}
        with closing(connection.http) as server:
            try:
                server.request(request.method, connection.target(url), request.read() or None, headers)
                with server.getresponse() as response:
                    body = httpx2.ByteStream(response.read())
                    lines = [(key.encode(), value.encode("latin-1")) for key, value in response.getheaders()]
            except (OSError, http.client.HTTPException) as error:
                raise Retryable(f"{shown(url)}: {printable(error) or type(error).__name__}") from error
        return httpx2.Response(response.status, headers=lines, stream=body)


class HuggingFace:
    """One repository of the Hugging Face Hub or of a mirror of it.

    The token is that of the Secret (`token` or `HF_TOKEN`), else the file of HF_TOKEN_PATH, else HF_TOKEN or
    HUGGING_FACE_HUB_TOKEN.
    """

    def __init__(self, source: ModelSource, settings: AgentSettings, *, timeout: float) -> None:
        self._repository = source.repository
        self._revision = source.revision or constants.DEFAULT_REVISION
        self._endpoint = (source.endpoint or constants.ENDPOINT).rstrip("/")
        self._secret = SecretDir(settings.secret_dir)
        # A line for each request says nothing that the listing doesn't.
        logging.getLogger("httpx2").setLevel(logging.WARNING)
        # For its telemetry the library would first ask huggingface.co, even if the endpoint is a mirror.
        constants.HF_HUB_DISABLE_TELEMETRY = True
        transport = _Transport(tls_context(settings.ca_file), timeout=timeout)
        set_client_factory(lambda: httpx2.Client(transport=transport, trust_env=False, follow_redirects=True))

    def list(self) -> Listing:
        """The files of the revision's commit. Errors as `Source.list`."""
        api = HfApi(endpoint=self._endpoint, token=self._token() or False)
        try:
            commit = api.model_info(self._repository, revision=self._revision).sha
            if not commit or not isinstance(commit, str):
                raise NetworkFault(f"{self._endpoint} does not tell the commit of {self._revision}")
            entries = list(api.list_repo_tree(self._repository, recursive=True, revision=commit))
        except HFValidationError as error:
            raise BadSettings(f"hf://{self._repository} is no repository id: {error}") from error
        except OfflineModeIsEnabled as error:
            raise BadSettings("HF_HUB_OFFLINE is set; a prewarm needs the hub") from error
        except HfHubHTTPError as error:
            raise self._failure(error) from error
        except (httpx2.TransportError, OSError) as error:
            raise Retryable(f"{self._endpoint} can't be reached: {error or type(error).__name__}") from error
        except UNREADABLE as error:
            raise self._unreadable(error) from error
        try:
            files = tuple(_file(entry, commit) for entry in entries if isinstance(entry, RepoFile))
        except UNREADABLE as error:
            raise self._unreadable(error) from error
        return Listing(revision=commit, files=files)

    def request(self, file: RemoteFile) -> Request:
        """The hub's URL of the file at the listed commit, which `pin` holds."""
        url = hf_hub_url(self._repository, str(file.path), revision=file.pin, endpoint=self._endpoint)
        token = self._token()
        return Request(url=url, credentials={"Authorization": f"Bearer {token}"} if token else {})

    def access_advice(self) -> str:
        """What to do about a gated model, whose files everyone may list."""
        accept = f"accept its conditions at {self._endpoint}/{self._repository}"
        if not self._token():
            return f"the model is gated: {accept}, and {self._how_to_give_token()}"
        return (
            f"the model is gated and {self._token_origin()} does not open it: {accept} with the token's "
            "account, wait until access is granted, and let the token read gated repositories"
        )

    def _how_to_give_token(self) -> str:
        return f"set {token_place('HF_TOKEN')} to a token from {self._endpoint}/settings/tokens"

    def _token_origin(self) -> str:
        if self._secret:
            return "the token in the Secret of model.source.secretRef"
        if token_from_environment(variable="", path_variable="HF_TOKEN_PATH"):
            return "the token in the file HF_TOKEN_PATH"
        return "HF_TOKEN" if token_from_environment(variable="HF_TOKEN") else "HUGGING_FACE_HUB_TOKEN"

    def _token(self) -> str:
        if self._secret:
            return self._secret.need("token", "HF_TOKEN")
        found = token_from_environment(variable="HF_TOKEN", path_variable="HF_TOKEN_PATH")
        # The variable's name in older runtimes' environments.
        return found or token_from_environment(variable="HUGGING_FACE_HUB_TOKEN")

    def _unreadable(self, error: Exception) -> NetworkFault:
        return NetworkFault(
            f"{self._endpoint} lists {self._repository}@{self._revision} in a way that is not the hub's "
            f"({type(error).__name__}); check the endpoint"
        )

    def _failure(self, error: HfHubHTTPError) -> Exception:
        response: Any = error.response
        status: int = response.status_code
        headers = {name.lower(): value for name, value in response.headers.items()}
        text = (
            f"{self._endpoint} answers {status}{explanation(headers)} for {self._repository}@{self._revision}"
        )
        if status in _LATER or status >= 500:
            return Retryable(text, after=asked_pause(headers))
        if isinstance(error, GatedRepoError):
            return NotAuthorised(f"{self.access_advice()}; {text}")
        if status in {401, 403}:
            return NotAuthorised(f"{text}; {self._listing_advice(status)}")
        if isinstance(error, RevisionNotFoundError):
            return NotFound(f"{text}; check the revision after the @")
        if isinstance(error, RepositoryNotFoundError) or status == 404:
            private = (
                f"; if the model is private, {self._token_origin()} can't read it" if self._token() else ""
            )
            return NotFound(f"{text}; check the name and the revision{private}")
        return NetworkFault(text)

    def _listing_advice(self, status: int) -> str:
        if not self._token():
            return (
                "check the name, since the hub answers so for unknown names, too; if the model is private, "
                f"{self._how_to_give_token()}"
            )
        if status == 401:
            return (
                f"{self._token_origin()} is invalid or has expired: replace it with one from "
                f"{self._endpoint}/settings/tokens, or remove it if the model is public"
            )
        return f"check the name, and that {self._token_origin()} may read this repository"


def _file(entry: RepoFile, commit: str) -> RemoteFile:
    if entry.lfs is not None:
        digest = Digest(kind=Kind.SHA256, value=entry.lfs.sha256)
        return RemoteFile(path=safe_path(entry.path), size=entry.lfs.size, digest=digest, pin=commit)
    digest = Digest(kind=Kind.GIT_SHA1, value=entry.blob_id)
    return RemoteFile(path=safe_path(entry.path), size=entry.size, digest=digest, pin=commit)
