"""The administrative routes of engines, which a client key does not open.

They change or stop the engine, end other clients' requests, or show its configuration, its own key or other
clients' prompts. The routes of all families are refused whatever the engine is, since a standalone gateway
does not know it. This is a deny list because the inference routes of custom engines must pass unlisted.

A route is recognised after any prefix (`--root-path`, `--api-prefix`) and in every spelling that a server or
a proxy before it might read as that route. The target itself is forwarded unchanged.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable
from functools import cache
from typing import Final
from urllib.parse import unquote_to_bytes

from noctaya_gateway.client.request import SAFE_METHODS, Request
from noctaya_gateway.errors import AdminRoute, FixedModel, ReservedSlots

ROUTES: Final[dict[str, tuple[str, ...]]] = {
    "vLLM 0.35.0": (
        *("/sleep", "/wake_up", "/is_sleeping", "/release_kv_cache_memory", "/reset_*_cache"),
        *("/pause", "/resume", "/is_paused", "/abort_requests", "/collective_rpc", "/server_info"),
        *("/*_weight_transfer_engine", "/*_weight_update", "/update_weight*", "/weight_info"),
        *("/weight_checker", "/get_world_size", "/scale_elastic_ep", "/is_scaling_elastic_ep"),
        *("/checkpoint/prepare", "/checkpoint/restore", "/checkpoint/status", "/kv_event_sources"),
        *("/fault_tolerance/**", "/start_profile", "/stop_profile"),
        *("/load_lora_adapter*", "/unload_lora_adapter", "/adapters/**"),
    ),
    "SGLang 1.0.1, beside those that vLLM has too": (
        *("/get_server_info", "/set_internal_state", "/dumper/**", "/configure_logging", "/set_trace_level"),
        *("/abort_request", "/pause_generation", "/continue_generation", "/slow_down", "/pd_role_switch"),
        *("/flush_cache", "/freeze_gc", "/hicache/**", "/unified-cache/**", "/get_hicache_l3_cache_layout"),
        *("/clear_hicache_storage_backend", "/*_memory_occupation", "/*_expert_distribution_record"),
        *("/*_external_corpus", "/list_external_corpora", "/*remote_instance*", "/*_weights_update_group"),
        *("/get_weights_*", "/weights_checker", "/set_lora", "/*merge_lora_weights"),
    ),
    "llama.cpp b9222": ("/slots/**", "/models/load", "/models/unload", "/tools", "/cors-proxy"),
    "Ollama 0.24.0": (
        *("/api/pull", "/api/push", "/api/create", "/api/copy", "/api/delete", "/api/blobs/**"),
        *("/api/me", "/api/signout", "/api/user/**", "/api/experimental/**"),
    ),
    "Text Generation Inference, Text Embeddings Inference": (),
}
"""Refused with any method, by the release that was read. `*` is any text within a segment, `/**` any further
segments or none."""

WRITES: Final = ("/props", "/lora-adapters", "/models")
"""Routes of llama.cpp that clients may read but not write."""

MODEL_CHANGES: Final = (
    *("/api/pull", "/api/create", "/api/copy", "/api/delete", "/api/blobs/**"),
    *("/lora-adapters", "/update_weight*"),
    "/load",  # whisper.cpp
)
"""The routes whose writes make a name answer with another model, or with none."""

_METHODS: Final = SAFE_METHODS | {b"POST", b"PUT", b"PATCH", b"DELETE"}
_MOST_HEADERS: Final = 90
_LONGEST_LINE: Final = 8000
"""Below cpp-httplib's 100 headers of 8,192 bytes, with room for those that the gateway adds."""
_METHOD_OVERRIDES: Final = frozenset((b"x-http-method-override", b"x-http-method", b"x-method-override"))
_MODEL_PATH: Final = b"/v1/models/"
_DECODINGS: Final = 3
"""Times that percent-escapes are decoded: each proxy on the way may do it once."""
_WIDE_ESCAPE: Final = re.compile(rb"%u00([0-9a-f]{2})", re.IGNORECASE)
"""cpp-httplib reads `%u0073` as `s`."""
_SEPARATOR: Final = re.compile(rb"[/\\?#;\x00-\x20\x7f]")
_AMBIGUOUS: Final = re.compile(rb"[\\?#;\x00-\x20\x7f]|/\.\.(?:/|$)")
"""What servers disagree about: some end the path there, skip it, or go up a level."""
_LONGEST_PATH: Final = 2048
"""Bytes of a path that is examined; a longer one is refused."""
_MOST_AMBIGUOUS_SEGMENTS: Final = 32
"""An ambiguous path with more is refused unread, since the search takes quadratic time."""
_MOST_CACHED: Final = 1024
_LONGEST_CACHED: Final = 256


class _RouteSet:
    """Matches decoded lower-case paths against routes."""

    def __init__(self, routes: Iterable[str]) -> None:
        plain, scattered = [], []
        for route in routes:
            names = route.removesuffix("/**").split("/")[1:]
            segments = [re.escape(name).replace(r"\*", "[^/]*") for name in names]
            plain.append("/" + "/".join(segments) + ("/" if route.endswith("/**") else "/$"))
            scattered.append("/" + "/(?:.*/)?".join(segments) + "/")
        self._plain = re.compile("|".join(plain).encode())
        self._scattered = re.compile("|".join(scattered).encode())

    def matches(self, path: bytes) -> bool:
        """True if the path ends in a route, or is ambiguous and has a route's segments anywhere."""
        segments = [part for part in _SEPARATOR.split(path) if part not in (b"", b".")]
        joined = b"/%b/" % b"/".join(segments)
        if not _AMBIGUOUS.search(path):
            return self._plain.search(joined) is not None
        return len(segments) > _MOST_AMBIGUOUS_SEGMENTS or self._scattered.search(joined) is not None


@cache
def _route_sets() -> tuple[_RouteSet, _RouteSet]:
    """Compiled on first use, so that gateways without keys start no slower."""
    return _RouteSet(route for routes in ROUTES.values() for route in routes), _RouteSet(WRITES)


@cache
def admin_routes(allowed: tuple[str, ...] = ()) -> AdminRoutes:
    """One for all services with the same settings."""
    return AdminRoutes(allowed)


class AdminRoutes:
    """Refuses administrative routes, except the `allowed` paths, in which `*` is any text."""

    def __init__(self, allowed: Collection[str] = ()) -> None:
        self.cleared: set[bytes] = set()
        """Cache of targets that pass with any method. A `small_post` to one of them needs no `check`."""
        patterns = (re.escape(path).replace(r"\*", ".*").encode() for path in allowed)
        self._allowed = re.compile(b"|".join(patterns), re.DOTALL)
        self._allows_all = "/*" in allowed

    def check(self, request: Request, models: Collection[str] = ()) -> None:
        """Raises AdminRoute if the request may reach an administrative route. `models` are the service's
        names, which may look like routes in `GET /v1/models/NAME`."""
        if self._allows_all:
            return
        lines = request.passing
        if (
            request.method not in _METHODS
            or len(lines) > _MOST_HEADERS
            or len(b"".join(lines)) > _LONGEST_LINE
        ):
            _refuse_unreadable_head(request)
        if request.target not in self.cleared:
            self._check_target(request, models)

    def _check_target(self, request: Request, models: Collection[str]) -> None:
        raw, _, query = request.target.partition(b"?")
        if len(raw) > _LONGEST_PATH:
            raise AdminRoute(f"A path of more than {_LONGEST_PATH} bytes")
        path = _decoded(raw)
        if _AMBIGUOUS.search(path) or not self._allowed.fullmatch(raw):
            always, writes = _route_sets()
            shows_model = path.startswith(_MODEL_PATH) and _text(path[len(_MODEL_PATH) :]) in models
            reserved = always.matches(path.lower())
            if reserved or writes.matches(path.lower()):
                if (reserved and not shows_model) or not _only_reads(request, query):
                    raise AdminRoute(_text(b"%b %b" % (request.method, raw[:200])))
                return
        if len(self.cleared) >= _MOST_CACHED:
            self.cleared.clear()
        if len(request.target) <= _LONGEST_CACHED:
            self.cleared.add(request.target)


@cache
def _model_changes() -> _RouteSet:
    return _RouteSet(MODEL_CHANGES)


def may_change_model(path: bytes) -> bool:
    """Tell whether a path may reach one of `MODEL_CHANGES`."""
    return len(path) > _LONGEST_PATH or _model_changes().matches(_decoded(path).lower())


def refuse_model_change(request: Request) -> None:
    """Raise FixedModel if a request with an unsafe method may reach one of `MODEL_CHANGES`."""
    raw = request.target.partition(b"?")[0]
    if may_change_model(raw):
        raise FixedModel(_text(b"%b %b" % (request.method, raw[:200])))


@cache
def _slot_actions() -> _RouteSet:
    return _RouteSet(["/slots/*"])


def refuse_slot_action(request: Request) -> None:
    """Raise ReservedSlots if a request may make llama-server save, restore or erase a slot."""
    raw = request.target.partition(b"?")[0]
    if len(request.target) > _LONGEST_PATH or _slot_actions().matches(_decoded(raw).lower()):
        raise ReservedSlots(_text(b"%b %b" % (request.method, raw[:200])))
    _refuse_unreadable_head(request, ReservedSlots)


def is_ambiguous(path: bytes) -> bool:
    """Whether servers may disagree about which route a path, without its query, leads to."""
    return _AMBIGUOUS.search(_decoded(path)) is not None


def _refuse_unreadable_head(request: Request, error: Callable[[str], Exception] = AdminRoute) -> None:
    """Refuse a head that cpp-httplib rejects, since it then reads the body as an unchecked request."""
    if request.method not in _METHODS:
        raise error(f"The method {_text(request.method)}")
    if len(request.passing) > _MOST_HEADERS or max(map(len, request.passing), default=0) > _LONGEST_LINE:
        raise error(f"A request with over {_MOST_HEADERS} headers or one of over {_LONGEST_LINE} bytes")


def _text(data: bytes) -> str:
    return data.decode("utf-8", "replace")


def _decoded(path: bytes) -> bytes:
    for _ in range(_DECODINGS):
        path = unquote_to_bytes(_WIDE_ESCAPE.sub(rb"%\1", path))
    return path


def _only_reads(request: Request, query: bytes) -> bool:
    """Whether the method is safe, and no header or parameter asks a middleware to replace it."""
    overridden = b"_method=" in _decoded(query).lower() or any(
        name.lower() in _METHOD_OVERRIDES for name, _ in request.headers
    )
    return request.method in SAFE_METHODS and not overridden
