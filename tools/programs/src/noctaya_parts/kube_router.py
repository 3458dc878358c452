"""kube-router with its firewall alone, on the libraries that KEDA has compiled already.

The code that enforces NetworkPolicies is untouched. With its own older Kubernetes libraries and its other
controllers, a million more lines would be compiled.
"""

import re
from pathlib import Path
from typing import Final

from .commands import Report
from .keda import share_libraries

MODULE: Final = "github.com/cloudnativelabs/kube-router/v2"
OWN_LIBRARIES: Final = (
    "coreos/go-iptables",
    "hashicorp/go-version",
    "vishvananda/netlink",
    "vishvananda/netns",
)
"""What the firewall needs and KEDA does not."""
OTHER_CONTROLLERS: Final = (
    r'\t".*/controllers/(lballoc|proxy|routing)"\n',
    r"\tn[sr]c := (proxy|routing)\..*\n.*Cleanup\(\)\n",
    r"\t(svc|ep|epSlice|node)Informer := .*\n",
    r"(?s)\tif kr\.Config\.Run(Router|ServiceProxy|LoadBalancer) \{\n.*?\n\t\}\n",
)
"""Where the main program imports, cleans up after, feeds and starts them."""


def prune(source: Path, report: Report) -> None:
    """Take the other controllers out of kube-router's source, and give it KEDA's versions of libraries."""
    program = source / "pkg/cmd/kube-router.go"
    text = program.read_text()
    for pattern in OTHER_CONTROLLERS:
        text = re.sub(pattern, "", text)
    program.write_text(text)

    libraries = [f"github.com/{name}" for name in OWN_LIBRARIES]
    share_libraries(source, "./cmd/kube-router", own=libraries, report=report)
