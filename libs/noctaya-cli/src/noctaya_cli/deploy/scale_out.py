"""Warns of deployed services that can't scale out, because KEDA runs without its metrics server."""

from collections.abc import Iterator, Sequence

from noctaya_cli.cluster.access import Cluster, service_path
from noctaya_cli.cluster.metrics_server import needing_metric, read_metrics_server
from noctaya_cli.deploy.lookup import find
from noctaya_cli.errors import ClusterError
from noctaya_cli.text.scale_out import WITHOUT_METRIC


def scale_out_warnings(cluster: Cluster, namespace: str, names: Sequence[str]) -> Iterator[str]:
    """Warn of each such service that sleeps.

    Its status can't tell, because an autoscaler asks for no metric at zero replicas.
    """
    try:
        cause = read_metrics_server(cluster).why_not_keda
    except ClusterError:
        return  # a deploy needs no right to read APIServices
    if not cause:
        return
    services = filter(None, (find(cluster, service_path(namespace, name)) for name in names))
    for view in needing_metric(services):
        if not view.ready:
            yield f"warning: {view.name} can't scale out: {cause}. {WITHOUT_METRIC}"
