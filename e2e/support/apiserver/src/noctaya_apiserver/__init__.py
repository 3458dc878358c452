"""A real Kubernetes API server for tests, without Docker: `ControlPlane`, `python -m noctaya_apiserver`."""

from .audit import Request
from .control_plane import RUNNING_CONTROLLERS, ControlPlane
from .keda import keda_crds
from .users import User
