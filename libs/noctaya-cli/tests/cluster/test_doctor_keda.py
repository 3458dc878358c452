"""What `doctor` and the views say of KEDA without its metrics server."""

from pathlib import Path

import pytest
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.cluster.metrics_server import API_SERVICE
from noctaya_cli.doctor.platform_checks import check_keda
from noctaya_cli.doctor.setup_steps import KEDA
from noctaya_cli.views.finding import Finding, Level
from noctaya_cli.views.objects import Object
from noctaya_cli.views.service_view import view_of

from . import objects
from .fake_api import FakeApi

MANUAL = Path(__file__).parents[4] / "docs/operate/install.md"
ADAPTER = {"spec": {"service": {"namespace": "monitoring", "name": "prometheus-adapter"}}}


def scaling(name: str, minimum: int, maximum: int) -> Object:
    return objects.llm_service(name) | {"spec": {"scaling": {"min": minimum, "max": maximum}}}


def wrong(cluster: Cluster, *services: Object) -> list[Finding]:
    return [each for each in check_keda(cluster, list(services)) if each.level is not Level.GOOD]


def test_the_install_command_leaves_another_adapter_alone(api: FakeApi, cluster: Cluster) -> None:
    del api.objects[f"{objects.CRDS}/scaledobjects.keda.sh"]
    api.objects[API_SERVICE] = ADAPTER
    (finding,) = wrong(cluster)
    (command,) = finding.commands
    assert "monitoring/prometheus-adapter" in finding.remedy
    assert "metricsServer.enabled=false" in command
    assert "certificates.operator.apiServicePatching.enabled=false" in command
    assert command in MANUAL.read_text()

    api.forbidden.add(API_SERVICE)
    assert [each.commands for each in wrong(cluster)] == [(KEDA,)]


@pytest.mark.parametrize(
    ("api_service", "cause"),
    [(None, "without its metrics server"), (ADAPTER, "served by monitoring/prometheus-adapter")],
)
def test_only_services_that_scale_by_load_miss_the_metrics_server(
    api: FakeApi, cluster: Cluster, api_service: Object | None, cause: str
) -> None:
    del api.objects[API_SERVICE]
    if api_service:
        api.objects[API_SERVICE] = api_service
    content = scaling("one", 0, 1), scaling("fixed", 2, 2)
    assert wrong(cluster, *content) == []
    (finding,) = wrong(cluster, *content, scaling("wide", 1, 2))
    assert finding.level is Level.WARNING
    assert cause in finding.what
    assert finding.what.endswith("so models/wide can't scale out")


@pytest.mark.parametrize(
    ("args", "patches"),
    [
        (["--enable-cert-rotation=true"], True),
        (["--enable-cert-rotation=true", "--enable-apiservice-patching=true"], True),
        (["--enable-cert-rotation=true", "--enable-apiservice-patching=false"], False),
        (["--enable-cert-rotation=false"], False),
    ],
)
def test_a_keda_that_writes_into_the_other_adapters_api_service_is_named(
    api: FakeApi, cluster: Cluster, args: list[str], patches: bool
) -> None:
    api.collections[objects.DEPLOYMENTS] = [objects.keda(args=args)]
    assert wrong(cluster) == []
    api.objects[API_SERVICE] = ADAPTER
    assert any("apiServicePatching.enabled=false" in each.remedy for each in wrong(cluster)) is patches


def test_a_missing_metric_is_shown_but_not_blamed_for_a_failed_request() -> None:
    missing = objects.condition("AutoscalingReady", "False", "HorizontalPodAutoscalerNotReady")
    view = view_of(objects.llm_service(conditions=[missing]))
    assert view.problem is not None
    assert view.obstacles == ()
