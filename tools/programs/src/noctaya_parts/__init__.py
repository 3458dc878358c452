"""Programs of other projects: `ensure("etcd", "helm")`, `python -m noctaya_parts`."""

from .catalogue import ensure, go_source, keda_source, package_source
from .commands import Report, ToolError, ToolMissing

__all__ = ["Report", "ToolError", "ToolMissing", "ensure", "go_source", "keda_source", "package_source"]
