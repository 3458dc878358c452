"""AWS Signature Version 4 in the query of a link, as S3 checks it: written from AWS's description."""

import hashlib
import hmac
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from urllib.parse import quote, unquote

from noctaya_model_hub.exchange import Request

_SAFE = "-_.~"


class Refused(Exception):
    """The message is S3's error code."""


def check_signature(request: Request, keys: Mapping[str, str], *, now: datetime) -> str:
    """The access key whose secret key, among `keys`, signed the request. Raises Refused."""
    query = request.query
    signature = query.pop("X-Amz-Signature", None)
    if signature is None:
        raise Refused("AccessDenied")
    access_key, _, scope = query["X-Amz-Credential"].partition("/")
    if access_key not in keys:
        raise Refused("InvalidAccessKeyId")
    stamp = query["X-Amz-Date"]
    signed_at = datetime.strptime(stamp, "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    if now > signed_at + timedelta(seconds=int(query["X-Amz-Expires"])):
        raise Refused("AccessDenied")
    signed = query["X-Amz-SignedHeaders"].split(";")
    pairs = sorted((quote(name, safe=_SAFE), quote(value, safe=_SAFE)) for name, value in query.items())
    canonical = [
        request.method,
        quote(unquote(request.path), safe=f"/{_SAFE}"),
        "&".join(f"{name}={value}" for name, value in pairs),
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
    if hmac.digest(key, text.encode(), "sha256").hex() != signature:
        raise Refused("SignatureDoesNotMatch")
    return access_key
