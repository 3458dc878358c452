"""Where the cluster is OpenShift, charts name no user and no group; a value says so for other platforms."""

from __future__ import annotations

import json

import pytest
from noctaya_charts.generated import CHARTS, NAMES
from noctaya_helm.helm import Helm
from noctaya_helm.shapes import SHAPES

OPENSHIFT = ("--api-versions", "security.openshift.io/v1")


def adapted(how: str) -> dict[str, object]:
    return {"compatibility": {"openshift": {"adaptSecurityContext": how}}}


@pytest.mark.parametrize("chart", NAMES)
def test_users_and_groups_are_left_to_openshift(helm: Helm, chart: str) -> None:
    values = SHAPES[chart]["everything"]

    def fixed(how: str, *flags: str) -> bool:
        asked = {**values, "global": {**values.get("global", {}), **adapted(how)}}
        found = helm.template(CHARTS / chart, asked, flags=flags)
        return "65532" in json.dumps([each for each in found if each["kind"] != "CustomResourceDefinition"])

    assert fixed("auto")
    assert fixed("disabled", *OPENSHIFT)
    assert not fixed("auto", *OPENSHIFT)
    assert not fixed("force")


def test_the_operator_is_told_to_do_the_same(helm: Helm) -> None:
    for flags, told in (((), False), (OPENSHIFT, True)):
        deployment = next(
            each for each in helm.template(CHARTS / "operator", flags=flags) if each["kind"] == "Deployment"
        )
        arguments = deployment["spec"]["template"]["spec"]["containers"][0]["args"]
        assert ("--platform-users" in arguments) is told
