"""What every test suite uses: child processes, servers beside a test, waiting, ports, a Kubernetes client."""

from __future__ import annotations

from .beside import beside
from .child import Child, ChildFailed
from .kubernetes import (
    CLUSTER_SCOPED,
    MERGE,
    TABLE,
    ApiClient,
    Object,
    Refused,
    load_objects,
    path_of,
    plural_of,
)
from .listener import Listener
from .local_server import Handler, LocalServer
from .ports import closed_port, free_ports
from .unavailable import Unavailable
from .waiting import WAIT_SECONDS, NotYet, during, eventually, until

__all__ = [
    "CLUSTER_SCOPED",
    "MERGE",
    "TABLE",
    "WAIT_SECONDS",
    "ApiClient",
    "Child",
    "ChildFailed",
    "Handler",
    "Listener",
    "LocalServer",
    "NotYet",
    "Object",
    "Refused",
    "Unavailable",
    "beside",
    "closed_port",
    "during",
    "eventually",
    "free_ports",
    "load_objects",
    "path_of",
    "plural_of",
    "until",
]
