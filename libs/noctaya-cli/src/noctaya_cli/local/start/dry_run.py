"""`noctaya run --dry-run`: what a run would choose, and its manifests. Starts and downloads nothing."""

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from noctaya_api.v1alpha1.base import KubeModel
from noctaya_core.manifests.loading import ManifestError, Manifests, load_manifests

from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.loading import check_standby_applies, plan_run, start_warnings, volumes_of
from noctaya_cli.local.plan.sharing import describe_sharing, sleep_warning
from noctaya_cli.models.naming import unique_name
from noctaya_cli.planner.commands import CommandModel
from noctaya_cli.planner.manifests import object_manifest, without_services
from noctaya_cli.planner.planning import PlannedModel
from noctaya_cli.text.yaml_text import yaml_text


@dataclass(frozen=True, slots=True, kw_only=True)
class DryRun:
    """Lines for people, and YAML documents in ASCII."""

    summary: tuple[str, ...]
    options: tuple[str, ...]
    """Those that a run of the manifests needs, each with its value."""
    manifests: str


def dry_run(options: RunOptions, *, path: str) -> DryRun:
    """Raises OptionError where a start would. `path` is where programs are looked up."""
    try:
        written = load_manifests(options.files)
    except ManifestError as error:
        raise OptionError(str(error)) from error
    plans = plan_run(written, options, path=path)
    check_standby_applies(plans, options)
    warnings = [*start_warnings(plans, options), sleep_warning(plans, options)]
    summary = [f"warning: {text}" for text in warnings if text]
    for plan in plans:
        summary.append(f"{plan.name}: {plan.model}")
        summary += (f"  {note}" for note in plan.notes)
        summary += [f"  warning: {plan.warning}"] if plan.warning else []
    summary += describe_sharing(plans, options)
    claims = [f"{name}={folder}" for model in options.given for name, folder in volumes_of(model).items()]
    words = [f"--volume {shlex.quote(claim)}" for claim in claims]
    gateway, secrets = _remote_gateway(options)
    words += (f"--secret {shlex.quote(f'{name}={folder}')}" for name, folder in secrets.items())
    if options.lineup is not None:
        aliases = without_services(options.aliases, options.left_out).items()
        words += (f"--alias {shlex.quote(alias + '=' + ','.join(targets))}" for alias, targets in aliases)
    if options.models_file is not None:
        words += [f"--api-key-file {shlex.quote(str(options.key_file))}"] if options.key_file else []
    objects = [_as_written(each) for each in (*written.gateways, *written.runtimes, *written.services)]
    objects += _given_objects(options.given, written)
    objects += [gateway] if options.remotes else []
    return DryRun(summary=tuple(summary), options=tuple(words), manifests=yaml_text(objects))


def _remote_gateway(options: RunOptions) -> tuple[dict[str, Any], dict[str, Path]]:
    """Make an LLMGateway with the file's remote models, and name the folder that stands for each Secret."""
    remotes, secrets = dict[str, dict[str, Any]](), dict[str, Path]()
    for entry in options.remotes:
        remote = remotes[entry.service] = {"url": entry.url, "model": entry.model}
        if entry.context:
            remote["context"] = entry.context
        if entry.key_file:
            secrets[secret := f"{entry.service}-key"] = entry.key_file.parent
            remote["keyRef"] = {"name": secret, "key": entry.key_file.name}
        if options.file_is_open:
            remote["public"] = True
    return object_manifest("LLMGateway", "remote-models", "", {"remoteModels": remotes}), secrets


def _given_objects(
    models: Sequence[PlannedModel | CommandModel], written: Manifests
) -> Iterator[dict[str, Any]]:
    """Equal runtimes are printed once, and different ones get different names."""
    specs = {runtime.name: runtime.spec for runtime in written.runtimes}
    for model in models:
        name = next((name for name, spec in specs.items() if spec == model.runtime.spec), "")
        if not name:
            specs[name := unique_name(model.runtime.name, specs)] = model.runtime.spec
            runtime = _as_written(model.runtime)
            runtime["metadata"]["name"] = name
            yield runtime
        service = _as_written(model.service)
        service["spec"]["runtime"]["name"] = name
        yield service


def _as_written(item: KubeModel) -> dict[str, Any]:
    """The manifest without the fields that were left to their defaults."""
    header = item.model_dump(mode="json", include={"api_version", "kind"})
    return header | item.model_dump(mode="json", exclude_none=True, exclude_unset=True)
