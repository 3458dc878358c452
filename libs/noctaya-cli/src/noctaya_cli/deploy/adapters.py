"""Looks up a model's adapters for a cluster: their revisions, their sizes and the tokens that they take."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from typing import Final

from noctaya_api.model_source import Scheme, parse_model_source
from noctaya_core.source_server import server_of
from noctaya_service.weights.adapter_files import WEIGHTS

from noctaya_cli.cluster.access import core_path
from noctaya_cli.deploy.lookup import find, with_listing
from noctaya_cli.deploy.run import Run
from noctaya_cli.errors import NotAllowed, OptionError
from noctaya_cli.planner.spec import AdapterAccess, ModelSpec, short_digest
from noctaya_cli.planner.target import Object, value_at
from noctaya_cli.planner.variants import revision_in
from noctaya_cli.text.words import listed

_LOOKUPS_AT_ONCE: Final = 8
_REVISION_LENGTH: Final = 16


def with_adapters(run: Run, spec: ModelSpec, live: Object | None, *, keeps_secret: bool) -> ModelSpec:
    """Ask each adapter's source. One that doesn't answer stays as the service has it. Raises ClusterError."""
    if not spec.adapters:
        return spec
    sources = [_as_model(spec, uri) for uri in spec.adapters]
    if keeps_secret:
        trusted = _servers_with_secret(spec, live)
        sources = [
            each if server_of(each.uri, each.endpoint) in trusted else replace(each, secret="")
            for each in sources
        ]
    secrets: dict[str, Object | None] = {}
    path = core_path("secrets", run.namespace)
    for name in set(map(_secret_name, sources)):
        with suppress(NotAllowed):
            secrets[name] = find(run.cluster, f"{path}/{name}") if run.cluster else None
    stored = _stored(live)

    def ask(source: ModelSpec) -> AdapterAccess:
        try:
            return _access(source, secrets.get(_secret_name(source)))
        except OptionError as error:
            return _as_before(source, stored.get(source.uri, {}), problem=str(error))

    with ThreadPoolExecutor(_LOOKUPS_AT_ONCE) as pool:
        return replace(spec, adapters=dict(zip(spec.adapters, pool.map(ask, sources), strict=True)))


def adapter_notes(spec: ModelSpec, live: Object | None) -> Iterator[str]:
    """Name the adapters that were retrained, and those that could not be looked up."""
    stored, retrained, unknown = _stored(live), list[str](), dict[str, str]()
    for variant in (each for each in spec.variants if each.adapter):
        access = spec.adapters[variant.adapter]
        if access.problem:
            unknown[variant.name] = access.problem
        elif revision_in(stored.get(variant.adapter, {})) not in {"", access.revision}:
            retrained.append(variant.name)
    if retrained:
        yield f"note: the cluster fetches a new version of {listed(retrained)}"
    if unknown:
        cause = next(iter(unknown.values())).replace("\n", "; ")
        yield f"warning: the source of {listed(list(unknown))} could not be read from here: {cause}"


def _as_model(spec: ModelSpec, uri: str) -> ModelSpec:
    """Make a spec whose source is an adapter. On its model's hub, that has the model's endpoint."""
    if server_of(uri, "") == server_of(spec.uri, ""):
        return replace(spec, uri=uri)
    return replace(spec, uri=uri, endpoint=spec.adapters[uri].endpoint, endpoint_is_kept=False)


def _servers_with_secret(spec: ModelSpec, live: Object | None) -> set[tuple[str, str, str]]:
    """Find the servers that an earlier run has given the Secret of `--secret` to."""
    servers = {server_of(spec.uri, spec.endpoint)}
    for uri, variant in _stored(live).items():
        if value_at(variant, "adapter.secretRef.name", "") == spec.secret:
            servers.add(server_of(uri, value_at(variant, "adapter.endpoint", "")))
    return servers


def _secret_name(source: ModelSpec) -> str:
    """Give each server's token a Secret of its own, so that no other server gets it."""
    server = short_digest(server_of(source.uri, source.endpoint), 6)
    return source.secret or f"{source.name}-adapter-token-{server}"


def _access(source: ModelSpec, secret: Object | None) -> AdapterAccess:
    """List one adapter, if more than the cluster can read its source. Raises OptionError."""
    scheme = parse_model_source(source.uri, allow_tags=True).scheme
    if scheme is Scheme.PVC:
        return AdapterAccess()
    if scheme is Scheme.OCI:
        return AdapterAccess(endpoint=source.endpoint, secret=source.secret)
    named, earlier = (secret, None) if source.secret else (None, secret)
    found = with_listing(source, named, earlier, adds_files=False, retries=False)
    listing = found.files.listing
    return AdapterAccess(
        endpoint=source.endpoint,
        secret=_secret_name(source) if found.token else source.secret,
        token=found.token,
        revision=listing.revision.rpartition(":")[2][:_REVISION_LENGTH],
        size=max((each.size for each in listing.files if each.path.endswith((WEIGHTS, ".gguf"))), default=0),
    )


def _as_before(source: ModelSpec, stored: Object, *, problem: str) -> AdapterAccess:
    had_secret = value_at(stored, "adapter.secretRef.name", "") == _secret_name(source)
    secret = _secret_name(source) if had_secret else source.secret
    return AdapterAccess(
        endpoint=source.endpoint, secret=secret, revision=revision_in(stored), problem=problem
    )


def _stored(live: Object | None) -> dict[str, Object]:
    variants = value_at(live or {}, "spec.variants", list[Object]())
    return {value_at(each, "adapter.uri", ""): each for each in variants}
