"""Reads Volcano's queues."""

from typing import Final

from noctaya_core.cluster.queues import GROUP, VERSION, Queue, read_queues

from noctaya_cli.cluster.access import Reader
from noctaya_cli.errors import NotThere

QUEUES: Final = f"/apis/{GROUP}/{VERSION}/queues"


def list_queues(cluster: Reader) -> dict[str, Queue]:
    """Read the queues by name; a cluster without Volcano has none. Raises ClusterError."""
    try:
        return read_queues(cluster.items(QUEUES))
    except NotThere:
        return {}
