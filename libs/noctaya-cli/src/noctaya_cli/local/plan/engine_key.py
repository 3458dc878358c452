"""The key that keeps web pages from the own port of a given model's llama-server, which allows any origin."""

import secrets
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api._shared.engine.options import options as flags_of
from noctaya_api.engine.families import FAMILIES
from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_cli.local.options import RunOptions
from noctaya_cli.local.plan.service_plan import ServicePlan

VARIABLE: Final = "LLAMA_API_KEY"
_OWN_KEY_FLAGS: Final = frozenset({"--api-key", "--api-key-file"})


def new_engine_key(options: RunOptions) -> str:
    """A random key; empty if the user has one for all engines, or wants to reach them directly."""
    has_own = names.ENV_ENGINE_API_KEY_FILE in options.gateway_settings
    return "" if has_own or options.expose_engines else secrets.token_hex(32)


def has_own_key(arguments: Sequence[str], environment: Mapping[str, str], family: Family) -> bool:
    """Whether an engine with these arguments and variables asks for a key of the user's."""
    has_flag = any(flag in _OWN_KEY_FLAGS for flag, _ in flags_of(arguments))
    return has_flag or any(name in environment for name in FAMILIES[family].key_variables)


def with_engine_key(plan: ServicePlan, key: str) -> ServicePlan:
    """The plan of a llama-server that asks for the run's key."""
    container = replace(plan.container, environment=(*plan.container.environment, (VARIABLE, key)))
    return replace(plan, container=container, endpoint=replace(plan.endpoint, sends_run_key=True))


def engine_key_file(directory: Path) -> Path:
    """Where the gateway reads the key."""
    return directory / "engine-key"


def write_engine_key(directory: Path, key: str) -> None:
    """Put the key, if there is one, into the run's private directory. Raises OSError."""
    if key:
        engine_key_file(directory).write_text(key)
