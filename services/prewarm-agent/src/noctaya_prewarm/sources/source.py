"""What the transfer needs of a source, and which source a URI means."""

import shlex
import sys
from typing import Protocol, runtime_checkable

from noctaya_api.model_source import ModelSource, ModelSourceError, Scheme, parse_model_source

from noctaya_prewarm.cache.listing import Listing, RemoteFile
from noctaya_prewarm.errors import BadSettings, NotAuthorised
from noctaya_prewarm.http.answers import REMEDY, Denied
from noctaya_prewarm.http.transport import Request
from noctaya_prewarm.process.settings import AgentSettings


class Source(Protocol):
    """A place that models come from. Both methods may be called from any thread."""

    def list(self) -> Listing:
        """Resolve the revision and list its files.

        Raises:
            Retryable: it may work later.
            PrewarmError: it will not.
        """

    def request(self, file: RemoteFile) -> Request:
        """How to ask for a file of the listing, with the credential of this moment. Raises PrewarmError."""


@runtime_checkable
class ModelHub(Protocol):
    """A source that knows how its users get access."""

    def access_advice(self) -> str:
        """What to do when a listed file is refused."""


def denial(source: Source, denied: Denied) -> NotAuthorised:
    """The error for a listed file that is refused, with the source's own advice where it has one."""
    if not isinstance(source, ModelHub):
        return denied.problem
    # The advice comes first, since a reader would miss it behind the file's long URL.
    return NotAuthorised(f"{source.access_advice()}; {str(denied).removesuffix(f'; {REMEDY}')}")


def parse_source(uri: str, settings: AgentSettings) -> ModelSource:
    """What `uri` means.

    Raises:
        BadSettings: it is no URI of a source that is downloaded.
    """
    try:
        source = parse_model_source(uri, endpoint=settings.endpoint)
    except ModelSourceError as error:
        raise BadSettings(str(error)) from error
    if source.scheme not in {Scheme.HF, Scheme.MODELSCOPE, Scheme.S3}:
        raise BadSettings(
            f"{uri} is nothing to download: a claim is mounted as it is, an OCI artifact is pulled and staged"
        )
    return source


def open_source(source: ModelSource, settings: AgentSettings, *, timeout: float = 30.0) -> Source:
    """The source, ready to be asked. Hugging Face gets `timeout` seconds for each request of a listing.

    Raises:
        BadSettings: the extra for it isn't installed.
    """
    try:
        return _open(source, settings, timeout)
    except ImportError as error:
        library = {Scheme.HF: "huggingface_hub", Scheme.MODELSCOPE: "modelscope-hub"}.get(source.scheme)
        if library is None:
            raise
        raise BadSettings(
            f"{error.name} is not installed, which {source.scheme}:// needs: "
            f"{shlex.quote(sys.executable)} -m pip install {library}"
        ) from error


def _open(source: ModelSource, settings: AgentSettings, timeout: float) -> Source:
    # Each source's library costs memory and time that the others must not pay.
    if source.scheme is Scheme.HF:
        from noctaya_prewarm.sources.huggingface import HuggingFace  # noqa: PLC0415

        return HuggingFace(source, settings, timeout=timeout)
    if source.scheme is Scheme.MODELSCOPE:
        from noctaya_prewarm.sources.modelscope import ModelScope  # noqa: PLC0415

        return ModelScope(source, settings)
    from noctaya_prewarm.sources.s3 import Bucket  # noqa: PLC0415

    return Bucket(source, settings)
