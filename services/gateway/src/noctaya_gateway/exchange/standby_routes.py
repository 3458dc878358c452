"""The requests that may reach an engine with standby: inference and reads, with or without keys.

Standby opens the engine's development routes, which its own API key does not guard. Some are GETs, and each
release adds more, so reads are an allow list. The deny list of `admin_routes` applies on top, because a
pattern among the wake paths may match anything.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import unquote_to_bytes

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.catalogue.model_list import MODEL_PATHS
from noctaya_gateway.catalogue.model_names import CHECK_PATHS, LIST_PATH, SHORT_LIST_PATH
from noctaya_gateway.client.request import Request
from noctaya_gateway.errors import AdminRoute, ClosedRoute
from noctaya_gateway.exchange.own_answers import is_show
from noctaya_gateway.exchange.stored import stored_path
from noctaya_gateway.keys.admin_routes import admin_routes, is_ambiguous
from noctaya_gateway.services.inference import InferencePaths

READS: Final = frozenset(
    (
        *CHECK_PATHS,
        *(LIST_PATH, SHORT_LIST_PATH, ollama.TAGS_PATH, ollama.RUNNING_PATH, ollama.VERSION_PATH),
        *(b"/metrics", b"/version", b"/load", b"/tokenizer_info"),  # vLLM
        *(b"/ready", b"/model_info", b"/get_model_info", b"/v1/loads"),  # SGLang
    )
)
SCALE_OUT: Final = (b"/render", b"/derender", b"/inference/v1/generate")
"""Ends of inference paths that vLLM 0.35 serves only because of its development mode."""


def check_standby_route(request: Request, inference: InferencePaths) -> None:
    """Raises ClosedRoute unless the request is for inference, for a stored object, or a known read."""
    path = request.target.partition(b"?")[0]
    try:
        admin_routes().check(request)
    except AdminRoute:
        allowed = False
    else:
        allowed = _is_listed(request, path, inference)
    if not allowed or is_ambiguous(path) or unquote_to_bytes(path).rstrip(b"/").endswith(SCALE_OUT):
        raise ClosedRoute((b"%b %b" % (request.method, path[:200])).decode("utf-8", "replace"))


def _is_listed(request: Request, path: bytes, inference: InferencePaths) -> bool:
    if request.safe and not request.upgrade:
        if path in READS or path.startswith(MODEL_PATHS):
            return True
        if request.method == b"OPTIONS":  # a browser's preflight, which the engine may answer itself
            return inference.ask(b"POST", path)
    asks = inference.ask(request.method, path, request.upgrade != b"")
    return asks or is_show(request) or bool(stored_path(request))
