"""Reads the pools of Karpenter and the Cluster Autoscaler."""

from contextlib import suppress
from typing import Final

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.cluster.node_keepers import Autoscalers, groups_of
from noctaya_cli.errors import NotAllowed, NotThere
from noctaya_cli.nodes.node_pools import NODE_POOLS
from noctaya_cli.views.objects import Object, field, key_of

_AUTOSCALER_STATUS: Final = f"{core_path('configmaps', 'kube-system')}/cluster-autoscaler-status"


def read_optional(cluster: Reader, path: str) -> list[Object]:
    """List a kind that the cluster may lack, or that the user may not be allowed to read."""
    with suppress(NotThere, NotAllowed):
        return cluster.items(path)
    return []


def read_groups(cluster: Reader) -> dict[str, Object]:
    """Read the node groups that the Cluster Autoscaler may resize; none if its status can't be read."""
    with suppress(NotThere, NotAllowed):
        return groups_of(cluster.get(_AUTOSCALER_STATUS))
    return {}


def read_autoscalers(cluster: Reader) -> Autoscalers:
    """Read the pools that may grow and shrink, as far as the user may."""
    groups, pools = read_groups(cluster), read_optional(cluster, NODE_POOLS)
    return Autoscalers(node_pools={key_of(each)[1]: field(each, "spec") for each in pools}, groups=groups)
