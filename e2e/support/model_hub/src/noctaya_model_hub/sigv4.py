"""AWS Signature Version 4 in the query of a link, as S3 checks it: written from AWS's description."""

import hashlib
import hmac
from collections.abc import Mapping
from datetime import datetime, timedelta
from urllib.parse import quote, unquote, urlencode

from .exchange import Request


def signature_error(request: Request, keys: Mapping[str, str], *, now: datetime) -> str:
    """S3's error code, or nothing if one of `keys` signed the request."""
    query = dict(request.query)
    signature = query.pop("X-Amz-Signature", None)
    if signature is None:
        return "AccessDenied"
    access_key, _, scope = query["X-Amz-Credential"].partition("/")
    if access_key not in keys:
        return "InvalidAccessKeyId"
    stamp = query["X-Amz-Date"]
    if now > datetime.fromisoformat(stamp) + timedelta(seconds=int(query["X-Amz-Expires"])):
        return "AccessDenied"
    signed = query["X-Amz-SignedHeaders"].split(";")
    canonical = [
        request.method,
        quote(unquote(request.url_path)),
        urlencode(sorted(query.items()), quote_via=quote),
        *(f"{name}:{request.headers.get(name, '')}" for name in signed),
        "",
        ";".join(signed),
        "UNSIGNED-PAYLOAD",
    ]
    hashed = hashlib.sha256("\n".join(canonical).encode()).hexdigest()
    key = f"AWS4{keys[access_key]}".encode()
    for part in scope.split("/"):
        key = hmac.digest(key, part.encode(), "sha256")
    text = "\n".join(["AWS4-HMAC-SHA256", stamp, scope, hashed])
    return "" if hmac.digest(key, text.encode(), "sha256").hex() == signature else "SignatureDoesNotMatch"
