"""Every refusal the gateway makes itself, as a type.

One error carries all that any place needs to know about it: the HTTP status, the OpenAI-style `code`
and `type`, headers that go with it (`Retry-After`, `WWW-Authenticate`), and the `reason` under which it
is counted in `noctaya_gateway_rejections_total` (None when it is not counted there). Rendering happens in
`responses`; nothing else decides how a failure looks on the wire.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable

INVALID_REQUEST = "invalid_request_error"
AUTHENTICATION = "authentication_error"
PERMISSION = "permission_error"
RATE_LIMIT = "rate_limit_error"
SERVER = "server_error"

LISTED_NAMES = 20
"""Models that an error lists at most."""

Headers = tuple[tuple[bytes, bytes], ...]


def retry_after(seconds: int) -> Headers:
    """The `Retry-After` header for a whole number of seconds."""
    return ((b"retry-after", b"%d" % seconds),)


STORE_ADVICE = (
    "Use `noctaya add` or `noctaya remove`, or edit the models file; a cluster has `noctaya deploy`."
)


class GatewayError(Exception):
    """A request the gateway answers itself, with everything needed to say so."""

    status: int = 500
    code: str = "internal_error"
    type: str = SERVER
    reason: str | None = None
    param: str | None = None
    """The member of the request that is wrong, where that is known."""
    invites_retry = False
    """Whether the client is expected back once the model has started."""

    def __init__(self, message: str, *, headers: Headers = ()) -> None:
        super().__init__(message)
        self.message = message
        self.headers = headers

    @property
    def retry_seconds(self) -> int:
        """The value of its `Retry-After`; 0 without one."""
        return int(dict(self.headers).get(b"retry-after", 0))

    @property
    def closes_connection(self) -> bool:
        """Whether the client's connection can't take another request after this error."""
        return (b"connection", b"close") in self.headers


class BadRequest(GatewayError):
    """The request breaks HTTP in a way that can't be passed on (400)."""

    status, code, type = 400, "bad_request", INVALID_REQUEST


class ModelRequired(GatewayError):
    """The request names no model where several are served (400); `names` are those there are."""

    status, code, type, param = 400, "model_required", INVALID_REQUEST, "model"

    def __init__(self, fault: str, names: Iterable[str], *, in_body: bool = False) -> None:
        listed = list(itertools.islice(names, LISTED_NAMES + 1))
        more = ", and others that GET /v1/models lists" if len(listed) > LISTED_NAMES else ""
        served = ", ".join(listed[:LISTED_NAMES]) + more if listed else "none"
        other_way = "" if in_body else ", or add ?model=NAME to the URL"
        super().__init__(f"{fault} Set `model` in the body{other_way}. Available models: {served}.")


class WrongTask(GatewayError):
    """The path needs another kind of model, such as an embedder (400); nothing was woken."""

    status, code, type, param = 400, "wrong_task", INVALID_REQUEST, "model"


class InputTooLong(GatewayError):
    """A text to embed or to rank has more tokens than the model takes (400). A count of 0 is unknown."""

    status, code, type = 400, "context_length_exceeded", INVALID_REQUEST

    def __init__(self, tokens: int, limit: int) -> None:
        length = f"has {tokens} tokens" if tokens else "is too long"
        most = f"at most {limit} tokens" if limit else "no more than its context"
        super().__init__(f"The input {length}, and the model takes {most}. Shorten or split the input.")
        self.tokens = tokens
        self.limit = limit


class HeadTooLarge(GatewayError):
    """The request head does not end within the bytes accepted for it (431)."""

    status, code, type = 431, "request_head_too_large", INVALID_REQUEST

    def __init__(self, limit: int, unit: str = "bytes") -> None:
        super().__init__(
            f"The request's headers exceed the limit of {limit} {unit}.",
            headers=((b"connection", b"close"),),
        )


class Unauthorized(GatewayError):
    """No credential, or none that is known (401 with a challenge)."""

    status, code, type, reason = 401, "invalid_api_key", AUTHENTICATION, "unauthorized"

    def __init__(self, message: str = "The API key is missing or not valid for this service.") -> None:
        super().__init__(message, headers=((b"www-authenticate", b'Bearer realm="noctaya"'),))


class AdminRoute(GatewayError):
    """A key without `admin=true` asked for an administrative route of an engine (403)."""

    status, code, type, reason = 403, "admin_route", PERMISSION, "admin_route"

    def __init__(self, request: str) -> None:
        super().__init__(
            f"{request} may reach an admin route of the engine, which needs an admin key. Use a key with "
            "admin=true, or add the path to the runtime's allowedAdminPaths."
        )


class LimitedKey(GatewayError):
    """A key that is limited to some models asked for what may reach another one (403)."""

    status, code, type, reason = 403, "admin_route", PERMISSION, "admin_route"

    def __init__(self, what: str) -> None:
        super().__init__(f"This API key is limited to some models, so it can't use {what}.")


class ClosedRoute(GatewayError):
    """A service with standby was asked for more than inference or a read (403)."""

    status, code, type, reason = 403, "admin_route", PERMISSION, "admin_route"

    def __init__(self, request: str) -> None:
        super().__init__(
            f"{request} is refused. Standby switches on the development routes of this model's engine, "
            "so only inference and reads are allowed, with any key. To allow another path for inference, "
            "add it to the runtime's wakePaths."
        )


class FixedModel(GatewayError):
    """A request would change or remove a model that is defined elsewhere (403)."""

    status, code, type, reason = 403, "admin_route", PERMISSION, "admin_route"

    def __init__(self, request: str) -> None:
        super().__init__(
            f"{request} is refused, because it would change a model that Noctaya manages. {STORE_ADVICE}"
        )


class ReservedSlots(GatewayError):
    """A request may reach the files of a prompt cache on disk (403)."""

    status, code, type, reason = 403, "admin_route", PERMISSION, "admin_route"

    def __init__(self, request: str) -> None:
        super().__init__(
            f"{request} is refused, because it may reach saved conversations. With promptCacheDisk, "
            "only Noctaya saves and restores this model's slots."
        )


class StaysLoaded(GatewayError):
    """A client of Ollama may not unload a model (403)."""

    status, code, type, reason = 403, "admin_route", PERMISSION, "admin_route"

    def __init__(self, name: str, *, needs_admin: bool) -> None:
        cause = "only a key with admin=true unloads it" if needs_admin else "no request unloads it here"
        super().__init__(
            f"The model stays loaded until its idle time is over, because {cause}. "
            f"`noctaya stop {name or 'MODEL'}` stops it now."
        )


class AuthenticationUnavailable(GatewayError):
    """The key file can't be read just now: no client is let in, and no challenge is sent (503)."""

    status, code, reason = 503, "authentication_unavailable", "authentication_unavailable"

    def __init__(
        self, message: str = "The API keys cannot be read at the moment. Try again shortly."
    ) -> None:
        super().__init__(message)


class ModelNotFound(GatewayError):
    """`GET /v1/models/{id}` for an id this service does not serve (404)."""

    status, code, type = 404, "model_not_found", INVALID_REQUEST


class UnknownModel(ModelNotFound):
    """A request names a model that no service has, or none that its key may use (404)."""

    param = "model"


class ServiceRemoved(ModelNotFound):
    """The request's service was removed before the request reached a replica (404)."""

    def __init__(self, name: str) -> None:
        super().__init__(f"The service {name!r} has been removed.")


class ObjectNotFound(GatewayError):
    """No running model that the key may use holds the stored response or job (404)."""

    status, code, type = 404, "not_found", INVALID_REQUEST

    def __init__(self, path: str, *, on_standby: bool = False) -> None:
        why = (
            "This model is on standby, and only a request for inference wakes it."
            if on_standby
            else "Stored responses and jobs are lost when a model stops."
        )
        super().__init__(f"{path} was not found on any running model that this request may use. {why}")


class LookupUnavailable(GatewayError):
    """The replica that holds a stored response or job can't be found just now (503)."""

    status, code, reason = 503, "lookup_unavailable", "lookup_unavailable"

    def __init__(self, message: str) -> None:
        super().__init__(message, headers=retry_after(1))


class UseHttp(GatewayError):
    """A WebSocket for the Responses API can't be served; on this status Codex falls back to HTTP (426)."""

    status, code, type = 426, "use_http", INVALID_REQUEST

    def __init__(self, why: str) -> None:
        super().__init__(f"{why} Send the request as POST over HTTP.")


class PageNotFound(GatewayError):
    """An operational endpoint that this port does not serve, or one about an unknown service (404)."""

    status, code, type = 404, "not_found", INVALID_REQUEST


class MethodNotAllowed(GatewayError):
    """An operational endpoint was asked with a method it does not have (405)."""

    status, code, type = 405, "method_not_allowed", INVALID_REQUEST

    def __init__(self, message: str = "This endpoint answers GET and HEAD only.") -> None:
        super().__init__(message, headers=((b"allow", b"GET, HEAD"),))


class BodyTimeout(GatewayError):
    """The request body did not arrive in time (408); the connection is closed after the answer."""

    status, code, type = 408, "body_timeout", INVALID_REQUEST

    def __init__(self, message: str = "The request body did not arrive in time.") -> None:
        super().__init__(message, headers=((b"connection", b"close"),))


class RequestTooLarge(GatewayError):
    """The request body is, or says it is, larger than NOCTAYA_MAX_BODY_BYTES (413)."""

    status, code, type = 413, "request_too_large", INVALID_REQUEST

    def __init__(self, limit: int) -> None:
        super().__init__(f"The request body is larger than the limit of {limit} bytes.")


class QueueFull(GatewayError):
    """All admission slots are taken (429, Retry-After 5 by contract)."""

    status, code, type, reason = 429, "queue_full", RATE_LIMIT, "queue_full"
    invites_retry = True

    def __init__(self, limit: int) -> None:
        super().__init__(
            f"The model has reached its limit of {limit} running and waiting requests.",
            headers=retry_after(5),
        )


class RateLimitExceeded(GatewayError):
    """The key has used up its requests or tokens for now (429); nothing was taken or woken."""

    status, code, type, reason = 429, "rate_limit_exceeded", RATE_LIMIT, "rate_limit_exceeded"

    def __init__(
        self, key: str, limit: int, *, retry_seconds: int, headers: Headers = (), tokens: bool = False
    ) -> None:
        allowed = f"use {limit} tokens" if tokens else f"make {limit} requests"
        super().__init__(
            f"The key {key} may {allowed} a minute; try again in {retry_seconds} s.",
            headers=(*retry_after(retry_seconds), *headers),
        )


class ConcurrencyLimitExceeded(GatewayError):
    """The key has as many requests under way as it may (429); nothing was taken or woken."""

    status, code, type, reason = (
        429,
        "concurrency_limit_exceeded",
        RATE_LIMIT,
        "concurrency_limit_exceeded",
    )

    def __init__(self, key: str, limit: int, *, retry_seconds: int) -> None:
        super().__init__(
            f"The key {key} has reached its limit of {limit} concurrent requests.",
            headers=retry_after(retry_seconds),
        )


class ColdStart(GatewayError):
    """No backend is ready and this request may not, or does not want to, wait for one (503)."""

    status, code, reason = 503, "cold_start", "cold_start"
    invites_retry = True

    def __init__(
        self, *, retry_seconds: int, message: str = "The model is not loaded; it is being started."
    ) -> None:
        super().__init__(message, headers=retry_after(retry_seconds))


class _NotYet(GatewayError):
    """A refusal whose message and `Retry-After` the caller works out."""

    def __init__(self, message: str, *, retry_seconds: int) -> None:
        super().__init__(message, headers=retry_after(retry_seconds))


class Prewarming(_NotYet):
    """No backend is started before its weights are there, and that takes longer than this request waits
    (503)."""

    status, code, reason = 503, "prewarming", "prewarming"
    invites_retry = True


class Asleep(_NotYet):
    """The service is kept asleep, and no demand wakes it before that is over (503)."""

    status, code, reason = 503, "asleep", "asleep"
    invites_retry = True


class ActivationTimeout(GatewayError):
    """The request waited for its whole activation timeout and no backend became ready (503)."""

    status, code, reason = 503, "activation_timeout", "activation_timeout"
    invites_retry = True

    def __init__(self, *, waited: float, retry_seconds: int, why: str = "") -> None:
        super().__init__(
            f"The model did not become ready within {round(waited, 1):g} seconds{why and ': '}{why}.",
            headers=retry_after(retry_seconds),
        )


class TurnTimeout(GatewayError):
    """The answer still ran when its replica had to yield its accelerators (503)."""

    status, code, reason = 503, "turn_timeout", "turn_timeout"

    def __init__(self, why: str, *, retry_seconds: int) -> None:
        super().__init__(f"The answer was ended because {why}.", headers=retry_after(retry_seconds))


class ActivationFailed(_NotYet):
    """The activation is known to have failed, or the next one may not begin yet (503)."""

    status, code, reason = 503, "activation_failed", "activation_failed"


class VariantUnavailable(GatewayError):
    """A variant's adapter has failed or has not come in time, or its entry is not valid (503)."""

    status, code = 503, "variant_unavailable"


class BackendUnavailable(GatewayError):
    """The backend could not be reached or broke off before it answered (502)."""

    status, code = 502, "backend_unavailable"

    def __init__(self, message: str = "The model server could not be reached.") -> None:
        super().__init__(message)


class Unreachable(BackendUnavailable):
    """No replica could be connected to (502)."""

    def __init__(self, cause: Exception) -> None:
        super().__init__(f"The model server could not be reached ({type(cause).__name__}).")


class OtherWeights(BackendUnavailable):
    """The request names an adapter or an unknown model, for which no fallback can stand in."""

    def __init__(self, model: str) -> None:
        super().__init__(f"The fallback takes only requests that name the model {model!r}.")


class NotTaken(BackendUnavailable):
    """The backend has not run the request and may take it later, though not within `pause` seconds (502)."""

    def __init__(self, message: str, *, pause: float = 0.0) -> None:
        super().__init__(message)
        self.pause = pause


class BackendInterrupted(GatewayError):
    """The backend broke off in the middle of an answer that is already on its way (502 inside the stream)."""

    status, code = 502, "backend_interrupted"

    def __init__(
        self, message: str = "The model server closed the connection before the answer ended."
    ) -> None:
        super().__init__(message)


class EngineError(GatewayError):
    """The engine's own error for a request that was translated, with the engine's status."""

    code = "engine_error"

    def __init__(self, status: int, message: str, *, headers: Headers = ()) -> None:
        super().__init__(message, headers=headers)
        self.status = status


class BackendStalled(GatewayError):
    """The engine has sent no output for `stallTimeout`, or has not begun in its multiple (504)."""

    status, code = 504, "backend_stalled"

    def __init__(self, seconds: int, *, begun: bool) -> None:
        what = "sent no more of its answer for" if begun else "has not begun its answer in"
        super().__init__(f"The model server {what} {seconds} seconds. If it is slow, raise stallTimeout.")


class BufferFull(GatewayError):
    """The gateway already buffers as many request bytes as it may (503)."""

    status, code, reason = 503, "buffer_full", "buffer_full"

    def __init__(self, message: str = "The memory for request bodies is full. Try again shortly.") -> None:
        super().__init__(message, headers=retry_after(1))


class Draining(GatewayError):
    """This gateway process is stopping; another one takes the next request (503)."""

    status, code = 503, "draining"

    def __init__(self, message: str = "The server is shutting down. Send the request again.") -> None:
        super().__init__(message, headers=((b"retry-after", b"1"), (b"connection", b"close")))
