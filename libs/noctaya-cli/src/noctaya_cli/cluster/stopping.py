"""`noctaya stop` on a cluster: writes the annotation `stop`, and reads what the operator has made of it.

The operator does all the rest, so the command may be killed at any moment.
"""

from __future__ import annotations

from noctaya_api import names
from noctaya_api._shared.scaling.stop import VALID_FOR, StopRequest, parse_stop
from noctaya_api.v1alpha1.llmservice_status import StopState

from noctaya_cli.cluster.absent import absent
from noctaya_cli.cluster.access import Cluster, ClusterError, NotAllowed, NotThere, service_path
from noctaya_cli.views.objects import Object


def request_stop(cluster: Cluster, namespace: str, name: str, *, drain: bool) -> str:
    """Ask for a stop and return its token. Without `drain`, running answers are ended."""
    read_service(cluster, namespace, name)  # also sets the cluster's clock
    token = StopRequest(cluster.now(), drain=drain).text
    change = {"metadata": {"annotations": {names.ANNOTATION_STOP: token}}}
    try:
        cluster.merge(service_path(namespace, name), change)
    except NotAllowed as error:
        needed = f"get and patch llmservices.{names.GROUP} in namespace {namespace}"
        raise NotAllowed(f"{error}; you need permission to {needed}") from error
    return token


def stop_progress(cluster: Cluster, namespace: str, name: str, token: str) -> tuple[str, bool]:
    """What is happening, and whether the replicas are gone. Raises ClusterError if the stop has failed."""
    service = read_service(cluster, namespace, name)
    stop = (service.get("status") or {}).get("lastStop") or {}
    annotation = ((service.get("metadata") or {}).get("annotations") or {}).get(names.ANNOTATION_STOP)
    # A later stop request replaces this one, and stops the same replicas.
    if stop and stop.get("request") in {token, annotation}:
        if stop.get("state") == StopState.FAILED:
            raise ClusterError(f"{namespace}/{name} was not stopped: {stop.get('message')}")
        return str(stop.get("message")), stop.get("state") == StopState.STOPPED
    if annotation is None:
        raise ClusterError(f"{namespace}/{name} was not stopped: the request was withdrawn")
    if (request := parse_stop(token)) is None or cluster.now() - request.time > VALID_FOR:
        raise ClusterError(f"no operator has taken up the request to stop {name}; run `noctaya doctor`")
    return "waiting for the operator", False


def read_service(cluster: Cluster, namespace: str, name: str) -> Object:
    """An LLMService. If there is none, the error has a hint."""
    try:
        return cluster.get(service_path(namespace, name))
    except NotThere as error:
        raise absent(cluster, namespace, name) from error
