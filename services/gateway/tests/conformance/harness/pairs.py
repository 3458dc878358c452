"""A model and its fallback, and the ways in which a fallback answers."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from noctaya_api.messages.gateway_usage import ServiceUsage, parse_gateway_usage

from .backend import Call, FakeBackend, Script
from .client import Reply, ask, connected
from .services import ServicesRig, chat

RESPONSES = b"/v1/responses"
OPENING = b'data: {"choices":[{"delta":{"role":"assistant","content":""}}]}\n\n'


@dataclass
class Pair:
    """A model and its fallback."""

    rig: ServicesRig
    model: str
    spare: str

    @property
    def engine(self) -> FakeBackend:
        return self.rig.backends[self.model]

    @property
    def other(self) -> FakeBackend:
        return self.rig.backends[self.spare]

    async def start(self, *, awake: bool = False, spare: dict[str, Any] | None = None, **fields: Any) -> None:
        spare = {"healthy": True, "models": [f"org/{self.spare}"], **(spare or {})}
        await self.rig.add(self.spare, **spare)
        names = [f"org/{self.model}", f"{self.model}-lora"]
        await self.rig.add(self.model, healthy=awake, models=names, fallback=self.spare, **fields)
        await self.rig.shows(self.spare, ready_endpoints=int(spare["healthy"]))
        await self.rig.shows(self.model, ready_endpoints=int(awake), fallback_problem="")

    async def make_spare_remote(self, **fields: Any) -> None:
        self.rig.remove(self.spare)
        self.rig.describe(
            self.spare, remoteUrl=self.other.url + "/v1", models=["theirs"], aliases=["far"], **fields
        )
        await self.rig.shows(self.spare, aliases=("far", *fields.get("aliasRanks", ())))

    async def ask(self, **options: Any) -> Reply:
        return await ask(self.rig.gateway.port, **{"body": chat(self.model), **options})

    async def waits_for_model(self, **options: Any) -> Reply:
        """Send a request, see it wait, and let the model answer."""
        async with connected(self.rig.gateway.port) as client:
            client.request(**{"body": chat(self.model), **options})
            await self.rig.shows(self.model, held=1, activating=True)
            self.engine.set_healthy(True)
            return await client.reply()

    async def usage(self, name: str) -> ServiceUsage:
        page = await self.rig.gateway.ask(
            b"GET", b"/noctaya/usage?service=default/" + name.encode(), body=None
        )
        return parse_gateway_usage(page.data).services[0]

    async def metrics(self) -> str:
        return (await self.rig.gateway.ask(b"GET", b"/metrics", body=None)).data.decode()


def answers(document: dict[str, Any], status: bytes = b"200 OK") -> Script:
    async def script(call: Call) -> None:
        call.reply(json.dumps(document).encode(), status=status)

    return script


async def hangs_up(call: Call) -> None:
    call.wire.close()


async def breaks_after_head(call: Call) -> None:
    call.send_event_stream_head()
    call.wire.close()


async def answers_nothing(call: Call) -> None:
    call.reply(b"")


def streams(*pieces: bytes) -> Script:
    return lambda call: call.stream(pieces)


def in_turn(*scripts: Script) -> Script:
    remaining = iter(scripts)

    async def script(call: Call) -> None:
        await next(remaining)(call)

    return script


BUSY = [answers({"error": "no"}, b"%d No" % status) for status in (401, 429, 503, 529)]
BUSY.append(answers({"error": {"code": 429}}))
FINAL = {
    "500": answers({"error": "no"}, b"500 No"),
    "error in a 200": answers({"error": {"message": "no"}}),
    "error after comments": streams(b": wait\n\n", OPENING, b'data: {"error":{"code":502}}\n\n'),
    "only comments": streams(b": wait\n\n", b"data: [DONE]\n\n"),
    "hangs up": hangs_up,
    "only a head": breaks_after_head,
    "empty": answers_nothing,
}


def marks(reply: Reply) -> tuple[str, str, str]:
    """The answer's model, its service and the reason for a fallback."""
    service, reason = (reply.head.one(f"x-noctaya-{name}") or b"" for name in ("service", "fallback"))
    return reply.json()["model"], service.decode().removeprefix("default/"), reason.decode()


def written(path: Path, text: str) -> str:
    path.write_text(text)
    return str(path)
