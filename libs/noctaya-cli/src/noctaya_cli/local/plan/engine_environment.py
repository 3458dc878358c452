"""The keys and variables that an engine gets beside those of its manifest.

People keep variables in their shell for an engine that they start by hand. In a run, some would make it
refuse every request, or answer with another model. An engine's key is only withheld where something else
decides who gets in: a gateway without keys passes the client's key on, so that key may be the only guard.

A given model's llama-server allows any origin, so the run's own key keeps web pages from its port.
"""

import secrets
from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.families import FAMILIES, EngineTraits
from noctaya_core.engine.options import options as flags_of

from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.text.notes import Note, warning

VARIABLE: Final = "LLAMA_API_KEY"
_OWN_KEY_FLAGS: Final = frozenset({"--api-key", "--api-key-file"})


def without_inherited(
    plan: ServicePlan, traits: EngineTraits, options: RunOptions, *, shell: Collection[str]
) -> ServicePlan:
    """Keep these variables of the `shell` from a given model's engine, and warn of each."""
    found = _unexpected(plan, traits, options, shell)
    is_decided = options.key_file or plan.endpoint.api_key_file or options.file_is_open
    needs_key = options.expose_engines or not is_decided
    kept = [name for name in found if needs_key and name in traits.key_variables]
    withheld = [name for name in found if name not in kept]
    warnings = [_passed_on(name, traits) for name in kept] + [_ignored(name, traits) for name in withheld]
    container = replace(plan.container, withheld=frozenset(withheld))
    return replace(plan, container=container, notes=(*plan.notes, *warnings))


def inherits_key(plan: ServicePlan, traits: EngineTraits, *, shell: Collection[str]) -> bool:
    """Tell whether the engine gets a key from the `shell`."""
    return any(name in shell and name not in plan.container.withheld for name in traits.key_variables)


def naming_inherited(
    plan: ServicePlan, traits: EngineTraits, options: RunOptions, *, shell: Collection[str]
) -> ServicePlan:
    """Warn of these variables of the `shell`, which reach the engine, since a manifest may rely on them."""
    warnings = (_passed_on(name, traits) for name in _unexpected(plan, traits, options, shell))
    return replace(plan, notes=(*plan.notes, *warnings))


def _unexpected(
    plan: ServicePlan, traits: EngineTraits, options: RunOptions, shell: Collection[str]
) -> list[str]:
    """Leave out what the model's own variables replace, and a key that the user has the gateway send."""
    expected = {name for name, _ in plan.container.environment}
    if plan.endpoint.engine_key_file or names.ENV_ENGINE_API_KEY_FILE in options.gateway_settings:
        expected.update(traits.key_variables)
    contradicting = (*traits.key_variables, *traits.overriding_variables)
    return [name for name in contradicting if name in shell and name not in expected]


def _passed_on(name: str, traits: EngineTraits) -> Note:
    effect = "refuses requests without that key" if name in traits.key_variables else "may fail with it"
    return warning("inherited", f"{traits.title} gets {name} from your environment, and {effect}")


def _ignored(name: str, traits: EngineTraits) -> Note:
    advice = (
        "only the run's own keys decide who gets in"
        if name in traits.key_variables
        else "a model that needs the variable can have it in its `env`"
    )
    return warning("inherited", f"{name} in your environment is not passed to {traits.title}; {advice}")


def new_engine_key(options: RunOptions) -> str:
    """A random key; empty if the user has one for all engines, or wants to reach them directly."""
    has_own = names.ENV_ENGINE_API_KEY_FILE in options.gateway_settings
    return "" if has_own or options.expose_engines else secrets.token_hex(32)


def has_own_key(arguments: Sequence[str], environment: Mapping[str, str], family: Family) -> bool:
    """Whether an engine with these arguments and variables asks for a key of the user's."""
    has_flag = any(flag in _OWN_KEY_FLAGS for flag, _ in flags_of(arguments))
    return has_flag or any(name in environment for name in FAMILIES[family].key_variables)


def naming_own_key(plan: ServicePlan, options: RunOptions) -> ServicePlan:
    """Warn of a key in a model's `command`, unless the user has the gateway send one."""
    is_sent = names.ENV_ENGINE_API_KEY_FILE in options.gateway_settings
    if is_sent or not has_own_key(plan.container.arguments, {}, Family.CUSTOM):
        return plan
    text = (
        "the server asks for a key that Noctaya does not add, so clients may get 401; "
        "take it out of `command`, and use `noctaya keys add NAME`"
    )
    return replace(plan, notes=(*plan.notes, warning("engine", text)))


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
