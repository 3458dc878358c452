"""The loads that gateways tell each other through the aggregate scaler: `POST /v1/loads` in its README.

Unknown fields are ignored, so that gateways and a scaler of different releases can work together.
"""

from dataclasses import dataclass
from typing import Annotated, Final

from pydantic import BaseModel, ConfigDict, Field

from noctaya_service.demand.report import MAX_MEMBER_ID_BYTES, MAX_SERVICES

PATH_LOADS: Final = "/v1/loads"
LOAD_SECONDS: Final = 2.0
"""How long a gateway's loads count."""
MAX_LOADS_BYTES: Final = 500_000
"""The longest request. A reply has about twice as much at most."""

_Count = Annotated[int, Field(ge=0, le=2**40)]


@dataclass(frozen=True, slots=True)
class Load:
    """What one gateway tells the others about a model."""

    waiting: _Count
    clients: Annotated[tuple[str, ...], Field(max_length=2)]
    """Digests of up to two active clients, which is enough to know whether a client is alone."""
    running: dict[str, _Count]
    pending: dict[str, _Count]
    """Both are by replica; the latter has the bytes of the prompts without a first token."""


class OwnLoads(BaseModel):
    """The loads of one gateway, in place of all that it has sent before."""

    model_config = ConfigDict(frozen=True, strict=True)

    member: str = Field(min_length=1, max_length=MAX_MEMBER_ID_BYTES, description="As in demand reports.")
    loads: dict[str, Load] = Field(max_length=MAX_SERVICES, description="By service; none if it is idle.")


class PeerLoads(BaseModel):
    """The loads of the other gateways for the same services."""

    model_config = ConfigDict(frozen=True, strict=True)

    peers: dict[str, dict[str, Load]] = Field(description="By service, and then by member.")
