"""botocore's S3 client for one bucket, which follows what the server says about the bucket's address.

A server of one's own rarely has a DNS name for each bucket, so its buckets are asked for by path at first.
Services that refuse that say so by a code of their own, and one that takes the bucket's name for a key has an
address that is already the bucket's.
"""

import os
import re
import threading
from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Any, Final
from urllib.parse import urlsplit

from botocore import UNSIGNED
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.configprovider import ConfiguredEndpointProvider
from botocore.credentials import ReadOnlyCredentials
from botocore.exceptions import ClientError
from botocore.session import Session
from noctaya_api.model_source import ModelSource

from noctaya_prewarm.errors import BadSettings, NetworkFault
from noctaya_prewarm.http.dial import printable, shown
from noctaya_prewarm.http.trust import tls_context
from noctaya_prewarm.process.secret import SecretDir
from noctaya_prewarm.process.settings import AgentSettings
from noctaya_prewarm.sources.aws_credentials import KeyRing
from noctaya_prewarm.sources.aws_session import Sender, open_session, translated_errors
from noctaya_prewarm.sources.s3_answers import ErrorResponse, failure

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

_LINK_SECONDS: Final = 3600
_MAX_CORRECTIONS: Final = 3
_NO_LISTING: Final = "the S3 server answers a listing with something else"
_PLACEHOLDER: Final = "https://endpoint.invalid"
"""Stands for an endpoint of one's own, since botocore knows neither all their names nor all their styles."""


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


class S3Client:
    """Calls and links for one bucket, from any thread.

    Args:
        source: the parsed URI.
        settings: Secret, region, authorities.

    Raises:
        BadSettings: the AWS profile or the authorities can't be used.
    """

    def __init__(self, source: ModelSource, settings: AgentSettings) -> None:
        context = tls_context(settings.ca_file)
        self._where = f"s3://{source.bucket}/{source.prefix}"
        self.sender = Sender(context)
        with translated_errors(self._where):
            self._session = open_session(self.sender)
            endpoint = plain_endpoint(source.endpoint or _configured_endpoint(self._session))
            usual = os.environ.get("AWS_REGION") or self._session.get_config_variable("region")
        region = settings.region or region_of(endpoint, configured=usual or "")
        self._address = Address(bucket=source.bucket, region=region, endpoint=endpoint)
        self.keys = KeyRing(SecretDir(settings.secret_dir), self._session, region=region, context=context)
        self._lock = threading.Lock()
        self._made_for: tuple[Address, ReadOnlyCredentials | None] | None = None
        self._client: Any = None

    def call(self, operation: str, **parameters: object) -> Mapping[str, Any]:
        """The parsed response to an operation such as `head_object`. Errors as `Source.list`."""
        corrections = 0
        while True:
            try:
                with translated_errors(self._where):
                    method = getattr(self._current(), operation)
                    response: Mapping[str, Any] = method(Bucket=self._address.bucket, **parameters)
            except ClientError as error:  # botocore's verdict on a 200 whose body is no proper document
                raise NetworkFault(_NO_LISTING) from error
            except ErrorResponse as refusal:
                corrected = self._address.corrected(refusal)
                if corrected is None or corrections == _MAX_CORRECTIONS:
                    key = parameters.get("Key", parameters.get("Prefix"))
                    where = printable(f"s3://{self._address.bucket}/{key}", limit=1100)
                    raise failure(refusal, where, signer=self.keys.origin()) from None
                self._address, corrections = corrected, corrections + 1
            else:
                return response

    def link(self, key: str) -> str:
        """A URL of the object, signed for an hour if there are keys. Errors as `KeyRing.keys`."""
        parameters = {"Bucket": self._address.bucket, "Key": key}
        with translated_errors(self._where):
            return str(self._current().generate_presigned_url("get_object", parameters, _LINK_SECONDS))

    def _current(self) -> Any:
        """A client for the address and the keys of this moment."""
        keys = self.keys.keys()
        with self._lock:
            if self._made_for != (self._address, keys):
                self._client = _make_client(self._session, self._address, keys)
                self._made_for = (self._address, keys)
            return self._client


def _make_client(session: Session, address: Address, keys: ReadOnlyCredentials | None) -> Any:
    config = Config(
        # A signature in the URL follows a redirect, and the transfer needs to know nothing of it.
        signature_version="s3v4-query" if keys else UNSIGNED,
        s3={
            "addressing_style": "path" if address.endpoint else "virtual",
            "us_east_1_regional_endpoint": "regional",
        },
        **({"use_fips_endpoint": False, "use_dualstack_endpoint": False} if address.endpoint else {}),
    )
    client = session.create_client(
        "s3",
        region_name=address.region,
        endpoint_url=_PLACEHOLDER if address.endpoint else None,
        aws_access_key_id=keys and keys.access_key,
        aws_secret_access_key=keys and keys.secret_key,
        aws_session_token=keys and keys.token,
        config=config,
    )

    def to_endpoint(request: AWSRequest, **_: Any) -> None:
        rest = request.url.removeprefix(f"{_PLACEHOLDER}/{address.bucket}").removeprefix("/")
        request.url = f"{address.base_url()}/{rest}"

    if address.endpoint:
        client.meta.events.register("before-sign.s3", to_endpoint)
    client.meta.events.register("before-parse.s3", _check_listing)
    client.meta.events.register("response-received.s3", _raise_refusal)
    return client


def _check_listing(operation_model: Any, response_dict: Mapping[str, Any], **_: Any) -> None:
    """Refuse a page that is no listing, which botocore would take for an empty one."""
    is_listing = operation_model.name.startswith("ListObjects") and response_dict["status_code"] == 200
    if is_listing and b"ListBucketResult" not in response_dict["body"]:
        raise NetworkFault(_NO_LISTING)


def _raise_refusal(
    response_dict: Mapping[str, Any] | None, parsed_response: Mapping[str, Any], **_: Any
) -> None:
    """Raise before botocore follows a region by itself: the next client would not know of it."""
    if response_dict is not None and response_dict["status_code"] != 200:
        headers = {name.lower(): value for name, value in response_dict["headers"].items()}
        raise ErrorResponse(response_dict["status_code"], headers, parsed_response.get("Error", {}))


def _configured_endpoint(session: Session) -> str:
    """The endpoint of AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or the profile, or nothing."""
    if session.get_config_variable("ignore_configured_endpoint_urls"):
        return ""
    return ConfiguredEndpointProvider(session.full_config, session.get_scoped_config(), "s3").provide() or ""
