"""Programs of other projects: `ensure("etcd", "helm")`, `python -m noctaya_parts`."""

from .catalogue import ensure, keda_source, package_source
from .commands import Report, ToolError, ToolMissing

__all__ = ["Report", "ToolError", "ToolMissing", "ensure", "keda_source", "package_source"]
