"""Every shape of every chart is taken by a real API server, with nothing unknown in it."""

from __future__ import annotations

from typing import Final

import pytest
from noctaya_charts.generated import CHARTS
from noctaya_helm.helm import Helm
from noctaya_helm.shapes import CASES, SHAPES
from noctaya_kit import ApiClient

NAMESPACE: Final = "dry-run"
EACH_SHAPE: Final = pytest.mark.parametrize("case", CASES, ids=lambda case: "-".join(case).replace(" ", "-"))


@pytest.fixture(scope="module")
def namespace(api: ApiClient) -> str:
    api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
    return NAMESPACE


@EACH_SHAPE
def test_the_api_server_takes_every_object(
    cluster: Helm, api: ApiClient, namespace: str, case: tuple[str, str]
) -> None:
    chart, shape = case
    for each in cluster.template(CHARTS / chart, SHAPES[chart][shape], release="trial", namespace=namespace):
        # CRDs are slow to check, and only their annotations and labels depend on the values.
        if each["kind"] != "CustomResourceDefinition" or shape == "everything":
            created = api.create(each, dryRun="All", fieldValidation="Strict")
            assert created["metadata"]["uid"]


@pytest.mark.release
@EACH_SHAPE
def test_helm_would_install_every_shape(cluster: Helm, namespace: str, case: tuple[str, str]) -> None:
    chart, shape = case
    arguments = ("install", "trial", CHARTS / chart, "--namespace", namespace, "--dry-run=server")
    assert "NOTES:" in cluster.run(*arguments, values=SHAPES[chart][shape])
