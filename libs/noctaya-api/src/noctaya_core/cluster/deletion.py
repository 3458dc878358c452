"""The words with which the operator reports an obstacle that goes away by itself."""

from typing import Final

BEING_RECREATED: Final = "is being deleted and will be recreated"
"""Follows an object's name in a status. `deploy` waits longer when it reads this."""
