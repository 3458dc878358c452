"""Where a bucket is: its server, its region, and whether its name stands in the host or in the path. Pure.

A server of one's own rarely has a DNS name for each bucket, so its buckets are asked for by path at first.
Services that refuse that say so by a code of their own, and one that takes the bucket's name for a key has an
address that is already the bucket's.
"""

import re
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Final
from urllib.parse import urlsplit

from noctaya_prewarm.errors import BadSettings
from noctaya_prewarm.http.dial import shown
from noctaya_prewarm.sources.s3_answers import ErrorResponse

_DEFAULT_REGION: Final = "us-east-1"
_PORTS: Final = {"http": 80, "https": 443}
_HOST_WANTED: Final = frozenset(
    {
        "SecondLevelDomainForbidden",  # Alibaba OSS
        "PathStyleDomainForbidden",  # Tencent COS
        "VirtualHostDomainRequired",  # Huawei OBS
        "InvalidPathAccess",  # Volcengine TOS
    }
)
# These services sign for a region that they name in their addresses, and not all of them tell a wrong one.
_REGION_IN_HOST: Final = re.compile(
    r"(?:^|\.)(?:(?:s3\.)?oss-|s3[.-]|cos\.|obs\.|tos-s3-)([a-z]{2,}(?:-[a-z0-9]+)+?)(?:-internal)?"
    r"\.(?:amazonaws\.com(?:\.cn)?|aliyuncs\.com|myqcloud\.com|myhuaweicloud\.com|volces\.com"
    r"|backblazeb2\.com|scw\.cloud|wasabisys\.com)"
)
_EXPECTED_REGION: Final = re.compile(r"expecting '([a-z0-9-]{1,63})'")
_REGION: Final = re.compile(r"[a-z0-9-]{1,63}")


class Style(Enum):
    """Where the bucket's name stands in a URL."""

    PATH = auto()
    HOST = auto()
    NOWHERE = auto()
    """The endpoint is the bucket's own address."""


@dataclass(frozen=True, kw_only=True)
class Address:
    """Where to ask for a bucket. Without an endpoint that is Amazon, whose addresses botocore knows."""

    bucket: str
    region: str
    endpoint: str = ""
    style: Style = Style.PATH

    def base_url(self) -> str:
        """The URL of the bucket at its endpoint."""
        if self.style is Style.NOWHERE:
            return self.endpoint
        if self.style is Style.PATH:
            return f"{self.endpoint}/{self.bucket}"
        return self.endpoint.replace("://", f"://{self.bucket}.", 1)

    def corrected(self, refusal: ErrorResponse) -> "Address | None":
        """The address that a refusal of a listing, or of an object's headers, points to; None without one."""
        if self.endpoint and self.style is Style.PATH:
            own_host = (urlsplit(self.endpoint).hostname or "").startswith(f"{self.bucket.lower()}.")
            if refusal.code in _HOST_WANTED:
                return replace(self, style=Style.NOWHERE if own_host else Style.HOST)
            if refusal.status == 404 and refusal.code == "NoSuchKey":
                return replace(self, style=Style.NOWHERE)
        named_region = refusal.headers.get("x-amz-bucket-region") or refusal.region
        if not named_region and (found := _EXPECTED_REGION.search(refusal.message)):
            named_region = found[1]
        if _REGION.fullmatch(named_region) and named_region != self.region:
            return replace(self, region=named_region)
        return None


def plain_endpoint(endpoint: str) -> str:
    """The endpoint with its host as it is sent and signed: in lower case, without the scheme's own port.

    Raises:
        BadSettings: it is neither empty nor an http or https URL.
    """
    if not endpoint:
        return ""
    problem = BadSettings(f"the S3 endpoint {shown(endpoint)} is no http:// or https:// URL")
    try:
        parts = urlsplit(endpoint)
        host, port = parts.hostname, parts.port
    except ValueError as error:
        raise problem from error
    if parts.scheme not in _PORTS or not host:
        raise problem
    host = f"[{host}]" if ":" in host else host
    suffix = "" if port in {None, _PORTS[parts.scheme]} else f":{port}"
    return f"{parts.scheme}://{host}{suffix}{parts.path.rstrip('/')}"


def region_of(endpoint: str, *, configured: str) -> str:
    """The region where the source sets none: that in a well-known service's address, else `configured`."""
    found = _REGION_IN_HOST.search(urlsplit(endpoint).hostname or "")
    return found[1] if found else configured or _DEFAULT_REGION
