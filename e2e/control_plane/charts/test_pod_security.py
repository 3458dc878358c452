"""O10: every Pod of every chart, in all its shapes, before the real admission of Pod Security."""

from __future__ import annotations

import pytest
from noctaya_apiserver.pod_security import security_levels
from noctaya_charts.generated import CHARTS
from noctaya_helm.helm import Helm
from noctaya_helm.shapes import CASES, SHAPES
from noctaya_kit import ApiClient


@pytest.mark.parametrize("case", CASES, ids=lambda case: "-".join(case).replace(" ", "-"))
def test_o10_pods_of_the_charts_are_let_in_where_pods_are_restricted(
    helm: Helm, api: ApiClient, case: tuple[str, str]
) -> None:
    chart, shape = case
    found = security_levels(api, helm.template(CHARTS / chart, SHAPES[chart][shape]))
    assert found
    assert set(found.values()) == {"restricted"}, found
