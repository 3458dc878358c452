"""Who may use the page's server: the page itself, on loopback, with the token.

The token is in the fragment of the page's URL, which browsers never send, and comes back in a header. There
is no cookie, so a browser adds no credential to the requests of another site.
"""

from __future__ import annotations

import re
from secrets import compare_digest
from typing import Final

from noctaya_service.keys.bearer import bearer_token
from starlette.datastructures import Headers, MutableHeaders
from starlette.responses import JSONResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

API: Final = "/api/"
"""Everything else is a file of the package, and needs no token."""
LOOPBACK: Final = re.compile(r"(127\.0\.0\.1|localhost)(:\d{1,5})?")
"""Any port, for `ssh -L`. Other names are refused, since a site can make its own resolve to loopback."""
HEADERS: Final = {
    "content-security-policy": (
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    ),
    "x-frame-options": "DENY",
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}


def error_response(status: int, message: str) -> JSONResponse:
    """An error in OpenAI's form, so that the page reads ours like those of a gateway."""
    return JSONResponse({"error": {"message": message.encode(errors="replace").decode()}}, status)


def refusal(path: str, headers: Headers, token: str) -> JSONResponse | None:
    """The answer to a request that is not the page's own; None for one that may pass."""
    host = headers.get("host", "")
    if not LOOPBACK.fullmatch(host):
        return error_response(403, "this page is served only as 127.0.0.1 or localhost")
    if not path.startswith(API):
        return None
    own = f"http://{host}"
    if headers.get("origin", own) != own or headers.get("sec-fetch-site", "same-origin") != "same-origin":
        return error_response(403, "requests of other sites are refused")
    if not compare_digest(bearer_token(headers.get("authorization", "").encode()), token.encode()):
        return error_response(401, "the token is missing or old: open the address that `noctaya ui` printed")
    return None


def guarded(app: ASGIApp, token: str) -> ASGIApp:
    """`app` behind `refusal`, with `HEADERS` on every answer."""

    async def guard(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                MutableHeaders(scope=message).update(HEADERS)
            await send(message)

        refused = refusal(scope["path"], Headers(scope=scope), token)
        await (refused or app)(scope, receive, send_with_headers)

    return guard
