"""The API keys of a run, and the services that it would serve without any by mistake."""

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace

from noctaya_api import names
from noctaya_core.manifests.loading import Manifests

from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.manifests.shared_gateway import missed_keys
from noctaya_cli.models.file.key_file import content_of, keys_in
from noctaya_cli.models.file.reading import DEFAULT_KEY_FILE, path_in
from noctaya_cli.models.file.remote import is_loopback


def check_keys(plans: Sequence[ServicePlan], manifests: Manifests, options: RunOptions) -> list[ServicePlan]:
    """The plans with the run's keys, and warnings about what needs none. Raises OptionError if too risky."""
    if shared := options.api_key_file or options.file_keys:
        plans = [
            replace(plan, endpoint=replace(plan.endpoint, api_key_file=plan.endpoint.api_key_file or shared))
            for plan in plans
        ]
    override = options.gateway_settings.get(names.ENV_CLIENT_API_KEY_FILE)
    keyed = [plan.name for plan in plans if override or plan.endpoint.api_key_file is not None]
    if keyed and override is not None and not override.strip():
        raise OptionError(
            f"--gateway-env {names.ENV_CLIENT_API_KEY_FILE} is empty, which would serve {keyed[0]} without "
            "its API keys; set spec.endpoint.public: true instead"
        )
    _check_remotes(plans, keyed, options)
    local = is_loopback(options.host)
    warnings: dict[str, str] = {}
    for service in manifests.services:
        if service.name not in keyed and (missed := missed_keys(service, manifests.gateways)):
            if not local:
                raise OptionError(
                    f"LLMService/{service.name} would be open on --host {options.host}: {missed}"
                )
            warnings[service.name] = missed
    apart = (
        options.operations_port is not None or names.ENV_OPERATIONS_LISTEN_ADDR in options.gateway_settings
    )
    if keyed and not (local or apart or plans[0].operations_apart):
        warnings[keyed[0]] = (
            "/metrics and /noctaya/* show model and key names to the network without a key; "
            "--operations-port moves them to loopback"
        )
    return [replace(plan, warning=warnings.get(plan.name, "")) for plan in plans]


def _check_remotes(plans: Sequence[ServicePlan], keyed: Sequence[str], options: RunOptions) -> None:
    # `--gateway-env` can move the gateway away from `--host`.
    moved = options.gateway_settings.get(names.ENV_LISTEN_ADDR)
    is_local = is_loopback(moved.rpartition(":")[0].strip("[]") if moved is not None else options.host)
    for plan in plans:
        if plan.remote and not (is_local or plan.name in keyed or plan.endpoint.public):
            raise OptionError(_open_remote(plan.name, moved or options.host, options))


def _open_remote(name: str, address: str, options: RunOptions) -> str:
    if any(each.service == name for each in options.remotes):
        remedy = "`noctaya keys add NAME` makes a key; or write `keys: none` in the models file"
    else:
        remedy = "set the LLMGateway's spec.authentication; or set public: true on the remote model"
    return (
        f"anyone who can reach this machine on {address} could use the remote model {name} at your "
        f"cost: {remedy}, if that is meant"
    )


class KeyHistory:
    """Remembers which services had keys from manifests, so that no edit opens a service by leaving them out.

    A service is remembered after its removal, since the files of a checkout come back one by one.
    """

    def __init__(self) -> None:
        self._had_keys: dict[str, bool] = {}

    def record(self, plans: Sequence[ServicePlan], options: RunOptions) -> None:
        """Note the plans that the run now serves."""
        for plan in plans:
            if plan.endpoint.public:
                self._had_keys.pop(plan.name, None)
            else:
                self._had_keys[plan.name] = plan.endpoint.api_key_file not in {None, options.key_file}

    def refusal(self, plans: Sequence[ServicePlan], options: RunOptions) -> str:
        """Say which services the plans would open although no file says so; empty if there are none."""
        new_ones_need_keys = set(self._had_keys.values()) == {True} and not options.file_is_open
        opened = [
            plan.name
            for plan in plans
            if not (options.key_file or plan.endpoint.api_key_file or plan.endpoint.public)
            and self._had_keys.get(plan.name, new_ones_need_keys)
        ]
        if not opened:
            return ""
        return (
            f"{', '.join(opened)} would be open in a run that asks for API keys; if that is meant, "
            "set spec.endpoint.public: true, or start the run again"
        )


def key_warnings(plans: Sequence[ServicePlan], options: RunOptions) -> list[str]:
    """Sentences on key files that are not used, and on models that the network reaches without a key."""
    return [*_network_warnings(plans, options), *_key_file_warnings(options)]


def _key_file_warnings(options: RunOptions) -> Iterator[str]:
    if options.key_file is not None:
        for path in (options.api_key_file, options.file_keys):
            if path and os.path.realpath(path) != os.path.realpath(options.key_file):
                yield f"the keys in {path} are not used, as the command line names {options.key_file}"
        if options.keeps_file_keys and options.key_file == options.file_keys:
            yield (
                f"{options.models_file} no longer names a key file. This run still asks for the keys in "
                f"{options.file_keys}, but the next run won't; "
                "put the line `keys:` back, or write `keys: none`"
            )
    elif options.models_file and not options.file_is_open:
        with suppress(OptionError):
            if keys_in(content_of(path := path_in(options.models_file, DEFAULT_KEY_FILE))).lines:
                yield (
                    f"the keys in {path} are not used; write `keys: {DEFAULT_KEY_FILE}` or `keys: none` "
                    f"in {options.models_file}"
                )


def _network_warnings(plans: Sequence[ServicePlan], options: RunOptions) -> list[str]:
    keyless = [plan.name for plan in plans if not (plan.endpoint.api_key_file or plan.endpoint.public)]
    if options.key_file or is_loopback(options.host) or (plans and not keyless):
        return []
    which = "the models" if len(keyless) == len(plans) else ", ".join(keyless)
    remedy = (
        "`noctaya keys add NAME` makes one" if options.models_file else "--api-key-file FILE asks for one"
    )
    return [f"no API key: anyone who can reach this machine on {options.host} can use {which}; {remedy}"]
