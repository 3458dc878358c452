"""`noctaya deploy`: one command from a model's URI or a models file to services on a cluster.

Exit codes: 0 done, 1 refused or failed, 2 wrong usage, 3 not ready within `--timeout`.
"""

import ipaddress
import os
import re
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final
from urllib.parse import urlsplit

import typer

from noctaya_cli.cluster.access import Cluster, connect
from noctaya_cli.commands.options import (
    Context,
    Kubeconfig,
    Namespace,
    named,
)
from noctaya_cli.commands.output import complain, confirm, exit_on_error, show
from noctaya_cli.commands.run import RunCommand
from noctaya_cli.commands.setting_options import Typed, read_settings, with_settings
from noctaya_cli.errors import ClusterError, NoCluster, OptionError
from noctaya_cli.models.settings.declared import CLUSTER_SETTINGS, FILE_SETTINGS, SETTINGS, Settings
from noctaya_cli.text.naming import namespace_name
from noctaya_cli.views.hint import Target

if TYPE_CHECKING:
    from noctaya_cli.deploy.file.planning import FileRequest
    from noctaya_cli.planner.spec import ModelSpec

DEPLOYER: Final = "noctaya-deployer"
TIMED_OUT: Final = 3
_PUBLIC_HUB: Final = "https://huggingface.co"
_ENDPOINT: Final = re.compile(r"https?://[^/?#@\s]+(/[^?#@\s]*)?")
_SERVICE_NAME: Final = re.compile(r"[a-z]([-a-z0-9]{0,52}[a-z0-9])?")


class DeployCommand(RunCommand):
    """Says where an unknown option belongs."""

    def advice(self, _option: str) -> str:
        """Name the places for an engine's options."""
        return "Options for the model's engine go after --, or into `args` in a models file."

    def takes_value(self, _switch: str | None) -> bool:
        """Let each switch take a value, since the engine would get the stray word."""
        return True


@with_settings(
    "deploy",
    before={
        "endpoint": "engine runtime image accelerators accelerator_memory context_length concurrency "
        "storage_class secret",
        "wait": "gateway",
        "keep": "standby",
        "prune": "toleration runtime_class",
        "min_replicas": "preload keep_image node_selector",
    },
)
def deploy(  # noqa: PLR0917 - typer turns parameters into options
    typed: Typed,
    model: Annotated[
        str, typer.Argument(metavar="MODEL", help="An hf://, modelscope:// or s3:// URI, or a models file.")
    ],
    engine_args: Annotated[
        list[str] | None, typer.Argument(metavar="[-- ARGUMENT...]", help="Arguments for the engine.")
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Print the manifests; change nothing.")] = False,
    name: Annotated[
        str | None,
        typer.Option(
            "--name",
            metavar="NAME",
            help="Name of the service; defaults to the model's.",
            callback=named(namespace_name),
        ),
    ] = None,
    endpoint: Annotated[
        str,
        typer.Option("--endpoint", metavar="URL", help="Hub mirror or S3 server; defaults to HF_ENDPOINT."),
    ] = "",
    wait: Annotated[bool, typer.Option("--wait/--no-wait", help="Follow the download.")] = True,
    timeout: Annotated[
        str, typer.Option("--timeout", metavar="DURATION", help="Time limit for that.")
    ] = "12h",
    namespace: Namespace = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    keep: Annotated[
        bool, typer.Option("--keep", help="Keep the last run's options; those given here win.")
    ] = False,
    yes: Annotated[
        bool, typer.Option("--yes", "-y", help="Drop options of the last run without asking.")
    ] = False,
    prune: Annotated[
        bool,
        typer.Option("--prune", help="Delete models that left the file, and old weights that can't be kept."),
    ] = False,
) -> None:
    """Deploy a model or a models file on a cluster. The same command again changes nothing."""
    from noctaya_cli.deploy import command, following, target  # noqa: PLC0415
    from noctaya_cli.deploy.file import command as file_command  # noqa: PLC0415
    from noctaya_cli.deploy.run import RealRun, Run  # noqa: PLC0415
    from noctaya_cli.models.naming import service_name  # noqa: PLC0415
    from noctaya_cli.planner.spec import ModelSpec  # noqa: PLC0415

    settings = read_settings(typed, "deploy")
    _check_model_options(settings, name, engine_args)
    if settings.preload and not wait:
        raise typer.BadParameter("--preload waits for the start; leave --no-wait out")
    is_file = _is_file(model)
    if prune and not is_file:
        raise typer.BadParameter("--prune needs a models file; `noctaya remove` deletes one model")
    if is_file:
        _refuse_fields(settings, name, engine_args)
    seconds = _seconds(timeout)
    spec = ModelSpec(
        uri=model,
        endpoint="" if is_file else _endpoint(_checked_source(model), endpoint),
        name=name or service_name(model),
        is_named=bool(name),
        namespace=namespace or "",
        turned_off=_turned_off(typed, settings),
        engine_args=tuple(engine_args or ()),
        has_templates=True,
    ).taking(settings, settings.given)
    with exit_on_error(role=DEPLOYER):
        try:
            if is_file:
                asked = _read_file(spec, endpoint)
                print_manifests = partial(file_command.print_manifests, asked)
                apply = partial(file_command.deploy, asked)
            else:
                print_manifests = partial(command.print_manifests, spec)
                apply = partial(command.deploy, spec)
            try:
                cluster = _connect(kubeconfig, context)
            except NoCluster as error:
                if not dry_run or kubeconfig or keep:
                    raise
                run = Run(cluster=None, namespace=namespace or "default", is_dry=True)
                print_manifests(run, target.without_cluster(str(error)))
                return
            namespace = namespace or cluster.namespace
            run = Run(cluster=cluster, namespace=namespace, keep=keep, prune=prune, is_dry=dry_run)
            if dry_run:
                print_manifests(run, target.namespace_target(cluster, namespace, dry_run=True))
            else:
                approve = partial(_approve, keep=keep, yes=yes)
                apply(RealRun(**vars(run), timeout=seconds if wait else None, approve=approve))
        except OptionError as error:
            sys.stdout.flush()
            first, *more = Target(kubeconfig, context).hint(str(error)).split("\n")
            complain(first)
            show(more, err=True)
            raise typer.Exit(1) from error
        except following.WaitTimeout as error:
            complain(str(error))
            raise typer.Exit(TIMED_OUT) from error


def _connect(kubeconfig: Path | None, context: str | None) -> Cluster:
    """Connect, and name the right option if `--context` looks like that of `noctaya add`."""
    try:
        return connect(kubeconfig, context)
    except ClusterError as error:
        if isinstance(error, NoCluster) or not re.fullmatch(r"\d+[kKmM]?", context or ""):
            raise
        raise ClusterError(f"{error}; for the model's context, give --context-length {context}") from error


def _approve(drops: list[str], *, keep: bool, yes: bool) -> None:
    """Say what this run drops, and in a terminal ask whether it may."""
    show((f"warning: this run drops {drop}" for drop in drops), err=True)
    if not keep:
        complain("--keep keeps the last run's options", level="note")
    if not yes:
        confirm("Go on?")


def _is_file(model: str) -> bool:
    from noctaya_cli.models.file.reading import is_models_file  # noqa: PLC0415

    if "://" in model or model.lower().endswith(".gguf"):
        return False
    return model.lower().endswith((".yaml", ".yml")) or is_models_file(Path(model))


def _read_file(options: "ModelSpec", endpoint: str) -> "FileRequest":
    from noctaya_cli.deploy.file.planning import file_request  # noqa: PLC0415
    from noctaya_cli.models.file.reading import is_models_file, read_models_file  # noqa: PLC0415

    if (path := Path(options.uri)).is_file() and not is_models_file(path):
        raise typer.BadParameter(f"{path} has no `models:`; manifests are for `kubectl apply -f`")
    file = read_models_file(path)
    show([f"warning: {each}" for each in file.warnings], err=True)
    if saving := ", ".join(each.name for each in file.entries if each.settings.prompt_cache_disk):
        show([f"note: `promptCacheDisk` is for one machine, and is ignored for {saving}"], err=True)
    return file_request(file, options, partial(_endpoint, given=endpoint))


def _refuse_fields(settings: Settings, service: str | None, engine_args: list[str] | None) -> None:
    """Refuse the options whose place is in the models file."""
    if service or settings.engine or settings.context_length or settings.standby or engine_args:
        raise typer.BadParameter(
            "deploy takes one models file, which sets each model's name, engine, context, standby and args; "
            "write them there, for all models under `defaults`"
        )
    for name, field in FILE_SETTINGS.items():
        if name not in {*CLUSTER_SETTINGS, "preload"} and settings.has(name):
            flag = SETTINGS[name].flag("deploy")
            raise typer.BadParameter(f"{flag}: write `{field.name}` in the models file instead")


def _turned_off(typed: Typed, settings: Settings) -> tuple[str, ...]:
    """Name the options with a value such as `auto`. An empty value, as of an unset variable, says nothing."""
    return tuple(name for name, text in typed.items() if any(text) and not settings.has(name))


def _check_model_options(settings: Settings, name: str | None, args: list[str] | None) -> None:
    if settings.runtime and settings.image:
        raise typer.BadParameter("--runtime has its own image; give --runtime or --image")
    if settings.runtime and (settings.toleration or settings.runtime_class or settings.node_selector):
        raise typer.BadParameter("--runtime has its own nodes, tolerations and runtime class; set them there")
    if name and not _SERVICE_NAME.fullmatch(name):
        raise typer.BadParameter(
            "--name must begin with a letter, and have no dots and at most 54 characters"
        )
    if args and re.match(r"(hf|huggingface|modelscope|s3)://", args[0]):
        raise typer.BadParameter("deploy takes one model at a time, or a models file with several")


def _checked_source(uri: str) -> str:
    from noctaya_cli.deploy.file.planning import source_problem  # noqa: PLC0415

    if problem := source_problem(uri):
        raise typer.BadParameter(problem)
    return uri


def _endpoint(uri: str, given: str) -> str:
    """Name the server that the cluster downloads from; empty for the public one."""
    from noctaya_api.model_source import Scheme, parse_model_source  # noqa: PLC0415

    scheme = parse_model_source(uri, allow_tags=True).scheme
    endpoint = (given or (os.environ.get("HF_ENDPOINT", "") if scheme is Scheme.HF else "")).rstrip("/")
    if endpoint and not _ENDPOINT.fullmatch(endpoint):
        # Not quoted: it may hold a password.
        raise typer.BadParameter("--endpoint or HF_ENDPOINT must be an http(s) URL without a user or a query")
    if scheme is Scheme.OCI and endpoint != f"http://{urlsplit(uri).netloc}":
        return ""  # it is meant for the file's other models
    if _is_loopback(endpoint):
        complain(f"Pods can't reach {endpoint}, which is on this machine's loopback", level="warning")
    return "" if endpoint == _PUBLIC_HUB else endpoint


def _is_loopback(url: str) -> bool:
    try:
        host = urlsplit(url).hostname or ""
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _seconds(text: str) -> float:
    from noctaya_api.duration import parse_duration  # noqa: PLC0415

    try:
        seconds = parse_duration(text)
    except ValueError as error:
        raise typer.BadParameter(f"--timeout: {error}") from error
    if seconds <= 0:
        raise typer.BadParameter("--timeout must be above 0s; --no-wait does not wait")
    return seconds


COMMANDS: dict[Callable[..., None], str] = {deploy: "Deploy a model or a models file on a cluster."}
"""Each with a line for the list of commands."""
