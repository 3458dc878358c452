"""`noctaya deploy`: one command from a model's URI or a models file to services on a cluster.

Exit codes: 0 done, 1 refused or failed, 2 wrong usage, 3 not ready within `--timeout`.
"""

import ipaddress
import os
import re
import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final
from urllib.parse import urlsplit

import typer

from noctaya_cli.cluster.access import Cluster, connect
from noctaya_cli.commands.options import (
    Context,
    Kubeconfig,
    MaxReplicas,
    MinReplicas,
    Namespace,
    named,
    parse_seconds,
)
from noctaya_cli.commands.output import complain, confirm, exit_on_error, show
from noctaya_cli.commands.run import RunCommand
from noctaya_cli.errors import ClusterError, NoCluster
from noctaya_cli.text.amounts import MAX_CONCURRENCY, tokens_of
from noctaya_cli.views.hint import Target
from noctaya_cli.views.naming import namespace_name

if TYPE_CHECKING:
    from noctaya_cli.deploy.file.planning import FileRequest
    from noctaya_cli.planner.spec import ModelSpec

DEPLOYER: Final = "noctaya-deployer"
TIMED_OUT: Final = 3
_LONGEST_STANDBY: Final = 8760 * 3600
_PUBLIC_HUB: Final = "https://huggingface.co"
_ENDPOINT: Final = re.compile(r"https?://[^/?#@\s]+(/[^?#@\s]*)?")
_SERVICE_NAME: Final = re.compile(r"[a-z]([-a-z0-9]{0,52}[a-z0-9])?")


class DeployCommand(RunCommand):
    """Says where an unknown option belongs."""

    def advice(self, _option: str) -> str:
        """Name the places for an engine's options."""
        return "Options for the model's engine go after --, or into `args` in a models file."


def _context_length(text: str) -> int:
    with suppress(ValueError):
        if 1 <= int(text) <= 1 << 30:
            return int(text)
    try:
        return 0 if text.lower() == "auto" else tokens_of(text)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from error


def _object_name(flag: str, text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(
        flag, metavar="NAME", help=text, callback=named(namespace_name)
    )
    return option


def deploy(  # noqa: PLR0917 - typer turns parameters into options
    model: Annotated[
        str, typer.Argument(metavar="MODEL", help="An hf://, modelscope:// or s3:// URI, or a models file.")
    ],
    engine_args: Annotated[
        list[str] | None, typer.Argument(metavar="[-- ARGUMENT...]", help="Arguments for the engine.")
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Print the manifests; change nothing.")] = False,
    name: Annotated[
        str | None, _object_name("--name", "Name of the service; defaults to the model's.")
    ] = None,
    engine: Annotated[
        str | None,
        typer.Option("--engine", metavar="FAMILY", help="vllm, sglang, llamacpp, ollama, tgi or tei."),
    ] = None,
    runtime: Annotated[str | None, _object_name("--runtime", "Use this InferenceRuntime.")] = None,
    image: Annotated[str, typer.Option("--image", metavar="IMAGE", help="The engine's image.")] = "",
    accelerators: Annotated[
        int | None,
        typer.Option("--accelerators", min=0, max=64, metavar="N", help="How many to use; 0 for CPUs."),
    ] = None,
    accelerator_memory: Annotated[
        str, typer.Option("--accelerator-memory", metavar="SIZE", help="Memory of each, such as 24G.")
    ] = "",
    context_length: Annotated[
        int | None,
        typer.Option(
            "--context-length",
            parser=_context_length,
            metavar="TOKENS",
            help="Context to serve, such as 32k.",
        ),
    ] = None,
    concurrency: Annotated[
        int | None,
        typer.Option(
            min=1, max=MAX_CONCURRENCY, metavar="NUMBER", help="Requests that a replica works on at once."
        ),
    ] = None,
    storage_class: Annotated[
        str | None, _object_name("--storage-class", "StorageClass of the cache.")
    ] = None,
    secret: Annotated[
        str | None, _object_name("--secret", "Secret with the key `token`, instead of HF_TOKEN.")
    ] = None,
    endpoint: Annotated[
        str,
        typer.Option("--endpoint", metavar="URL", help="Hub mirror or S3 server; defaults to HF_ENDPOINT."),
    ] = "",
    gateway: Annotated[
        str | None, _object_name("--gateway", "Serve it behind this LLMGateway; for a file, `models`.")
    ] = None,
    wait: Annotated[bool, typer.Option("--wait/--no-wait", help="Follow the download.")] = True,
    timeout: Annotated[
        str, typer.Option("--timeout", metavar="DURATION", help="Time limit for that.")
    ] = "12h",
    namespace: Namespace = None,
    kubeconfig: Kubeconfig = None,
    context: Context = None,
    standby: Annotated[
        str | None,
        typer.Option(
            "--standby", metavar="DURATION", help="Keep it in RAM for this long when idle (experimental)."
        ),
    ] = None,
    keep: Annotated[
        bool, typer.Option("--keep", help="Keep the last run's options; those given here win.")
    ] = False,
    yes: Annotated[
        bool, typer.Option("--yes", "-y", help="Drop options of the last run without asking.")
    ] = False,
    toleration: Annotated[
        list[str] | None,
        typer.Option("--toleration", metavar="KEY[=VALUE]", help="Tolerate this taint; may be repeated."),
    ] = None,
    runtime_class: Annotated[
        str | None, _object_name("--runtime-class", "RuntimeClass of the engine, or none.")
    ] = None,
    prune: Annotated[
        bool,
        typer.Option("--prune", help="Delete models whose name or source left the file, with their weights."),
    ] = False,
    preload: Annotated[
        bool, typer.Option("--preload", help="Start it once, show the engine's error, and keep it warm.")
    ] = False,
    keep_image: Annotated[
        bool, typer.Option("--keep-image", help="Have a new runtime keep its image on the nodes.")
    ] = False,
    node_selector: Annotated[
        list[str] | None,
        typer.Option(
            "--node-selector", metavar="KEY=VALUE", help="Run on nodes with this label; may be repeated."
        ),
    ] = None,
    min_replicas: MinReplicas = None,
    max_replicas: MaxReplicas = None,
    sleep_after: Annotated[
        str | None, typer.Option(metavar="DURATION", help="Idle time until it stops; 10m by default.")
    ] = None,
    shared_storage_class: Annotated[
        str | None,
        _object_name(
            "--shared-storage-class", "ReadWriteMany StorageClass for the cache of several replicas."
        ),
    ] = None,
    isolate_engine: Annotated[
        bool, typer.Option("--isolate-engine", help="Admit only the gateway to the engine.")
    ] = False,
) -> None:
    """Deploy a model or a models file on a cluster. The same command again changes nothing."""
    from noctaya_api.v1alpha1.inference_runtime import Family  # noqa: PLC0415 - pydantic models

    from noctaya_cli.deploy import command, following, target  # noqa: PLC0415
    from noctaya_cli.deploy.file import command as file_command  # noqa: PLC0415
    from noctaya_cli.errors import OptionError  # noqa: PLC0415
    from noctaya_cli.models.naming import service_name  # noqa: PLC0415
    from noctaya_cli.planner.spec import ModelSpec  # noqa: PLC0415

    _check_runtime(runtime, image=image, has_placement=bool(toleration or runtime_class or node_selector))
    _check_model_options(name, engine, standby, engine_args)
    if preload and not wait:
        raise typer.BadParameter("--preload waits for the start; leave --no-wait out")
    is_file = _is_file(model)
    if prune and not is_file:
        raise typer.BadParameter("--prune needs a models file; `noctaya remove` deletes one model")
    if is_file and (name or engine or context_length or standby or engine_args):
        raise typer.BadParameter(
            "deploy takes one models file, which sets each model's name, engine, context, standby and args; "
            "write them there, for all models under `defaults`"
        )
    fields = {"concurrency": concurrency, "minReplicas": min_replicas, "maxReplicas": max_replicas}
    _refuse_fields(fields | {"sleepAfter": sleep_after} if is_file else {})
    seconds = _seconds(timeout)
    spec = ModelSpec(
        uri=model,
        endpoint="" if is_file else _endpoint(model, endpoint),
        name=name or service_name(model),
        namespace=namespace or "",
        engine=Family(engine) if engine else None,
        runtime=runtime or "",
        image=image,
        accelerators=accelerators,
        accelerator_memory=_device_bytes(accelerator_memory),
        context_length=context_length or 0,
        concurrency=concurrency or 0,
        min_replicas=min_replicas,
        max_replicas=max_replicas or 0,
        sleep_after=_idle_time(sleep_after),
        storage_class=storage_class or "",
        shared_storage_class=shared_storage_class or "",
        secret=secret or "",
        gateway=gateway or "",
        standby=standby or "",
        node_selector=_node_selector(node_selector or []),
        toleration=_tolerations(toleration or []),
        runtime_class=runtime_class or "",
        keep_image=keep_image,
        isolate_engine=isolate_engine,
        preload=preload,
        engine_args=tuple(engine_args or ()),
        has_templates=True,
    )
    with exit_on_error(role=DEPLOYER):
        try:
            if is_file:
                asked = _read_file(spec, endpoint)
                print_manifests = partial(file_command.print_manifests, asked)
                apply = partial(file_command.deploy, asked, prune=prune)
            else:
                print_manifests = partial(command.print_manifests, spec)
                apply = partial(command.deploy, spec)
            try:
                cluster = _connect(kubeconfig, context)
            except NoCluster as error:
                if not dry_run or kubeconfig or keep:
                    raise
                print_manifests(target.without_cluster(str(error)), None, keep=False)
                return
            if dry_run:
                print_manifests(target.read_target(cluster), cluster, keep=keep)
            else:
                approve = partial(_approve, keep=keep, yes=yes)
                apply(cluster, timeout=seconds if wait else None, keep=keep, approve=approve)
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
    return file_request(file, options, partial(_endpoint, given=endpoint))


def _refuse_fields(options: Mapping[str, object]) -> None:
    """Refuse the options that are given, each under the name of its field in a models file."""
    for field, value in options.items():
        if value is not None:
            option = re.sub("[A-Z]", r"-\g<0>", field).lower()
            raise typer.BadParameter(f"--{option}: write `{field}` in the models file instead")


def _idle_time(text: str | None) -> str:
    from noctaya_cli.models.file.fields import sleep_after_of  # noqa: PLC0415
    from noctaya_cli.planner.spec import duration_text  # noqa: PLC0415

    try:
        return "" if text is None else duration_text(sleep_after_of(text))
    except ValueError as error:
        raise typer.BadParameter(f"--sleep-after: {error}") from error


def _check_runtime(runtime: str | None, *, image: str, has_placement: bool) -> None:
    if runtime and image:
        raise typer.BadParameter("--runtime has its own image; give --runtime or --image")
    if runtime and has_placement:
        raise typer.BadParameter("--runtime has its own nodes, tolerations and runtime class; set them there")


def _check_model_options(
    name: str | None, engine: str | None, standby: str | None, args: list[str] | None
) -> None:
    from noctaya_api.v1alpha1.inference_runtime import Family  # noqa: PLC0415

    families = [family.value for family in Family if family is not Family.CUSTOM]
    if engine not in {None, *families}:
        raise typer.BadParameter(f"--engine must be one of {', '.join(families)}")
    if name and not _SERVICE_NAME.fullmatch(name):
        raise typer.BadParameter(
            "--name must begin with a letter, and have no dots and at most 54 characters"
        )
    if args and re.match(r"(hf|huggingface|modelscope|s3)://", args[0]):
        raise typer.BadParameter("deploy takes one model at a time, or a models file with several")
    if standby is not None and not 1 <= parse_seconds(standby, "--standby") <= _LONGEST_STANDBY:
        raise typer.BadParameter("--standby must be from 1s to 8760h, such as 8h")


def _endpoint(uri: str, given: str) -> str:
    """The server that the cluster downloads from; empty for the public one. Checks the URI too."""
    from noctaya_api.model_source import Scheme, parse_model_source  # noqa: PLC0415

    from noctaya_cli.deploy.file.planning import source_problem  # noqa: PLC0415

    if problem := source_problem(uri):
        raise typer.BadParameter(problem)
    scheme = parse_model_source(uri, allow_tags=True).scheme
    endpoint = (given or (os.environ.get("HF_ENDPOINT", "") if scheme is Scheme.HF else "")).rstrip("/")
    if endpoint and not _ENDPOINT.fullmatch(endpoint):
        # Not quoted: it may hold a password.
        raise typer.BadParameter("--endpoint or HF_ENDPOINT must be an http(s) URL without a user or a query")
    if _is_loopback(endpoint):
        complain(f"Pods can't reach {endpoint}, which is on this machine's loopback", level="warning")
    return "" if endpoint == _PUBLIC_HUB else endpoint


def _is_loopback(url: str) -> bool:
    try:
        host = urlsplit(url).hostname or ""
        return host == "localhost" or ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def _device_bytes(text: str) -> int:
    from noctaya_api.quantity import parse_quantity  # noqa: PLC0415

    try:
        size = int(parse_quantity(text.removesuffix("B"))) if text else 0
    except ValueError as error:
        raise typer.BadParameter(f"--accelerator-memory: {error}") from error
    if text and size < 1 << 28:
        raise typer.BadParameter("--accelerator-memory is too small; give a unit, as in 24G or 23028Mi")
    return size


def _node_selector(labels: list[str]) -> str:
    from noctaya_cli.models.settings.selector import labels_of  # noqa: PLC0415
    from noctaya_cli.planner.spec import selector_text  # noqa: PLC0415

    try:
        return selector_text(labels_of(labels))
    except ValueError as error:
        raise typer.BadParameter(f"--node-selector: {error}") from error


def _tolerations(taints: list[str]) -> str:
    from noctaya_cli.planner.spec import parse_toleration  # noqa: PLC0415

    each = sorted({taint for text in taints for taint in text.split(",")})
    try:
        for taint in each:
            parse_toleration(taint)
    except ValueError as error:
        raise typer.BadParameter(f"--toleration: {error}") from error
    return ",".join(each)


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
