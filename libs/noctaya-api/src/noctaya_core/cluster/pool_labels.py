"""The labels that name a node's group in a cloud."""

from typing import Final

GROUP_LABELS: Final = (
    "cloud.google.com/gke-nodepool",
    "eks.amazonaws.com/nodegroup",
    "kubernetes.azure.com/agentpool",
    "doks.digitalocean.com/node-pool",
)
"""No label says whether such a group scales, so we presume that it does."""
