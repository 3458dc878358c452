"""The one client for gateways: their pages, and the way to a run's gateway.

What a gateway answers is not trusted, since the owner of its Pod decides it.
"""

from __future__ import annotations

import math
import re
import socket
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException
from json import dumps
from typing import Any, Final, Generic, TypeVar
from urllib.parse import urlencode, urlsplit

from noctaya_api import names
from noctaya_api.gateway_activations import parse_activation_list
from noctaya_api.gateway_services import parse_service_list
from noctaya_api.messages.gateway_usage import GatewayUsage, NotAUsagePage, parse_gateway_usage
from noctaya_api.messages.turns import ActivityReport

from noctaya_cli.errors import ClusterError, NotThere
from noctaya_cli.responses import JSON, LARGEST_TEXT, TIMEOUT, chunks_of
from noctaya_cli.views.demand import MAX_COUNT

T = TypeVar("T")

MAX_KEY_NAME: Final = 253
YEARS: Final = range(1970, 9000)


class InvalidPage(ClusterError):
    """A gateway has answered with something that no gateway says."""


@dataclass(frozen=True)
class Page(Generic[T]):
    """One page of a gateway's operations port. `parse` raises ValueError."""

    path: str
    parse: Callable[[bytes], T]
    largest: int = LARGEST_TEXT
    """Bytes that a Pod may answer with."""


@dataclass(frozen=True)
class Metrics:
    """A page in Prometheus' text format."""

    text: str

    def value(self, name: str, **labels: str) -> float | None:
        """Return the sample with this name and these labels; None if there is none that is a finite number.

        Only the lines of this name are parsed, since a gateway of 1,000 services has megabytes of them.
        """
        from prometheus_client.parser import text_string_to_metric_families  # noqa: PLC0415 - only on clusters

        for line in re.findall(rf"^{name}[ {{].{{1,200}}$", self.text, re.MULTILINE):
            with suppress(ValueError, LookupError, OverflowError):
                for family in text_string_to_metric_families(line):
                    for sample in family.samples:
                        if sample.labels == labels and math.isfinite(sample.value):
                            return sample.value
        return None

    def count(self, name: str, **labels: str) -> int:
        """Return a sample as a whole number; 0 if there is none."""
        return int(self.value(name, **labels) or 0)


def _checked_usage(body: bytes) -> GatewayUsage:
    """Read a page whose numbers can be added and whose times can be shown. Raises NotAUsagePage."""
    page = parse_gateway_usage(body)
    if any(moment.year not in YEARS for moment in (page.started, *(each.since for each in page.services))):
        raise NotAUsagePage("a time is out of range")
    for service in page.services:
        if any(len(name) > MAX_KEY_NAME for name in (service.renamed or {}).values()):
            raise NotAUsagePage("a key's name is too large")
        for each in service.fallback_for or ():
            if max(each.requests, each.input_tokens, each.output_tokens) > MAX_COUNT:
                raise NotAUsagePage("a fallback's count is too large")
        for name, usage in service.keys.items():
            if len(name) > MAX_KEY_NAME or max(vars(usage).values()) > MAX_COUNT:
                raise NotAUsagePage("a key's name or count is too large")
    return page


SERVICES: Final = Page(names.PATH_SERVICES, parse_service_list)
ACTIVITY: Final = Page(names.PATH_ACTIVITY, ActivityReport.model_validate_json)
ACTIVATIONS: Final = Page(names.PATH_ACTIVATIONS, parse_activation_list)
USAGE: Final = Page(names.PATH_USAGE, _checked_usage, largest=32 << 20)
"""With 1,000 services and 100 key names for each, it has some 20 MiB."""
METRICS: Final = Page(names.PATH_METRICS, lambda body: Metrics(body.decode(errors="replace")))
OPENAPI: Final = Page(names.PATH_OPENAPI, lambda body: body.decode(errors="replace"))


class GatewayClient(ABC):
    """Reads one gateway process. With `service`, `NAMESPACE/NAME`, its pages list only that service."""

    def __init__(self, service: str = "") -> None:
        self._query = {"service": service} if service else {}

    def read(self, page: Page[T]) -> T:
        """Read a page. Raises ClusterError."""
        body = self._get(page)
        try:
            return page.parse(body)
        except ValueError as error:
            cause = str(error).partition("\n")[0]
            raise InvalidPage(f"{page.path} gave no valid answer: {cause}") from error

    @abstractmethod
    def post(
        self, path: str, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float
    ) -> Generator[bytes]:
        """Send a request to a model, and yield its answer as it arrives, whatever its status."""

    def cancel(self) -> None:  # noqa: B027 - the API server's client can't be interrupted
        """End a `post` that blocks in another thread, where that is possible."""

    @abstractmethod
    def _get(self, page: Page[Any]) -> bytes: ...


class RunGateway(GatewayClient):
    """The gateway of a `noctaya run`, with its pages at `operations` and a service's API at `url`.

    It does without httpx, which is slow to import.
    """

    def __init__(self, operations: str, *, url: str = "", service: str = "") -> None:
        super().__init__(service)
        self._operations = operations
        self._url = url.removesuffix("/v1")
        self._socket: socket.socket | None = None
        self._is_cancelled = False

    def post(
        self, path: str, body: Mapping[str, Any], headers: Mapping[str, str], timeout: float
    ) -> Generator[bytes]:
        """Ask the service's own address."""
        with self._connection(self._url, timeout) as connection:
            headers = {"content-type": JSON, **headers}
            connection.request("POST", urlsplit(self._url).path + path, dumps(body), headers)
            self._socket = connection.sock
            if not self._is_cancelled:
                yield from chunks_of(connection.getresponse())

    def cancel(self) -> None:
        """Close the connection, so that the request leaves the gateway's queue at once."""
        self._is_cancelled = True
        if self._socket is not None:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    def _get(self, page: Page[Any]) -> bytes:
        if not self._operations:
            raise NotThere("the run names no address for it")
        with self._connection(self._operations, TIMEOUT) as connection:
            connection.request("GET", f"{page.path}?{urlencode(self._query)}".removesuffix("?"))
            with connection.getresponse() as answer:
                if answer.status != 200:
                    error_type = NotThere if answer.status == 404 else ClusterError
                    raise error_type(f"{page.path} answered with status {answer.status}")
                return answer.read()

    @contextmanager
    def _connection(self, url: str, timeout: float) -> Iterator[HTTPConnection]:
        try:
            with closing(HTTPConnection(urlsplit(url).netloc, timeout=timeout)) as connection:
                yield connection
        except (HTTPException, OSError, ValueError) as error:
            cause = str(error) or type(error).__name__
            raise ClusterError(f"the run gave no whole answer: {cause}") from error
