"""Request bytes that a gateway may hold at one time."""

from __future__ import annotations

from noctaya_service.process.client_limits import MIB

from noctaya_gateway.errors import BufferFull

DEFAULT_BUDGET = 256 * MIB
"""Bytes without a limit."""
LEAST_BUDGET = 8 * MIB
OWN_MEMORY = 96 * MIB
"""What the process needs for itself, with some thousand connections."""


class BufferBudget:
    """`used` of `limit` bytes."""

    __slots__ = ("limit", "used")

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.used = 0

    @property
    def fullness(self) -> float:
        """From 0 to 1, where no further byte is taken."""
        return self.used / self.limit

    def take(self, size: int) -> None:
        """Hold so many bytes more. Raises BufferFull."""
        if self.used + size > self.limit:
            raise BufferFull
        self.used += size

    def give(self, size: int) -> None:
        """Hold so many less."""
        self.used -= size


class Share(BufferBudget):
    """What one service of several may hold: as much as it leaves for the others.

    One alone gets half, two get a third each, and there is always some left for one that comes later.
    """

    __slots__ = ("_whole",)

    def __init__(self, whole: BufferBudget) -> None:
        super().__init__(whole.limit)
        self._whole = whole

    @property
    def fullness(self) -> float:
        """See BufferBudget."""
        return (self.used + self._whole.used) / self.limit

    def take(self, size: int) -> None:
        """See BufferBudget."""
        whole = self._whole
        if self.used + size > self.limit - whole.used:  # never more than there is room for in the whole
            raise BufferFull
        whole.used += size
        self.used += size

    def give(self, size: int) -> None:
        """See BufferBudget."""
        self._whole.used -= size
        self.used -= size


class SharesBySize:
    """A share for each order of size, for bodies that have not said yet which service they are for: many
    large ones leave room for small ones."""

    __slots__ = ("_shares",)

    def __init__(self, whole: BufferBudget) -> None:
        self._shares = [Share(whole) for _ in range(_ORDERS)]

    def of(self, length: int) -> Share:
        """The share for a body of `length` bytes, negative if unknown."""
        return self._shares[min(length.bit_length() // 2, _ORDERS - 1)]


_ORDERS = 16
"""Each four times the last, up to 1 GiB."""


def body_budget(limit: int | None) -> int:
    """Bytes of bodies that may be held in a container with `limit` bytes, None for no limit: half of what the
    process does not need itself, since the kernel counts the buffers of connections too.

    Kubernetes ends a container that goes past its limit, and with it every held request, so the budget has to
    stay below.
    """
    return DEFAULT_BUDGET if limit is None else max(LEAST_BUDGET, (limit - OWN_MEMORY) // 2)
