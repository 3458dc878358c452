"""Looks up what the planner needs to know of a model on a cluster: its files, and the token that it takes."""

import base64
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api.model_source import Scheme, parse_model_source
from noctaya_core.standby.plan import pod_security_problem

from noctaya_cli.cluster.access import Reader, core_path
from noctaya_cli.deploy.local_copy import with_local_listing
from noctaya_cli.deploy.older_records import guess_pool_scales, guess_same_engine
from noctaya_cli.deploy.ownership import engine_digest, has_new_source, record_of
from noctaya_cli.deploy.run import Run
from noctaya_cli.errors import ClusterError, ModelUnavailable, NotAllowed, NotThere, OptionError
from noctaya_cli.models.on_disk.hub_cache import agent_environment
from noctaya_cli.models.on_disk.projector import with_projector
from noctaya_cli.planner.manifests import token_secret_name
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Object, StoredModel, value_at
from noctaya_cli.text.notes import Note, note
from noctaya_cli.weights.contents import Contents
from noctaya_cli.weights.inspection import inspect_model

_TOKEN_VARIABLES: Final = {Scheme.HF: "HF_TOKEN", Scheme.MODELSCOPE: "MODELSCOPE_API_TOKEN"}
_SECRET_VARIABLES: Final = frozenset(
    {*_TOKEN_VARIABLES.values(), "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"}
)
_ANONYMOUS: Final = dict.fromkeys((*_TOKEN_VARIABLES.values(), "HUGGING_FACE_HUB_TOKEN", "HF_TOKEN_PATH"), "")
_IMPATIENT: Final = {"NOCTAYA_PREWARM_RETRY_LIMIT": "1s"}
_NOT_AUTHORISED: Final = "NotAuthorised"


def find(cluster: Reader, path: str) -> Object | None:
    """Get an object, or None if there is none."""
    try:
        return cluster.get(path)
    except NotThere:
        return None


def look_up(run: Run, spec: ModelSpec, live: Object | None) -> ModelSpec:
    """Give a spec its contents, or else its problem. `live` is the service to update. Raises ClusterError."""
    if live and has_new_source(spec, live):
        live = None  # the former source's token is not for another server
    secrets, secret, earlier = core_path("secrets", run.namespace), None, None
    # The user's own token can stand in for a Secret that only the cluster may read.
    with suppress(NotAllowed):
        if run.cluster and spec.secret:
            secret = find(run.cluster, f"{secrets}/{spec.secret}")
            if secret is None and not run.is_dry:
                return replace(spec, problem=f"there is no Secret {spec.secret} in namespace {run.namespace}")
        elif run.cluster and live:
            earlier = find(run.cluster, f"{secrets}/{token_secret_name(spec.name)}")
    # Other files would be downloaded anew, into a cache that can't grow.
    adds_files = live is None or bool(value_at(live, "spec.model.source.files.include", list[object]()))
    try:
        if run.cluster and spec.standby:
            spec = replace(spec, notes=(*spec.notes, *_check_namespace(spec, run.cluster, run.namespace)))
        if spec.local_copy:
            return with_local_listing(spec)
        return with_listing(spec, secret, earlier, adds_files=adds_files)
    except OptionError as error:
        return replace(spec, problem=str(error))


def newest_revision(spec: ModelSpec, cluster: Reader, live: Object) -> str:
    """Ask which revision a service's source has now; empty if the source doesn't say so at once."""
    secrets = core_path("secrets", live["metadata"]["namespace"])
    if spec.contents is None:
        found = None
        with suppress(ClusterError):
            found = find(cluster, f"{secrets}/{spec.secret or token_secret_name(spec.name)}")
        secret, earlier = (found, None) if spec.secret else (None, found)
        with suppress(OptionError):
            spec = with_listing(spec, secret, earlier, adds_files=False, retries=False)
    return spec.contents.listing.revision if spec.contents and spec.contents.listing else ""


def stored_model(spec: ModelSpec, live: Object, *, is_current: bool = False) -> StoredModel:
    """Describe a service for the planner."""
    if (record := record_of(live)) is None:
        return StoredModel(service=live, written={}, is_current=is_current)
    fields, digest, scales = record.fields, record.engine_request, record.pool_scales
    return StoredModel(
        service=live,
        written=fields,
        is_current=is_current,
        has_new_source=has_new_source(spec, live),
        has_same_engine=digest == engine_digest(spec) if digest else guess_same_engine(spec, record),
        pool_scales=lambda weights: guess_pool_scales(fields, weights) if scales is None else scales,
    )


def _check_namespace(spec: ModelSpec, cluster: Reader, namespace: str) -> tuple[Note, ...]:
    """Raise OptionError if its Pod Security level rules standby out. Returns a note if it can't be read."""
    try:
        found = find(cluster, f"{core_path('namespaces')}/{namespace}") or {}
    except NotAllowed as error:
        text = f"standby needs the Pod Security level privileged, which was not checked: {error}"
        return (note("unchecked", text),)
    option, labels = spec.option("standby"), value_at(found, "metadata.labels", dict[str, str]())
    if problem := pod_security_problem(namespace, labels, remedy=f"leave {option} out"):
        raise OptionError(f"{option} {problem.message}")
    return ()


def with_listing(
    spec: ModelSpec, secret: Object | None, earlier: Object | None, *, adds_files: bool, retries: bool = True
) -> ModelSpec:
    """List the model. Raises OptionError.

    `secret` is the Secret of --secret, if it could be read; `earlier` is the one that an earlier run made.
    `adds_files` allows a projector that the URI leaves out.

    The user's own token is tried only after a refusal, so that it reaches no cluster that can do without.
    """
    source = parse_model_source(spec.uri)
    variable = _TOKEN_VARIABLES.get(source.scheme, "")
    environment = _ANONYMOUS | {names.ENV_PREWARM_ENDPOINT: spec.endpoint}
    environment |= _secret_variables(secret or {}, variable)
    if not retries:
        environment |= _IMPATIENT
    stored = _secret_variables(earlier or {}, variable).get(variable, "")
    own = "" if spec.endpoint_is_kept else _own_token(variable)
    token = (own or stored) if secret is None else ""

    def listed(variables: Mapping[str, str], stored_token: str = "") -> ModelSpec:
        listing, include = inspect_model(spec.uri, environment=variables), tuple[str, ...]()
        if adds_files:
            listing, include = with_projector(
                listing, lambda patterns: inspect_model(spec.uri, include=patterns, environment=variables)
            )
        # The cluster has its own cache, so the contents name no folder of this machine.
        contents = Contents(label=spec.uri, source=source, directory=Path(), listing=listing, include=include)
        return replace(spec, contents=contents, token=stored_token)

    try:
        try:
            return listed(environment)
        except ModelUnavailable as error:
            if error.reason != _NOT_AUTHORISED or not token:
                raise
        return listed(environment | {variable: token}, "" if spec.secret else token)
    except ModelUnavailable as error:
        message = error.message
        if error.reason == _NOT_AUTHORISED and spec.endpoint_is_kept:
            message += f"\nto send your own token there, add --endpoint {spec.endpoint}"
        elif error.reason == _NOT_AUTHORISED and variable and not (token or spec.secret):
            message += (
                f"\n`deploy` then stores {variable} in a Secret; or name an existing Secret with --secret"
            )
        raise OptionError(message) from error


def _secret_variables(secret: Mapping[str, Object], token_variable: str) -> dict[str, str]:
    """The credentials in a Secret, under the names that the prewarm agent reads."""
    renamed = {names.MODEL_TOKEN_KEY: token_variable}
    return {
        renamed.get(key, key): base64.b64decode(value).decode(errors="replace").strip()
        for key, value in (secret.get("data") or {}).items()
        if renamed.get(key, key) in _SECRET_VARIABLES
    }


def _own_token(variable: str) -> str:
    """The token in this variable, or for Hugging Face that of `hf auth login`; empty for none."""
    token = os.environ.get(variable, "") if variable else ""
    if variable == "HF_TOKEN" and not token:
        token = os.environ.get("HUGGING_FACE_HUB_TOKEN", "")
        if not token:
            with suppress(OSError, ValueError):
                token = Path(agent_environment(os.environ)["HF_TOKEN_PATH"]).read_text(encoding="utf-8")
    return token.strip()
