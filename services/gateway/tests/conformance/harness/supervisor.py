"""A standby supervisor whose state a test decides. It holds replies back as the real one does."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from typing import Any

from noctaya_api.messages.standby import POLL_SECONDS, Acquisition, Reply, Report, SupervisorState
from noctaya_kit import Listener, eventually, free_ports

from .message import read_body, read_head, render_head
from .wire import Wire, WireEndError


class FakeSupervisor:
    """Begins on standby after a first start; `port` stays the same over stop and start."""

    def __init__(self) -> None:
        self.reply = Reply(
            revision=1,
            state=SupervisorState.STANDBY,
            device="GPU-1",
            acquisition=Acquisition(number=1, wake_seconds=40.0, age_seconds=3600.0, full_start=True),
        )
        self.valid_seconds = 600.0
        self.silent = False
        self.token = b""
        self.reports: list[Report] = []
        self.port = 0
        self.wires: list[Wire] = []
        self._changed = asyncio.Event()
        self._listener = Listener(self._serve)

    def start(self) -> None:
        # A port of the kernel's choice could go to another process after a stop.
        self.port = self._listener.open(self.port or free_ports(1)[0])

    async def stop(self) -> None:
        """Gone, with every connection."""
        await self._listener.stop()
        for wire in self.wires:
            await wire.vanish()

    def say(self, state: str, **fields: Any) -> None:
        """Enter a state, and answer the polls that wait."""
        changes = {"revision": self.reply.revision + 1, "state": SupervisorState(state), "expired": False}
        self.reply = self.reply.model_copy(update=changes | fields)
        self._changed.set()
        self._changed = asyncio.Event()

    def wake(self, **acquisition: Any) -> None:
        """Become awake by a new acquisition."""
        self.say("awake", message="", acquisition=Acquisition(number=self.reply.revision, **acquisition))

    async def hears(self, **fields: Any) -> None:
        """Wait until the last report has these fields."""
        await eventually(lambda: any(_has(report, fields) for report in self.reports[-1:]), what=str(fields))

    async def confirmed(self, **fields: Any) -> None:
        """Wait until the gateway has acted on the present state, and has reported these fields."""
        fields["seen"] = self.reply.revision
        await eventually(lambda: any(_has(report, fields) for report in self.reports), what=str(fields))

    async def _serve(self, accepted: socket.socket) -> None:
        try:
            _, wire = await asyncio.get_running_loop().connect_accepted_socket(Wire, accepted)
        except OSError:
            return
        self.wires.append(wire)
        try:
            with suppress(WireEndError):
                while True:
                    await self._answer(wire)
        finally:
            wire.close()

    async def _answer(self, wire: Wire) -> None:
        head = await read_head(wire, within=3600)
        report = Report.model_validate_json((await read_body(wire, head, response=False)).data)
        if self.token and head.one("authorization") != b"Bearer " + self.token:
            wire.write(render_head(b"HTTP/1.1 401 Unauthorized", [(b"Content-Length", b"0")]))
            return
        self.reports.append(report)
        if report.seen == self.reply.revision:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._changed.wait(), POLL_SECONDS)
        while self.silent:
            await self._changed.wait()
        valid = self.valid_seconds if self.reply.state is SupervisorState.AWAKE else 0.0
        body = self.reply.model_copy(update={"valid_seconds": valid}).to_json().encode()
        if wire.open:
            wire.write(render_head(b"HTTP/1.1 200 OK", [(b"Content-Length", b"%d" % len(body))]) + body)


def _has(report: Report, fields: dict[str, Any]) -> bool:
    return all(getattr(report, name) == value for name, value in fields.items())
