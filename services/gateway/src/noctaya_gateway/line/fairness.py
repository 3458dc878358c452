"""How much of a model's room one client, and one gateway, may take. Pure.

Clients take turns, the one with the fewest running requests first (`Clients.in_turn`). That alone is not
enough, since a running answer can't be interrupted. So a heavy client also spares a little for light clients.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

SPARED_PART: Final = 20
"""One part in so many leaves a heavy client 0.95 of the engine. So a smaller room has no slot to spare."""
AHEAD_SECONDS: Final = 0.1
"""A replica gets the work for this time in advance. Else an engine with short requests would idle while each
answer and the next request travel."""


def is_heavy(*, own: int, running: int, clients: int) -> bool:
    """Tell whether a client with `own` of the `running` requests has about an even share of them, or more.

    The share is computed for one client more, so that two batches of similar size are both heavy.
    """
    return own > 0 and own * (clients + 1) >= running


def spared_slots(room: int, *, light: int) -> int:
    """Return the slots that a heavy client leaves free while light clients run `light` requests.

    A client that is between two questions costs one slot. The more they run, the more may come at once.
    """
    return min(1 + 2 * light, 2 * (room // SPARED_PART))


def share_of(room: int, gateway: str, wanted: Mapping[str, int]) -> int:
    """Return the slots that `gateway` may fill, if the other gateways have `wanted` requests each.

    Gateways share alike, and what one doesn't want goes to the others. Names decide who gets an odd slot.
    """
    left, sharing = room, [gateway]
    by_wish = sorted(wanted, key=wanted.__getitem__)
    for index, other in enumerate(by_wish):
        if wanted[other] > left // (len(by_wish) - index + 1):
            sharing += by_wish[index:]
            break
        left -= wanted[other]
    each, odd = divmod(left, len(sharing))
    return each + 1 if sorted(sharing).index(gateway) < odd else each
