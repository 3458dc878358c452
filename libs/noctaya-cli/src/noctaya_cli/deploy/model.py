"""A model as `deploy` needs to know it: its files, its description, its engines, and the token it takes."""

import base64
import os
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api._shared.engine.description import Format, Model
from noctaya_api._shared.weights.listing import ModelListing
from noctaya_api.engine.families import FAMILIES
from noctaya_api.model_source import Scheme, parse_model_source
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.deploy.request import DeployError, Request
from noctaya_cli.deploy.standby import standby_families
from noctaya_cli.models.describe import describe
from noctaya_cli.models.errors import ModelUnavailable
from noctaya_cli.models.hub_cache import agent_environment
from noctaya_cli.models.inspection import inspect_model
from noctaya_cli.models.projector import with_projector, with_projector_note
from noctaya_cli.views.objects import Object

_TOKEN_VARIABLES: Final = {Scheme.HF: "HF_TOKEN", Scheme.MODELSCOPE: "MODELSCOPE_API_TOKEN"}
_SECRET_VARIABLES: Final = frozenset(
    {*_TOKEN_VARIABLES.values(), "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"}
)
_ANONYMOUS: Final = dict.fromkeys((*_TOKEN_VARIABLES.values(), "HUGGING_FACE_HUB_TOKEN", "HF_TOKEN_PATH"), "")
_NOT_AUTHORISED: Final = "NotAuthorised"


@dataclass(frozen=True, kw_only=True)
class ListedModel:
    """One model, listed but not downloaded."""

    listing: ModelListing
    description: Model
    families: tuple[Family, ...]
    """The engines that may serve it, best first."""
    token: str = field(default="", repr=False)
    """The user's token, if the model can't be had without it."""
    include: tuple[str, ...] = ()
    """Files to download beside those of its URI."""

    @property
    def embeds(self) -> bool:
        """Whether it gives embeddings."""
        return self.description.task is Task.EMBED


def read_model(
    request: Request, secret: Object | None, earlier: Object | None = None, *, adds_files: bool = True
) -> ListedModel:
    """List the model. Raises DeployError.

    `secret` is the Secret of --secret, if it could be read; `earlier` is the one that an earlier run made.
    `adds_files` allows a projector that the URI leaves out.

    The user's own token is tried only after a refusal, so that it reaches no cluster that can do without.
    """
    variable = _TOKEN_VARIABLES.get(parse_model_source(request.uri).scheme, "")
    environment = _ANONYMOUS | {names.ENV_PREWARM_ENDPOINT: request.endpoint}
    environment |= _secret_variables(secret or {}, variable)
    stored = _secret_variables(earlier or {}, variable).get(variable, "")
    own = "" if request.endpoint_is_kept else _own_token(variable)
    token = (own or stored) if secret is None else ""

    def listed(variables: Mapping[str, str], stored_token: str = "") -> ListedModel:
        listing, include = inspect_model(request.uri, environment=variables), tuple[str, ...]()
        if adds_files:
            listing, include = with_projector(
                listing, lambda patterns: inspect_model(request.uri, include=patterns, environment=variables)
            )
        return describe_model(request, listing, token=stored_token, include=include)

    try:
        try:
            return listed(environment)
        except ModelUnavailable as error:
            if error.reason != _NOT_AUTHORISED or not token:
                raise
        return listed(environment | {variable: token}, "" if request.secret else token)
    except ModelUnavailable as error:
        message = error.message
        if error.reason == _NOT_AUTHORISED and request.endpoint_is_kept:
            message += f"\nto send your own token there, add --endpoint {request.endpoint}"
        elif error.reason == _NOT_AUTHORISED and variable and not (token or request.secret):
            message += (
                f"\n`deploy` stores {variable} in such a Secret for you; --secret names an existing one"
            )
        raise DeployError(message) from error


def describe_model(
    request: Request, listing: ModelListing, *, token: str = "", include: tuple[str, ...] = ()
) -> ListedModel:
    """A listed model with its engines. Raises DeployError if no engine, or not --engine, serves it."""
    try:
        prefer_gguf = request.engine is not None and Format.GGUF in FAMILIES[request.engine].ranks
        model = with_projector_note(describe(listing, prefer_gguf=prefer_gguf), listing)
    except ModelUnavailable as error:
        raise DeployError(f"{request.uri}: {error.message}") from error
    if request.task:
        model = replace(model, task=request.task, task_is_certain=True)
    ranks = {family: rank for family, traits in FAMILIES.items() if (rank := traits.rank(model)) is not None}
    families = tuple(sorted(ranks, key=ranks.__getitem__))
    if not families:
        raise DeployError(
            f"no engine can {model.task or 'run'} with {request.uri}, whose format is {model.format}"
        )
    # Where the task is only a guess, the user may know better, but not across formats.
    guessed = model if model.task_is_certain else replace(model, task=None)
    if request.engine and request.engine not in families and FAMILIES[request.engine].rank(guessed) is None:
        raise DeployError(f"{request.engine} can't load {request.uri}; {' or '.join(families)} can")
    if request.standby:
        families = standby_families(request, (request.engine,) if request.engine else families)
    # Arguments are meant for one engine, so they rule out falling back to another.
    chosen = families[:1] if request.engine_args and not request.runtime else families
    chosen = (request.engine,) if request.engine else chosen
    return ListedModel(listing=listing, description=model, families=chosen, token=token, include=include)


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
