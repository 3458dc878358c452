"""Who serves the external metrics API, for `doctor` and `deploy`. A cluster has only one such server."""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from noctaya_core.scaling.by_load import scales_by_load

from noctaya_cli.cluster.access import Reader
from noctaya_cli.errors import NotThere
from noctaya_cli.views.objects import Object, field
from noctaya_cli.views.service_view import ServiceView, view_of

API_SERVICE: Final = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.external.metrics.k8s.io"
KEDAS_SUFFIX: Final = "metrics-apiserver"
"""What the name of KEDA's Service for metrics ends with, whoever installed it."""


@dataclass(frozen=True)
class MetricsServer:
    """The APIService for external metrics, which is None if the cluster has none."""

    api_service: Object | None

    @property
    def other_adapter(self) -> str:
        """NAMESPACE/NAME of the Service behind it; empty if that is KEDA's, or there is none."""
        server = field(self.api_service, "spec", "service")
        if not server or str(server.get("name")).endswith(KEDAS_SUFFIX):
            return ""
        return f"{server.get('namespace')}/{server.get('name')}"

    @property
    def why_not_keda(self) -> str:
        """Why KEDA's metric can't reach an autoscaler; empty if KEDA serves the API."""
        if self.api_service is None:
            return "KEDA runs without its metrics server"
        if self.other_adapter:
            return f"the external metrics API is served by {self.other_adapter}, not by KEDA"
        return ""


def read_metrics_server(cluster: Reader) -> MetricsServer:
    """Read the APIService. Raises ClusterError, as without the right to read it."""
    try:
        return MetricsServer(cluster.get(API_SERVICE))
    except NotThere:
        return MetricsServer(None)


def needing_metric(services: Iterable[Object]) -> list[ServiceView]:
    """List the services that scale by load."""
    views = map(view_of, services)
    return [view for view in views if scales_by_load(minimum=view.minimum, maximum=view.maximum)]
