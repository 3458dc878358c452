"""Follows the variants of a deployed service, and removes single ones."""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from noctaya_cli.cluster.access import WRITE_ATTEMPTS, Cluster, service_path, services_path
from noctaya_cli.deploy.following import WaitTimeout, follow_all, read_patiently
from noctaya_cli.deploy.ownership import record_of, with_variants_digest
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.deploy.target import readable_items
from noctaya_cli.errors import OptionError, Outdated
from noctaya_cli.planner.target import Object, value_at
from noctaya_cli.text.words import listed
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.variants import PENDING, failure_lines, names_by_trouble, tally

TOO_OLD: Final = "this cluster's Noctaya is too old for `variants`; upgrade its chart and CRDs"


def await_variants(run: RealRun, services: Sequence[str], deadline: float) -> dict[str, Exception]:
    """Report on the variants of ready services until none is pending. Returns the errors by service."""
    readers = {name: partial(run.cluster.get, service_path(run.namespace, name)) for name in services}
    followers = {name: _follow(read, deadline) for name, read in readers.items()}
    return follow_all(followers, lambda name, line: run.say(f"variants of {name}: {line}"), time.sleep)


def _follow(read: Callable[[], Object], deadline: float) -> Iterator[str]:
    """Yield lines as `follow` does. Raises OptionError and WaitTimeout."""
    shown = ""
    while True:
        view = view_of(service := read_patiently(read, time.monotonic, time.sleep))
        # An older CRD drops the field, and an older operator ignores it.
        if not value_at(service, "status.variants", list[Object]()):
            raise OptionError(TOO_OLD)
        waits = [f"{listed(names)}: {why}" for why, names in names_by_trouble(view.variants, PENDING).items()]
        line = "; ".join((tally(view.variants), *waits[:1]))
        if line != shown:
            yield (shown := line)
        if not waits:
            break
        if time.monotonic() >= deadline:
            raise WaitTimeout(
                f"the variants of {view.name} are not ready, but the cluster keeps trying: {line}"
            )
        yield ""
    if failures := list(failure_lines(view.name, view.variants)):
        raise OptionError("\n  ".join(("the model is ready, but these variants have failed:", *failures)))


def bases_of(cluster: Cluster, namespace: str, names: Sequence[str]) -> dict[str, str]:
    """Find the service of each name that is a variant's and no service's. Raises OptionError for several."""
    services = {view.name: view for view in map(view_of, readable_items(cluster, services_path(namespace)))}
    bases = {}
    for name in (each for each in names if each not in services):
        owners = [view.name for view in services.values() if view.variant(name)]
        if len(owners) > 1:
            raise OptionError(
                f"{listed(owners)} each have a variant {name}; edit the LLMService that you mean"
            )
        if owners:
            bases[name] = owners[0]
    return bases


def remove_variant(cluster: Cluster, namespace: str, service: str, name: str) -> None:
    """Take one variant out of an LLMService. Raises ClusterError."""
    path = service_path(namespace, service)
    for _ in range(WRITE_ATTEMPTS):
        with suppress(Outdated):
            cluster.merge(path, _without_variant(cluster.get(path), name))
            return
    raise Outdated(f"the LLMService {service} keeps changing; try again")


def _without_variant(live: Object, name: str) -> Object:
    """Make the patch. It mends the record too, or the next `deploy` would take it for an owner's edit."""
    variants = [each for each in value_at(live, "spec.variants", list[Object]()) if each["name"] != name]
    change = {"variants": variants or None}
    metadata = {"resourceVersion": live["metadata"].get("resourceVersion")}
    record = record_of(live)
    if record and record.has_variants(live["spec"].get("variants")):
        fields = with_variants_digest(record.fields | {"spec": record.fields["spec"] | change})
        metadata["annotations"] = replace(record, fields=fields).annotations()
    return {"metadata": metadata, "spec": change}
