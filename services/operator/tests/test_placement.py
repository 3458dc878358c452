"""Whether a replica can run on a node, as the scheduler decides it."""

from __future__ import annotations

from typing import Any

import pytest
from noctaya_operator.kube.objects import Object
from noctaya_operator.room.placement import can_run, runs_like

NODE: Object = {
    "metadata": {"name": "one", "labels": {"zone": "a", "memory": "80"}},
    "spec": {"taints": [{"key": "gpu", "value": "a10", "effect": "NoSchedule"}]},
}
TOLERATED = [{"key": "gpu", "operator": "Exists"}]


def affinity(*requirements: tuple[str, str, list[str]], field: str = "matchExpressions") -> Object:
    terms = [{field: [{"key": key, "operator": how, "values": values}]} for key, how, values in requirements]
    required = {"nodeSelectorTerms": terms}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}}


@pytest.mark.parametrize(
    ("wanted", "possible"),
    [
        ({}, True),
        ({"tolerations": []}, False),
        ({"tolerations": [{"operator": "Exists"}]}, True),
        ({"tolerations": [{"key": "gpu", "value": "a10"}]}, True),
        ({"tolerations": [{"key": "gpu", "value": "a100"}]}, False),
        ({"tolerations": [{"key": "gpu", "operator": "Exists", "effect": "NoExecute"}]}, False),
        ({"nodeSelector": {"zone": "a"}}, True),
        ({"nodeSelector": {"zone": "b"}}, False),
        ({"affinity": affinity(("zone", "In", ["a", "b"]))}, True),
        ({"affinity": affinity(("zone", "NotIn", ["a"]))}, False),
        ({"affinity": affinity(("zone", "NotIn", ["a"]), ("memory", "Gt", ["40"]))}, True),
        ({"affinity": affinity(("memory", "Lt", ["80"]))}, False),
        ({"affinity": affinity(("zone", "Gt", ["1"]))}, False),
        ({"affinity": affinity(("zone", "Exists", []))}, True),
        ({"affinity": affinity(("disk", "DoesNotExist", []))}, True),
        ({"affinity": affinity(("metadata.name", "In", ["two"]), field="matchFields")}, False),
        ({"affinity": {"nodeAffinity": {}}}, True),
    ],
)
def test_a_node_suits_as_it_does_for_the_scheduler(wanted: dict[str, Any], possible: bool) -> None:
    assert can_run({"tolerations": TOLERATED, **wanted}, NODE) is possible


def test_a_node_that_is_cordoned_or_far_from_the_volume_does_not_suit() -> None:
    pod = {"tolerations": TOLERATED}
    assert not can_run(pod, {**NODE, "spec": {"unschedulable": True}})
    required = affinity(("zone", "In", ["b"]))["nodeAffinity"]
    volume = {"spec": {"nodeAffinity": {"required": next(iter(required.values()))}}}
    assert not can_run(pod, NODE, [volume])
    assert can_run(pod, NODE, [{"spec": {}}])


@pytest.mark.parametrize(
    ("wanted", "running", "possible"),
    [
        (affinity(("zone", "In", ["a"])), {}, False),
        (affinity(("zone", "NotIn", ["a"])), {}, False),
        (affinity(("zone", "In", ["a"])), {"nodeSelector": {"zone": "a"}}, True),
        (affinity(("zone", "In", ["a"])), {"nodeSelector": {"zone": "b"}}, False),
        (affinity(("zone", "In", ["a"])), {"affinity": affinity(("zone", "In", ["a"]))}, True),
        (
            affinity(("zone", "In", ["a"])),
            {"affinity": affinity(("zone", "In", ["a"]), ("disk", "Exists", []))},
            False,
        ),
        (affinity(("metadata.name", "In", ["one"]), field="matchFields"), {}, True),
        (affinity(("metadata.name", "NotIn", ["one"]), field="matchFields"), {}, False),
    ],
)
def test_an_unreadable_node_suits_when_a_pod_on_it_proves_the_affinity(
    wanted: Object, running: Object, possible: bool
) -> None:
    assert runs_like({"affinity": wanted}, "one", running) is possible
