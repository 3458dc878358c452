"""The report a gateway sends to the aggregate scaler: `POST /v1/demand` in that service's README.

A gateway with one service sends a `DemandReport`, version 1, which names no service. One with many sends a
`ServicesReport`, version 2. Both are checked strictly (no unknown field, no trailing data, integers only);
keys of version 1 match in any case, as the Go services of the v0.4 alpha accept and send them. A gateway adds
its loads only once the scaler has said that it reads them, since an older scaler would refuse the report.
"""

from typing import Annotated, Any, Final, Literal, TypeVar

import pydantic_core
from pydantic import AfterValidator, BaseModel, ConfigDict, Field, ValidationError

MAX_MEMBER_ID_BYTES: Final = 512
"""Longest member id, in bytes of UTF-8."""
MAX_BODY_BYTES: Final = 64 * 1024
"""Longest body of a report of version 1."""
MAX_SERVICES: Final = 10_000
"""Services of one report."""
MAX_SERVICES_BODY_BYTES: Final = 2 * 1024 * 1024
"""Longest body of a report of version 2: as many services, each with the longest name."""
MIN_TOKEN_BYTES: Final = 32
"""Shortest report token after trimming."""
INT64_MAX: Final = 2**63 - 1
UINT64_MAX: Final = 2**64 - 1
HEADER_READS_LOAD: Final = "x-noctaya-reads-load"
"""In the answer to a report: the scaler accepts the field `load`."""

_KEYS: Final = {"memberid": "memberID", "sequence": "sequence", "demand": "demand"}


class InvalidReport(ValueError):
    """The body is not a report; the message names the field where there is one and quotes no value."""


def _fits(member_id: str) -> str:
    if len(member_id.encode()) > MAX_MEMBER_ID_BYTES:
        raise ValueError(f"longer than {MAX_MEMBER_ID_BYTES} bytes")
    return member_id


class _MemberReport(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", strict=True, validate_by_name=True)

    member_id: Annotated[str, AfterValidator(_fits)] = Field(
        alias="memberID",
        min_length=1,
        max_length=MAX_MEMBER_ID_BYTES,
        description="Names one gateway process for its lifetime; at most 512 bytes of UTF-8.",
    )
    sequence: int = Field(
        ge=1, le=UINT64_MAX, description="Grows with every report of the member; an older one is ignored."
    )

    def to_json(self) -> bytes:
        """The wire form."""
        return self.model_dump_json(by_alias=True, exclude_none=True).encode()


class DemandReport(_MemberReport):
    """The complete demand of a gateway with one service at one moment."""

    demand: int = Field(
        ge=0,
        le=INT64_MAX,
        description="Effective demand; 0 withdraws, more than the per-member bound counts as the bound.",
    )
    load: Annotated[int, Field(ge=1, le=INT64_MAX)] | None = Field(
        None, description="How many replicas the requests would fill, in millionths; absent if unknown."
    )


ServiceKey = Annotated[str, Field(pattern="^[a-z0-9][-a-z0-9]{0,62}/[a-z0-9][-a-z0-9]{0,62}$")]
"""`namespace/name`, which are DNS labels."""
_ONLY_THESE: Final = Field(json_schema_extra={"additionalProperties": False})


class ReportedActivation(BaseModel):
    """What the demand of a service belongs to."""

    model_config = ConfigDict(frozen=True, extra="forbid", strict=True)

    id: str = Field(pattern="^[0-9a-f]{32}$")
    traceparent: str = Field("", max_length=64, description="Of the request that began it, if it is traced.")


class ServicesReport(_MemberReport):
    """The complete demand of a gateway with many services at one moment."""

    model_config = ConfigDict(json_schema_extra={"required": ["memberID", "sequence", "version", "services"]})

    version: Literal[2] = 2
    services: Annotated[dict[ServiceKey, Annotated[int, Field(ge=1, le=INT64_MAX)]], _ONLY_THESE] = Field(
        max_length=MAX_SERVICES,
        description="Effective demand of each service that has any; more than the per-member bound counts as "
        "the bound.",
    )
    idle: Annotated[tuple[ServiceKey, ...], Field(strict=False)] | None = Field(
        None,
        max_length=MAX_SERVICES,
        description="All other services of the gateway. Without it they are those that it has named so far.",
    )
    activations: Annotated[dict[ServiceKey, ReportedActivation], _ONLY_THESE] | None = Field(
        None,
        max_length=MAX_SERVICES,
        description="Activations of services that no report has told of yet; they change no demand.",
    )
    load: Annotated[dict[ServiceKey, Annotated[int, Field(ge=1, le=INT64_MAX)]], _ONLY_THESE] | None = Field(
        None,
        max_length=MAX_SERVICES,
        description="How many replicas the requests of each service would fill, in millionths, where known.",
    )


_ITEMS: Final = {
    "services": "must name each service NAMESPACE/NAME, both DNS labels, with its demand above 0",
    "load": "must be a whole number above 0, in version 2 for each service NAMESPACE/NAME",
    "idle": "must name each service NAMESPACE/NAME, both DNS labels",
    "activations": "must have an activation, with its id, for each service NAMESPACE/NAME",
}
"""What is wrong with an item, by field."""

_Report = TypeVar("_Report", bound=_MemberReport)


def parse_report(body: bytes) -> DemandReport:
    """Check and read a report of version 1.

    Raises:
        InvalidReport: longer than 64 KiB, not one JSON object, of another version, an unknown or missing
        field, or a value out of range.
    """
    if len(body) > MAX_BODY_BYTES:
        raise InvalidReport(f"body longer than {MAX_BODY_BYTES} bytes")
    document = _parse(body)
    if "version" in document:
        raise InvalidReport("version: only reports of version 1, which have no such field, are read here")
    return _first_version(document)


def parse_any_report(body: bytes) -> DemandReport | ServicesReport:
    """Check and read a report of either version.

    Raises:
        InvalidReport: as `parse_report`; the second version may have 2 MiB.
    """
    if len(body) > MAX_SERVICES_BODY_BYTES:
        raise InvalidReport(f"body longer than {MAX_SERVICES_BODY_BYTES} bytes")
    document = _parse(body)
    if "version" not in document:
        if len(body) > MAX_BODY_BYTES:
            raise InvalidReport(f"body longer than {MAX_BODY_BYTES} bytes")
        return _first_version(document)
    if document["version"] != 2:
        raise InvalidReport("version: only 2 is known, and 1, which has no such field")
    return _validate(ServicesReport, document)


def _parse(body: bytes) -> dict[str, Any]:
    try:
        document: Any = pydantic_core.from_json(body, allow_inf_nan=False)
    except ValueError as error:
        raise InvalidReport("body is not one JSON document") from error
    if not isinstance(document, dict):
        raise InvalidReport("body is not a JSON object")
    return document


def _first_version(document: dict[str, Any]) -> DemandReport:
    fields = {_KEYS.get(key.lower(), key): value for key, value in document.items()}
    return _validate(DemandReport, fields)


def _validate(kind: type[_Report], fields: dict[str, Any]) -> _Report:
    try:
        return kind.model_validate(fields, by_alias=True, by_name=False)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False, include_context=False)[0]
        field = first["loc"][0] if first["type"] != "extra_forbidden" else "unknown field"
        message = first["msg"]
        if first["type"] == "too_long":
            message = f"has more than {MAX_SERVICES} services"
        elif field in _ITEMS:
            message = _ITEMS[str(field)]
        raise InvalidReport(f"{field}: {message}") from error
