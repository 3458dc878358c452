"""Relates the gateways' evidence and notices, which name addresses, to the Pods of a service."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from noctaya_api import names
from noctaya_api.gateway_services import ListedService
from noctaya_api.messages.probe import ProbeNotice
from pydantic import ValidationError

from noctaya_operator.kube.objects import Key, Object, annotations_of, key_of
from noctaya_operator.kube.pods import ip_of
from noctaya_operator.render import shards
from noctaya_operator.watched import Watched


def is_at(pod: Object, address: str) -> bool:
    """Tell whether a replica's host and port are this Pod's."""
    return address.rpartition(":")[0].strip("[]") == ip_of(pod)


def sent_notices(watched: Watched) -> Iterator[ProbeNotice]:
    """Yield the notices of probes that the gateways have now."""
    texts = [annotations_of(pod).get(names.ANNOTATION_PROBE) for pod in watched.gateway_pods]
    for text in filter(None, (watched.membership.files.get(shards.PROBE), *texts)):
        with suppress(ValidationError):
            yield ProbeNotice.model_validate_json(text)


def closed_replicas(watched: Watched) -> dict[str, str]:
    """Map the existing replicas that a notice closes to the ids of their cases. There is no other record."""
    return {
        address: case_id
        for notice in sent_notices(watched)
        for address, case_id in notice.closed.items()
        if any(is_at(pod, address) for pod in watched.engines)
    }


def accused_pods(watched: Watched, reports: Sequence[ListedService]) -> dict[Key, str]:
    """Map the Pods that any gateway would replace to the ids of their cases. A comparison has no id."""
    cases: dict[str, str] = {}
    for report in reports:
        cases |= dict.fromkeys(report.replicas_to_replace(watched.now.timestamp()), "")
        cases |= {each.address: each.id for each in report.suspects if each.is_condemned}
    return {
        key_of(pod): case_id
        for address, case_id in cases.items()
        for pod in watched.backend_pods
        if is_at(pod, address)
    }
