"""Fits the default requests and limits of our containers to a namespace's LimitRanges."""

from collections.abc import Sequence
from copy import deepcopy

from noctaya_api.quantity import parse_quantity
from noctaya_core.cluster.limit_ranges import Bounds

from noctaya_operator.kube.objects import Object
from noctaya_operator.render.pod_parts import has_own_resources


def within_limits(workload: Object, all_bounds: Sequence[Bounds]) -> Object:
    """Fit a Deployment or a Job. Amounts that a user chose stay, and admission judges them."""
    if not all_bounds:
        return workload
    fitted = deepcopy(workload)
    pod = fitted["spec"]["template"]["spec"]
    for container in filter(has_own_resources, (*pod.get("initContainers", ()), *pod["containers"])):
        requests, limits = container["resources"]["requests"], container["resources"]["limits"]
        for bounds in all_bounds:
            name = bounds.resource
            request, limit = parse_quantity(requests[name]), parse_quantity(limits[name])
            # A refusal names the rule, while a container that is killed for its memory would not.
            if name != "memory" or request <= bounds.most:
                requests[name], limits[name] = map(bounds.text, bounds.nearest(request, limit))
    return fitted
