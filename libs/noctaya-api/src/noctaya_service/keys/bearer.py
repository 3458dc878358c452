"""Bearer credentials in an `Authorization` header (RFC 9110, section 11.4)."""


def bearer_token(authorization: bytes) -> bytes:
    """The token after `Bearer`, in any case, and one or more spaces; empty for another scheme."""
    scheme, _, token = authorization.partition(b" ")
    return token.lstrip(b" ") if scheme.lower() == b"bearer" else b""
