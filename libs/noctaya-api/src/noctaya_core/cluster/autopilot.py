"""Recognises GKE Autopilot, which makes nodes for what Pods request and restricts the Pods."""


def is_autopilot_node(name: str) -> bool:
    """Tell by its name whether a node is Autopilot's. Those of GKE Standard begin with `gke-`."""
    return name.startswith("gk3-")
