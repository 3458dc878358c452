"""Real gateways in virtual time. Clients, engines and the exchange of loads are stand-ins without sockets."""

from __future__ import annotations

import asyncio
import json
from collections import deque

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.pool import UpstreamPool
from noctaya_gateway.bodies.budget import BufferBudget
from noctaya_gateway.catalogue.model_names import NO_NAMES
from noctaya_gateway.client.request import Request
from noctaya_gateway.exchange.context import ProxyContext
from noctaya_gateway.exchange.exchange import ServiceDispatcher
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings

HEAD = b"HTTP/1.1 %d X\r\nContent-Length: 2\r\n\r\n{}"


class Engine:
    """Works on `slots` requests at once, each for the `seconds` in its body, and queues the others."""

    def __init__(self, name, slots):
        self.address = Address(name, 80)
        self.slots = slots
        self.is_alive = True
        self.fails = False
        self.got = []
        self.begun = []
        self.most = 0
        self.wires = set()
        self._running = {}
        self._queue = deque()

    def take(self, wire, body):
        self.got.append(body["id"])
        if self.fails:
            asyncio.get_running_loop().call_later(0.001, wire.answer, 500)
            return
        self._queue.append((wire, body))
        self.most = max(self.most, len(self._running) + len(self._queue))
        self._work()

    def drop(self, wire):
        self.wires.discard(wire)
        self._queue = deque(each for each in self._queue if each[0] is not wire)
        if wire in self._running:
            self._running.pop(wire).cancel()
            self._work()

    def kill(self):
        self.is_alive = False
        for wire in sorted(self.wires, key=lambda wire: wire.number):
            wire.abort()

    def _work(self):
        while self.is_alive and self._queue and len(self._running) < self.slots:
            wire, body = self._queue.popleft()
            self.begun.append(body["id"])
            self._running[wire] = asyncio.get_running_loop().call_later(body["seconds"], self._finish, wire)

    def _finish(self, wire):
        del self._running[wire]
        self._work()
        asyncio.get_running_loop().call_later(World.LATENCY, wire.answer, 200)


class Wire(asyncio.Transport):
    def __init__(self, engine, protocol, number):
        super().__init__()
        self._engine, self._protocol, self.number = engine, protocol, number
        engine.wires.add(self)

    def write(self, data):
        self._engine.take(self, json.loads(bytes(data).partition(b"\r\n\r\n")[2]))

    def answer(self, status):
        if not self.is_closing():
            self._protocol.data_received(HEAD % status)

    def begin_stream(self):
        head = b"HTTP/1.1 200 X\r\nContent-Type: text/event-stream\r\n\r\n"
        self._protocol.data_received(head + b"data: {}\n\n")

    def is_closing(self):
        return self not in self._engine.wires

    def abort(self):
        if not self.is_closing():
            self._engine.drop(self)
            asyncio.get_running_loop().call_soon(self._protocol.connection_lost, None)

    close = abort


class Caller:
    """One request's client. `status` is None until the request ends, and 0 if the client has left."""

    def __init__(self, name, number):
        self.name, self.id = name, number
        self.asked_at = asyncio.get_running_loop().time()
        self.seconds = self.status = self.exchange = self._head = None

    def leave(self):
        if self.status is None:
            self._end(0)
            self.exchange.client_gone()

    def send_head(self, status, *_):
        self._head = status

    def finish(self, *_, **__):
        self._end(self._head)

    def send_own(self, status, *_, **__):
        self._end(status)

    def _end(self, status):
        assert self.status is None, "a request ends once"
        self.status, self.seconds = status, asyncio.get_running_loop().time() - self.asked_at

    def _ignore(self, *_, **__):
        pass

    send_body = flush = pause_reading = resume_reading = _ignore


class _Pool(UpstreamPool):
    def _watch_silence(self):
        """There is no socket to ask."""


class Gateway:
    def __init__(self, name, settings, models=NO_NAMES):
        self.name = name
        self.budget = BufferBudget(2**28)
        self.context = ProxyContext(budget=self.budget, max_body=2**20, body_timeout=30)
        self.service = Service(
            ServiceSettings(backend_url="http://h", **settings), timers=self.context.loop, models=models
        )
        self.service.connect(pool=_Pool(idle_seconds=1e9), budget=self.budget)
        self.dispatcher = ServiceDispatcher(self.context, self.service)
        self.callers = []

    def is_at_rest(self):
        service, room = self.service, self.service.room
        load = room.load(waiting=len(service.line))
        taken = (room.running, room.clients.open, load.running, load.waiting, service.admission.pending)
        return not any((*taken, self.budget.used, self.context.exchanges))


class World:
    """Gateways in front of the same engines. They learn of replicas and of each other ten times a second."""

    LATENCY = 0.002

    def __init__(self, gateways=1, **settings):
        self._settings = {"max_queue": 5000, **settings}
        self.loop = asyncio.get_running_loop()
        self.loop.create_connection = self._connect
        self.gateways = [Gateway(f"gateway{number}", self._settings) for number in range(gateways)]
        self.engines = []
        self.callers = []
        self.has_scaler = True
        self._wires = 0
        self._sync()

    def add_engine(self, slots):
        self.engines.append(Engine(f"engine{len(self.engines)}", slots))
        return self.engines[-1]

    def restart(self, index):
        former = self.gateways[index]
        self.gateways[index] = Gateway(former.name + "'", self._settings)
        for caller in reversed(former.callers):
            caller.leave()
        assert former.is_at_rest()
        former.service.close()

    def ask(self, client, seconds, gateway=0, **members):
        caller, through = Caller(client, len(self.callers)), self.gateways[gateway]
        self.callers.append(caller)
        through.callers.append(caller)
        body = json.dumps({"id": caller.id, "seconds": seconds, **members}).encode()
        headers = [(b"Host", b"h"), (b"User-Agent", client.encode()), (b"Content-Length", b"%d" % len(body))]
        request = Request(b"POST", b"/v1/chat/completions", headers, through.dispatcher.notable)
        caller.exchange = through.dispatcher.open(caller, request)
        caller.exchange.begin()
        caller.exchange.body_arrived(body, True)
        return caller

    async def settle(self, within=3000):
        """Wait until all requests have ended, and return the seconds that this took."""
        began = self.loop.time()
        while any(caller.status is None for caller in self.callers):
            assert self.loop.time() < began + within, "a request starves"
            await asyncio.sleep(0.05)
        assert all(gateway.is_at_rest() for gateway in self.gateways)
        return self.loop.time() - began

    def _sync(self):
        self.loop.call_later(0.1, self._sync)
        alive = [engine for engine in self.engines if engine.is_alive]
        loads = {each.name: each.service.room.load(waiting=len(each.service.line)) for each in self.gateways}
        for gateway in self.gateways:
            service = gateway.service
            peers = {name: load for name, load in loads.items() if name != gateway.name and self.has_scaler}
            service.room.set_peers(gateway.name, peers)
            service.balancer.set_addresses([engine.address for engine in alive])
            for engine in alive:
                service.room.set_limit(engine.address, engine.slots)
                service.balancer.mark(engine.address, ready=True)

    async def _connect(self, factory, host, *_, **__):
        (engine,) = (each for each in self.engines if each.address.host == host)
        await asyncio.sleep(self.LATENCY)
        if not engine.is_alive:
            raise ConnectionRefusedError
        self._wires += 1
        protocol = factory()
        wire = Wire(engine, protocol, self._wires)
        protocol.connection_made(wire)
        return wire, protocol
