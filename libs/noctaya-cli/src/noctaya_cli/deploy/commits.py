"""Says that a branch has moved on since a service's download. `deploy` never takes a commit unasked."""

import re
import shlex
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Final

from noctaya_api.model_source import Scheme, parse_model_source
from noctaya_api.v1alpha1.llmservice_update import UpdateState

from noctaya_cli.cluster.access import Reader
from noctaya_cli.deploy.lookup import newest_revision
from noctaya_cli.deploy.updates import good_source, update_state
from noctaya_cli.models.file.sources import canonical_uri
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import value_at
from noctaya_cli.views.objects import Object

_COMMIT: Final = re.compile(r"[0-9a-f]{40}")
_LOOKUPS_AT_ONCE: Final = 8


def commit_notes(cluster: Reader, specs: Iterable[ModelSpec], services: Mapping[str, Object]) -> list[str]:
    """Name the hub's commit for each service that lacks it. A hub that doesn't answer gets no note."""
    following = [spec for spec in specs if _follows_branch(spec, services.get(spec.name, {}))]
    with ThreadPoolExecutor(_LOOKUPS_AT_ONCE) as pool:
        notes = pool.map(lambda spec: _note(cluster, spec, services[spec.name]), following)
        return list(filter(None, notes))


def _follows_branch(spec: ModelSpec, live: Object) -> bool:
    """Tell whether a service keeps a source whose commit can change. Only Hugging Face lists commits."""
    if spec.local_copy or not _is_source(spec, value_at(live, "spec.model.source.uri", "")):
        return False
    source = parse_model_source(spec.uri, allow_tags=True)
    return source.scheme is Scheme.HF and not _COMMIT.fullmatch(source.revision)


def _note(cluster: Reader, spec: ModelSpec, live: Object) -> str:
    downloaded = ""
    if _is_source(spec, value_at(live, "status.model.uri", "")):
        downloaded = value_at(live, "status.model.revision", "")
    # After a rollback, the status has only the commit of the previous weights.
    has_failed = update_state(live) == UpdateState.ROLLED_BACK and not _is_source(spec, good_source(live))
    if not (downloaded or has_failed):
        return ""
    newest = newest_revision(spec, cluster, live)
    if newest == downloaded or not _COMMIT.fullmatch(newest):
        return ""

    uri = replace(parse_model_source(spec.uri), revision=newest).canonical_uri
    step = f"deploy {shlex.quote(uri)} with --name {spec.name} --keep"
    if spec.from_file:
        step = f"change its source to {uri}"
    if downloaded:
        news = f"{spec.name} has commit {downloaded[:7]}, and the hub now has {newest[:7]}"
        return f"note: {news}; to take that commit, {step}"
    return f"note: the hub now has commit {newest[:7]}; if that repairs the update of {spec.name}, {step}"


def _is_source(spec: ModelSpec, uri: str) -> bool:
    return canonical_uri(uri) == canonical_uri(spec.uri)
