"""The services that lose their fallback on a cluster."""

from collections.abc import Iterator
from dataclasses import replace

from noctaya_cli.cluster.access import Cluster, service_path, services_path
from noctaya_cli.deploy.ownership import file_gateway, record_of
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.errors import ClusterError
from noctaya_cli.models.file.fields import FALLBACK_FIELDS
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object


def withdraw_fallback(run: RealRun, spec: ModelSpec, live: Object | None) -> Iterator[str]:
    """Delete the fallback that the file once gave a service and no longer does, and yield a line on that."""
    if live is None or (record := record_of(live)) is None or record.file_gateway != file_gateway(spec):
        return
    former = _fallback_of(record.fields)
    if former in {"", spec.fallback} or _fallback_of(live) != former:
        return
    written = record.fields["spec"]
    endpoint = {name: value for name, value in written["endpoint"].items() if name not in FALLBACK_FIELDS}
    # Without its digest, the service is planned again even if the edit is taken back.
    record = replace(record, request="", fields=record.fields | {"spec": written | {"endpoint": endpoint}})
    metadata = {"uid": live["metadata"]["uid"], "annotations": record.annotations()}
    patch = {"metadata": metadata, "spec": {"endpoint": dict.fromkeys(FALLBACK_FIELDS)}}
    run.cluster.merge(service_path(run.namespace, spec.name), patch)
    yield f"{spec.name} no longer has the fallback {former}"


def dropped_fallback(spec: ModelSpec, live: Object | None) -> Iterator[str]:
    """Yield a line if deploying this spec takes away the fallback that the file once gave the service."""
    record = record_of(live) if live else None
    if record and not spec.fallback and (former := _fallback_of(record.fields)):
        yield f"{spec.name} no longer has the fallback {former}"


def lost_fallback_notes(cluster: Cluster, namespace: str, deleted: str, gateway: str) -> list[str]:
    """Name each service whose fallback was this deleted model of an LLMGateway."""
    try:
        services = cluster.items(services_path(namespace))
    except ClusterError as error:
        return [f"note: models may have lost their fallback {deleted}: {error}"]
    return [
        f"note: {each['metadata']['name']} loses its fallback {deleted}, so its requests wait while it starts"
        for each in services
        if _fallback_of(each) == deleted
        and value_at(each, "status.gateway", "") in {gateway, ""}
        and not each["metadata"].get("deletionTimestamp")
    ]


def _fallback_of(service: Object) -> str:
    return value_at(service, "spec.endpoint.fallback", "")
