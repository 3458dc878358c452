"""Whether the nodes have those of our images that no registry serves, before a Pod needs them."""

from collections.abc import Iterator, Sequence
from typing import Final

import yaml

from noctaya_cli import __version__
from noctaya_cli.cluster.access import Reader
from noctaya_cli.cluster.objects import container, find_operators
from noctaya_cli.doctor.operator_checks import flag_value
from noctaya_cli.doctor.setup_steps import LOAD_IMAGES
from noctaya_cli.shipped import FILES
from noctaya_cli.views.finding import Finding, warning
from noctaya_cli.views.objects import Object, field

_NO_REGISTRY: Final = "noctaya.invalid/"
_MOST_LISTED: Final = 50
"""A kubelet lists only so many images, the largest first."""
_FLAGS: Final = ("--gateway-image", "--aggregate-scaler-image", "--prewarm-image")
_VALUES: Final = ("operator", "gateway", "aggregateScaler", "prewarmAgent")


def check_images(cluster: Reader, nodes: Sequence[Object]) -> Iterator[Finding]:
    """Name the images that must be loaded and are on no node."""
    if not (present := _images_on(nodes)):
        return
    operators = find_operators(cluster)
    needed = [] if operators else _images_of_chart()
    for operator in operators:
        own = str(container(operator).get("image"))
        if field(operator, "status").get("readyReplicas") and own not in present:
            return  # the nodes' lists are older than the load
        needed += [own, *(flag_value(operator, flag) for flag in _FLAGS)]
    if missing := sorted({each for each in needed if each.startswith(_NO_REGISTRY)} - present):
        yield warning(
            "images",
            f"no node lists {', '.join(missing)}",
            remedy="For a cluster elsewhere, install a release or use `./dev images push REGISTRY`. "
            "For a cluster on this machine, run this in a clone, and give the node a minute to list them:",
            commands=(LOAD_IMAGES,),
        )


def _images_on(nodes: Sequence[Object]) -> set[str]:
    """List the names of the nodes' images; none if a list may be incomplete."""
    found: set[str] = set()
    for node in nodes:
        images = field(node, "status").get("images") or ()
        if len(images) >= _MOST_LISTED:
            return set()
        found.update(name for image in images for name in image.get("names") or ())
    return found


def _images_of_chart() -> list[str]:
    """List the images of the chart that comes with this command. A release's chart names a registry."""
    values = yaml.safe_load((FILES / "charts/operator/values.yaml").read_bytes())["image"]
    return [f"{values['registry']}/{values[part]}:{__version__}" for part in _VALUES]
