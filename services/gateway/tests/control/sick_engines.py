"""A whole service in virtual time, with health checks and probes, before engines that can go bad."""

import asyncio
import json

from noctaya_api.messages.probe import ProbeNotice
from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.client.request import Request
from noctaya_gateway.reports.status import _listed
from noctaya_service.process.supervisor import Supervisor

from .servers import status
from .virtual import Caller, Gateway

CHAT = "/v1/chat/completions"
STREAM_HEAD = b"HTTP/1.1 200 X\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"


def replies(code, document=None, after=0.01):
    async def script(wire):
        await asyncio.sleep(after)
        wire.send(status(code, "content-type: application/json", body=json.dumps(document or {}).encode()))

    return script


def streams(*pieces, pause=0.01):
    async def script(wire):
        wire.send(STREAM_HEAD)
        for piece in (*pieces, b""):
            await asyncio.sleep(pause)
            wire.send(b"%x\r\n%b\r\n" % (len(piece), piece))

    return script


def by_path(codes, otherwise=404):
    return lambda wire: replies(codes.get(wire.path, otherwise))(wire)


async def hangs(wire):
    pass


class Engine:
    """`script` answers clients and probes, unless a client has its own."""

    def __init__(self, host):
        self.address = f"{host}:80"
        self.script = replies(200)
        self.scripts = {}
        self.documents = {"/health": {}}
        self.pages = {}
        """Scripts in place of documents."""
        self.probes = []
        self.clients = []

    def script_for(self, wire):
        if script := self.pages.get(wire.path.partition("?")[0]):
            return script
        if wire.body is None or wire.path == "/api/show":
            return replies(200 if wire.path in self.documents else 404, self.documents.get(wire.path))
        if wire.client == "noctaya-gateway":
            self.probes.append(wire)
        else:
            self.clients.append(wire.client)
        return self.scripts.get(wire.client, self.script)


class Wire(asyncio.Transport):
    def __init__(self, engine, protocol):
        super().__init__()
        self._engine = engine
        self._task = None
        self._is_closed = False
        self._protocol = protocol

    def write(self, data):
        head, _, body = bytes(data).partition(b"\r\n\r\n")
        self.path = head.split()[1].decode()
        self.client = head.lower().partition(b"user-agent: ")[2].split()[0].decode()
        self.body = body or None
        self._task = asyncio.create_task(self._engine.script_for(self)(self))

    def send(self, data):
        self._protocol.data_received(data)

    def is_closing(self):
        return self._is_closed

    def abort(self):
        if self._task is not None:
            self._task.cancel()
        if not self._is_closed:
            self._is_closed = True
            asyncio.get_running_loop().call_soon(self._protocol.connection_lost, None)

    close = abort


class Scene:
    def __init__(self, folder):
        self._folder = folder
        self._engines = {host: Engine(host) for host in ("127.0.0.1", "127.0.0.2", "h")}
        self.engine, self.other, self.backup = self._engines.values()

    async def start(self, replicas=1, **settings):
        asyncio.get_running_loop().create_connection = self._connect
        usual = {
            "backend_endpoints": ",".join(each.address for each in (self.engine, self.other)[:replicas]),
            "running_replicas_file": self._folder / "running",
            "probe_interval": 10,
            "stall_timeout": 20,
        }
        self._gateway = Gateway("gateway", usual | settings, ModelNames(("m",)))
        self.service = self._gateway.service
        self.service.start(Supervisor())
        await asyncio.sleep(1)

    def ask(self, client="chat", path=CHAT, text="a", stream=False):
        caller = Caller(client, 0)
        body = b'{"model":"m","messages":[{"role":"user","content":"%b"}]}' % text.encode()
        if stream:
            body = b'{"stream":true,' + body[1:]
        headers = [(b"Host", b"h"), (b"User-Agent", client.encode()), (b"Content-Length", b"%d" % len(body))]
        dispatcher = self._gateway.dispatcher
        caller.exchange = dispatcher.open(
            caller, Request(b"POST", path.encode(), headers, dispatcher.notable)
        )
        caller.exchange.begin()
        caller.exchange.body_arrived(body, True)
        return caller

    async def ask_in_turn(self, count, *, seconds=0.5, **request):
        """Send requests one after another. Each client leaves after `seconds`."""
        for _ in range(count):
            caller = self.ask(**request)
            await asyncio.sleep(seconds)
            caller.leave()

    def notify(self, *closed):
        notice = ProbeNotice(closed={engine.address: "case" for engine in closed})
        (self._folder / "running-probe").write_text(notice.text())
        self.report()

    def report(self):
        return _listed(self.service, {})

    async def after(self, seconds):
        """Return the stage and symptom of the suspects after so long."""
        await asyncio.sleep(seconds)
        return " ".join(
            word for each in self.report().suspects for word in (each.stage, each.symptom) if word
        )

    async def _connect(self, factory, host, *_, **__):
        protocol = factory()
        wire = Wire(self._engines[host], protocol)
        protocol.connection_made(wire)
        return wire, protocol
