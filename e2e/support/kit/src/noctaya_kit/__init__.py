"""What every test suite uses: child processes, servers beside a test, waiting, ports, a Kubernetes client."""

from .child import Child, ChildFailed
from .hold import Hold
from .kubernetes import CLUSTER_SCOPED, TABLE, ApiClient, Object, Refused, load_objects, path_of, plural_of
from .lines import json_lines
from .listener import Listener
from .local_server import Handler, LocalServer, beside
from .ports import closed_port, free_ports
from .unavailable import Unavailable
from .waiting import WAIT_SECONDS, NotYet, during, eventually, until
