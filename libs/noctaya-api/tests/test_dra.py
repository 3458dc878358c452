"""Devices from ResourceSlices: selectors, request policies and generations of pools."""

import pytest
from noctaya_core.cluster.dra import SelectorError, devices_of

OWN = "device.attributes['gpu.nvidia.com']"


def published(name: str = "a", policy: dict | None = None, **pool: int) -> dict:
    device = {
        "name": name,
        "allowMultipleAllocations": True,
        "attributes": {"type": {"string": "gpu"}, "productName": {"string": "L4 && !"}, "index": {"int": 0}},
        "capacity": {"gpu.nvidia.com/memory": {"value": "24", "requestPolicy": policy}},
    }
    return {"spec": {"driver": "gpu.nvidia.com", "pool": {"name": "p", **pool}, "devices": [device]}}


@pytest.mark.parametrize(
    ("selector", "selected"),
    [
        (f"device.driver == 'gpu.nvidia.com' &&\n {OWN}.type == 'gpu'", True),
        (f"device.driver == 'gpu.nvidia.com' && {OWN}.type == 'mig'", False),
        ('device.driver == "gpu.intel.com"', False),
        ("device.attributes['gpu.amd.com'].type == 'x' && device.driver == 'gpu.amd.com'", False),
        (f"{OWN}.productName.lowerAscii().contains('l4 && !') // it's a comment", True),
        (f"!has(device.attributes['other'].x) && ({OWN}.index != 0 || {OWN}.index in [0])", True),
        ("device.capacity['gpu.nvidia.com'].memory.compareTo(quantity('25')) >= 0", False),
    ],
)
def test_selectors(selector: str, selected: bool) -> None:
    assert devices_of([published()])[0].passes([selector]) is selected


@pytest.mark.parametrize(
    "selector",
    ["", "device.driver", f"{OWN}.absent == 1", "device.driver.matches('g')", "!" * 10000 + "true"],
    ids=lambda text: text[:40],
)
def test_other_selectors_are_not_guessed(selector: str) -> None:
    with pytest.raises(SelectorError):
        devices_of([published()])[0].passes([selector])


@pytest.mark.parametrize(
    ("policy", "asked", "taken"),
    [
        (None, None, 24),
        (None, 5, 5),
        (None, 25, None),
        ({"default": "2"}, None, 2),
        ({"validValues": ["4", "8"]}, 5, 8),
        ({"validValues": ["4", "8"]}, 9, None),
        ({"validRange": {"min": "3", "step": "4"}}, 1, 3),
        ({"validRange": {"min": "3", "step": "4"}}, 8, 11),
        ({"validRange": {"min": "3", "step": "4"}}, 24, None),
        ({"validRange": {"min": "3", "max": "7"}}, 8, None),
    ],
)
def test_request_policies(policy: dict | None, asked: int | None, taken: int | None) -> None:
    (device,) = devices_of([published(policy=policy)])
    assert device.consumption({"memory": asked} if asked else {}) == (taken and {"memory": taken})


def test_only_the_newest_generation_counts_once_it_is_complete() -> None:
    slices = [
        published("old", generation=1),
        *(published(name, generation=2, resourceSliceCount=2) for name in "ab"),
    ]
    assert [device.entry["name"] for device in devices_of(slices)] == ["a", "b"]
    assert devices_of(slices[:2]) == []
