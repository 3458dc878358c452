"""Deep copies of objects."""

import pickle
from typing import TypeVar

T = TypeVar("T")


def copied(value: T) -> T:
    """What `copy.deepcopy` gives, several times faster."""
    result: T = pickle.loads(pickle.dumps(value))
    return result
