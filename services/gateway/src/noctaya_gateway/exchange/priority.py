"""Gives an engine that orders its queue by priority the priority of a request, where that engine reads it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

import msgspec

from noctaya_gateway.bodies.members import BYTE_ORDER_MARK
from noctaya_gateway.bodies.outer_members import read_members
from noctaya_gateway.client.wire import without
from noctaya_gateway.errors import BadRequest
from noctaya_gateway.exchange.tokens.reports import UNREADABLE
from noctaya_gateway.exchange.tokens.request import engine_path

if TYPE_CHECKING:
    from noctaya_gateway.exchange.transaction import Transaction
    from noctaya_gateway.services.service import Service


class _Dialect(NamedTuple):
    light: bytes
    heavy: bytes
    body_paths: frozenset[bytes]
    """The routes that read a priority only from the body."""
    header: bytes = b""
    """Overrides the body on the other routes."""


_COMMON_PATHS: Final = frozenset((b"/v1/embeddings", b"/classify", b"/invocations"))
_VLLM_PATHS: Final = _COMMON_PATHS | {
    *(b"/rerank", b"/v1/rerank", b"/v2/rerank", b"/score", b"/v1/score", b"/pooling", b"/v2/embed"),
    *(b"/v1/chat/completions/batch", b"/generative_scoring"),
}
_SGLANG_PATHS: Final = _COMMON_PATHS | {
    *(b"/v1/chat/completions", b"/v1/completions", b"/v1/responses"),
    *(b"/v1/classify", b"/generate", b"/encode"),
}
_DIALECTS: Final = {
    "vllm": _Dialect(light=b"0", heavy=b"1", body_paths=_VLLM_PATHS, header=b"x-vllm-priority"),
    # Heavy work has the default, so that no client gains by Anthropic's route, which takes no priority.
    "sglang": _Dialect(light=b"1", heavy=b"0", body_paths=_SGLANG_PATHS),
}


def with_priority(
    transaction: Transaction, parts: list[bytes], service: Service, *, is_heavy: bool
) -> tuple[list[bytes], list[bytes]]:
    """Return the header lines and the body to send. The request stays as it is, since it may go elsewhere."""
    dialect, lines = _DIALECTS[service.settings.engine_priorities], transaction.request.passing
    others, is_whole = without(lines, (dialect.header,)), transaction.body.whole
    if not service.models.description.ignores_client_priorities:
        may_have_own = len(others) < len(lines) or not is_whole
        if may_have_own or _members_with_priority(b"".join(parts)):
            return lines, parts
    value = dialect.heavy if is_heavy else dialect.light
    if dialect.header:
        others.append(b"%b: %b" % (dialect.header, value))
    if is_whole and engine_path(transaction.request.target) in dialect.body_paths:
        return others, _with_member(parts, value)
    return others, parts


def _with_member(parts: list[bytes], value: bytes) -> list[bytes]:
    """Set `priority` in a JSON object, and leave any other body for the engine to judge."""
    body = b"".join(parts).removeprefix(BYTE_ORDER_MARK).strip()
    if not (body.startswith(b"{") and body.endswith(b"}") and b'"' in body):
        return parts
    if members := _members_with_priority(body):  # front ends in Rust refuse a repeated member
        return [msgspec.json.encode(members | {"priority": msgspec.Raw(value)})]
    return [b"".join((memoryview(body)[:-1], b',"priority":%b}' % value))]


def _members_with_priority(body: bytes) -> dict[str, msgspec.Raw]:
    """Return the members of a JSON object if `priority` is among them; else none."""
    if b'"priority"' not in body:
        return {}
    try:
        members = read_members(body.removeprefix(BYTE_ORDER_MARK))
    except (BadRequest, *UNREADABLE):
        return {}
    return members if "priority" in members else {}
