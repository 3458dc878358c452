"""What a client without a valid key costs a gateway with many services, counted in function calls."""

from __future__ import annotations

import gzip
import sys
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
from noctaya_gateway.bodies.members import MemberReader
from noctaya_gateway.client.request import Header, Request
from noctaya_gateway.documents.contents import Added, Changed, Removed
from noctaya_gateway.documents.document import ServiceDocument
from noctaya_gateway.errors import AuthenticationUnavailable, Unauthorized
from noctaya_gateway.routing import access as access_module
from noctaya_gateway.routing.router import RoutingDispatcher
from noctaya_gateway.routing.table import ServiceTable
from noctaya_gateway.settings import GatewaySettings
from noctaya_gateway.wiring import build_gateway

from .described import service

WRONG = ((b"authorization", b"Bearer wrong"),)
GZIP = (b"content-encoding", b"gzip")
BOMB = gzip.compress(b'{"a":[' + b"[1]," * 500_000 + b'1],"model":"m0"}')


class Gateway:
    """A gateway that listens nowhere."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.parts = build_gateway(GatewaySettings(services_dir=folder, access_log="none"))
        assert isinstance(self.parts.services, ServiceTable)
        self.table = self.parts.services
        self.table.give_address = lambda service, address: None
        self.dispatcher = RoutingDispatcher(self.parts.context, self.table)

    def add(
        self, name: str, file: str = "", *, keys: int = 1, hosts: tuple[str, ...] = ()
    ) -> ServiceDocument:
        path = self.folder / file if file else None
        if path is not None:
            path.write_text("".join(f"sk-{file}-{number}\n" for number in range(keys)))
        document = service(name, hosts=hosts)
        changes = {"client_api_key_file": path, "backend_url": "http://engine", "backend_endpoints": "none"}
        document = replace(document, settings=document.settings.model_copy(update=changes))
        self.table.apply([Added(document)])
        return document

    def send(self, client: Mock, target: bytes, body: bytes, *headers: Header, whole: bool = True) -> None:
        length = (b"content-length", b"%d" % (len(body) if whole else 10**8))
        request = Request(b"POST", target, [(b"host", b"gateway"), length, *headers], self.dispatcher.notable)
        exchange = self.dispatcher.open(client, request)
        exchange.begin()
        exchange.body_arrived(body, whole=whole)

    def status(self, body: bytes, *headers: Header, whole: bool = True) -> int | None:
        self.send(client := Mock(), b"/v1/chat/completions", body, *headers, whole=whole)
        return client.send_own.call_args.args[0] if client.send_own.called else None


@pytest.fixture
async def gateway(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Gateway]:
    monkeypatch.setattr(access_module, "RESCAN_INTERVAL", 1e9)
    made = Gateway(tmp_path)
    yield made
    await made.table.stop()
    await made.parts.pools.close()


def calls(work: Callable[[], object]) -> int:
    """Calls of the gateway's own functions, and of built-in ones by them, once the caches are warm."""
    work()
    counted: list[None] = []
    before = sys.getprofile()
    sys.setprofile(lambda frame, *_: counted.append(None) if "noctaya_" in frame.f_code.co_filename else None)
    try:
        work()
    finally:
        sys.setprofile(before)
    return len(counted)


@pytest.mark.parametrize("layout", ["one file", "a file each", "half are open"])
async def test_a_wrong_key_costs_the_same_with_more_services_and_keys(gateway: Gateway, layout: str) -> None:
    def refused() -> None:
        for target in (b"/v1/chat/completions", b"/v1/x?model=m0"):
            gateway.send(Mock(), target, b'{"model":"m0"}', *WRONG)
        gateway.send(Mock(), b"/v1/chat/completions", b"{}", *WRONG)
        if layout != "half are open":
            with pytest.raises(Unauthorized):
                list(gateway.table.list_entries(Mock(target=b"/v1/models", credentials=WRONG)))

    costs = []
    for numbers in (range(50), range(50, 100)):
        for number in numbers:
            file = {
                "one file": "keys",
                "a file each": f"k{number}",
                "half are open": "" if number % 2 else "k",
            }
            gateway.add(f"m{number}", file[layout], keys=numbers.stop)
        costs.append(calls(refused))
    assert costs[0] == costs[1]


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (BOMB, [GZIP]),
        (b'{"a":[' + b"[1]," * 3000 + b'1],"model":"m0","b":[[1]]}', []),
        (b"--b\r\n\r\n\r\n" * 1000, [(b"content-type", b"multipart/form-data; boundary=b")]),
    ],
    ids=["gzip", "json", "form"],
)
async def test_no_body_is_read_before_the_key(gateway: Gateway, body: bytes, headers: list[Header]) -> None:
    gateway.add("m0", "keys")
    assert gateway.status(body, *headers, *WRONG) == 401
    without_body = calls(lambda: gateway.status(b"x", *headers, *WRONG))
    assert calls(lambda: gateway.status(body, *headers, *WRONG)) == without_body


async def test_a_large_body_is_not_awaited_without_a_key(gateway: Gateway) -> None:
    gateway.add("m0", "keys")
    key = (b"x-api-key", b"sk-keys-0")
    assert gateway.status(b'{"a":"', *WRONG, whole=False) == 401
    assert gateway.parts.context.budget.used == 0
    assert gateway.status(b"{}", key) == 400
    (gateway.folder / "keys").write_text("sk-another-one\n")
    assert gateway.status(b'{"a":"', key, whole=False) == 401, "it was valid a moment ago"


async def test_beside_open_services_little_is_inflated_without_a_key(
    gateway: Gateway, monkeypatch: pytest.MonkeyPatch
) -> None:
    gateway.add("m0", "keys")
    gateway.add("open")
    read: list[int] = []
    feed = MemberReader.feed

    def counted(reader: MemberReader, data: bytes) -> None:
        read.append(len(data))
        feed(reader, data)

    monkeypatch.setattr(MemberReader, "feed", counted)
    assert gateway.status(BOMB, GZIP) == 400
    assert sum(read) < 50 * len(BOMB)
    text = b" ".join(b"%d" % number for number in range(50_000))
    assert gateway.status(gzip.compress(b'{"a":"%b","model":"nix"}' % text), GZIP) == 404
    squeezed = gzip.compress(b'{"a":"%b","model":"nix"}' % (b"a" * 500_000))
    assert gateway.status(squeezed, GZIP, (b"x-api-key", b"sk-keys-0")) == 404


async def test_among_many_files_a_revocation_counts_at_once_and_a_new_key_after_a_scan(
    gateway: Gateway, monkeypatch: pytest.MonkeyPatch
) -> None:
    documents = [gateway.add(f"m{number}", f"k{number}") for number in range(access_module.FEW_FILES + 2)]

    def models(key: bytes) -> list[str]:
        return list(gateway.table.access.models(((b"x-api-key", key),)))

    assert models(b"sk-k0-0") == ["m0"]
    (gateway.folder / "k0").write_text("sk-k1-0\n\n")
    with pytest.raises(Unauthorized):
        models(b"sk-k0-0")
    (gateway.folder / "k2").write_text("sk-k1-0\n\n")
    monkeypatch.setattr(access_module, "RESCAN_INTERVAL", 0.0)
    assert models(b"sk-k1-0") == ["m0", "m1", "m2"]
    gateway.table.apply([Removed(documents[1])])
    assert models(b"sk-k1-0") == ["m0", "m2"]
    (gateway.folder / "k3").unlink()
    with pytest.raises(AuthenticationUnavailable):
        models(b"sk-k3-0")
    with pytest.raises(Unauthorized):
        models(b"wrong")


async def test_a_host_follows_the_documents(gateway: Gateway) -> None:
    table = gateway.table
    assert table.by_host(b"chat.test") is None
    first = gateway.add("open", hosts=("chat.test",))
    assert table.by_host(b"chat.test") is table.get("default/open")
    table.apply([Changed(first, replace(first, hosts=()))])
    gateway.add("guarded", "keys", hosts=("chat.test",))
    assert table.by_host(b"chat.test") is table.get("default/guarded")
