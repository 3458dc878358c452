"""The command line of `noctaya-prewarm`: arguments in, an exit code out."""

import argparse
import json
import logging
import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from noctaya_api.duration import parse_duration
from noctaya_api.quantity import parse_quantity
from noctaya_service.process.logs import configure_logging
from noctaya_service.process.settings import load_settings

from noctaya_prewarm.errors import BadSettings
from noctaya_prewarm.process.app import execute
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.process.settings import AgentSettings
from noctaya_prewarm.version import installed_version

if TYPE_CHECKING:
    from noctaya_prewarm.selection.choice import Wanted
    from noctaya_prewarm.sources.origin import Reuse

NAME = "noctaya-prewarm"
# Files belong to the pod's fsGroup; the next agent may run with another uid.
_UMASK = 0o002
_PRUNE = "remove the cache's other models once this one is complete, or earlier if it needs their room"
_SIDECAR = "serve the result for 30 s; after a success, then sleep until stopped"


def main(argv: Sequence[str] | None = None) -> None:
    """Entry point of `noctaya-prewarm`."""
    arguments = _parser().parse_args(argv)
    try:
        settings = load_settings(AgentSettings)
    except SystemExit:
        sys.exit(BadSettings.code)
    configure_logging(service=NAME, level=settings.log_level)
    os.umask(_UMASK)
    command: Callable[[Run, argparse.Namespace], None] = arguments.command
    code = execute(
        lambda run: command(run, arguments),
        settings=settings,
        serve=arguments.serve,
        sidecar=arguments.sidecar,
    )
    # Everything is written. Taking the interpreter apart would cost longer than starting it did, and would
    # wait for a thread that is stuck in a dead file system.
    logging.shutdown()
    sys.stderr.flush()
    os._exit(code)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog=NAME, description="Downloads and verifies model weights.")
    parser.add_argument("--version", action="version", version=f"{NAME} {installed_version()}")
    parser.set_defaults(sidecar=False)
    commands = parser.add_subparsers(required=True, metavar="COMMAND")

    download = commands.add_parser("download", help="fetch a model from a hub or a bucket")
    _add_download(download)

    resolve = commands.add_parser("resolve", help="find a model's revision, and check that it can be had")
    _add_resolve(resolve)

    inspect = commands.add_parser("inspect", help="print a model's files and configuration as JSON")
    _add_selection(inspect)
    _add_reuse(inspect)
    inspect.set_defaults(command=_inspect, serve=False)

    stage = commands.add_parser("stage", help="verify a pulled OCI layout and put the model in place")
    stage.add_argument("--from", dest="layout", required=True, type=_absolute, help="OCI layout directory")
    stage.add_argument("--source", required=True, help="oci:// URI")
    stage.add_argument("--target", required=True, help="directory to make; {digest} is filled in")
    stage.add_argument("--marker", required=True, help="file to write last; {digest} is filled in")
    stage.add_argument("--prune", action="store_true", help=_PRUNE)
    stage.add_argument("--sidecar", action="store_true", help=_SIDECAR)
    stage.set_defaults(command=_stage, serve=True)

    login = commands.add_parser("registry-auth", help="make the pull container's registry configuration")
    login.add_argument("--config", required=True, type=_absolute, help="dockerconfigjson file")
    login.add_argument("--source", required=True, help="oci:// URI")
    login.add_argument("--output", required=True, type=_absolute, help="configuration file to write")
    login.set_defaults(command=_registry_auth, serve=False)

    check = commands.add_parser("check-manifest", help="refuse an unusable OCI model before it is pulled")
    check.add_argument("--source", required=True, help="oci:// URI")
    check.add_argument("--layout", required=True, type=_absolute, help="OCI layout directory of the pull")
    check.add_argument("--output", required=True, type=_absolute, help="file to write the manifest to")
    check.add_argument("--config", type=_absolute, help="what registry-auth wrote")
    check.add_argument("--plain-http", action="store_true", help="the registry has no TLS")
    check.add_argument("--room", type=_size, metavar="SIZE", help="largest pull that fits, e.g. 50Gi")
    check.set_defaults(command=_check_manifest, serve=False)

    follow = commands.add_parser("follow-pull", help="serve how far the pull container is, until stopped")
    follow.add_argument("--layout", required=True, type=_absolute, help="OCI layout directory it writes")
    follow.add_argument("--manifest", required=True, type=_absolute, help="file with the manifest")
    follow.set_defaults(command=_follow_pull, serve=True)

    verify = commands.add_parser("verify", help="check a model against its marker")
    verify.add_argument("--marker", required=True, type=_absolute)
    verify.add_argument("--deep", action="store_true", help="read and hash every file")
    verify.set_defaults(command=_verify, serve=True)

    _add_check(commands.add_parser("check", help="find damaged weights, or else remove compiled kernels"))

    _add_adapters(commands.add_parser("adapters", help="fetch, check and remove a model's LoRA adapters"))

    wait = commands.add_parser("wait", help="return once a model is there")
    wait.add_argument("--marker", required=True, type=_absolute)
    wait.add_argument("--source", help="the marker must be that of this URI")
    wait.add_argument("--timeout", type=_duration, metavar="DURATION", help="at most that long, e.g. 90m")
    wait.set_defaults(command=_wait, serve=False)
    return parser


def _add_download(download: argparse.ArgumentParser) -> None:
    _add_selection(download)
    _add_reuse(download)
    download.add_argument("--target", required=True, type=_absolute, help="directory to make")
    download.add_argument("--marker", type=_absolute, help="file to write last; in the target by default")
    download.add_argument("--prune", action="store_true", help=_PRUNE)
    download.add_argument(
        "--update", action="store_true", help="replace a complete model if its source has changed"
    )
    download.add_argument("--revision", default="", help="what `resolve` found; no other content is taken")
    download.add_argument("--sidecar", action="store_true", help=_SIDECAR)
    download.set_defaults(command=_download, serve=True)


def _add_adapters(adapters: argparse.ArgumentParser) -> None:
    adapters.add_argument("--root", required=True, type=_absolute, help="directory of one model's adapters")
    adapters.add_argument("--order", type=_absolute, help="JSON file; NOCTAYA_PREWARM_ADAPTERS by default")
    adapters.add_argument("--report", type=_absolute, help="file to write the results to")
    adapters.add_argument("--update", action="store_true", help="ask each source for its newest version")
    adapters.add_argument("--strict", action="store_true", help="fail if any adapter does")
    _add_reuse(adapters)
    adapters.set_defaults(command=_adapters, serve=True)


def _add_check(check: argparse.ArgumentParser) -> None:
    check.add_argument("--marker", type=_absolute, help="hash the files that this marker lists")
    check.add_argument("--repository", default="", help="ORG/NAME that an engine has downloaded to /cache")
    check.add_argument("--kernels", type=_absolute, help="directory to remove unless the weights are damaged")
    check.add_argument("--loaded-at", type=int, default=0, help="Unix time; earlier edits are no damage")
    check.set_defaults(command=_check, serve=False)


def _add_resolve(resolve: argparse.ArgumentParser) -> None:
    _add_selection(resolve)
    resolve.add_argument("--revision", default="", help="an earlier result; it stays if the source has it")
    resolve.add_argument("--room", type=_size, metavar="SIZE", help="largest model that fits, e.g. 50Gi")
    resolve.add_argument("--config", type=_absolute, help="oci://: what registry-auth wrote")
    resolve.add_argument("--plain-http", action="store_true", help="oci://: the registry has no TLS")
    resolve.set_defaults(command=_resolve, serve=True)


def _add_selection(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--source", required=True, help="hf://, modelscope:// or s3:// URI")
    for flag, text in (
        ("--include", "only these files; '*' for all. Without patterns: one copy of the weights"),
        ("--exclude", "not these files"),
        ("--keep", "without patterns: also these files, if the source has them"),
    ):
        parser.add_argument(flag, action="append", default=[], metavar="GLOB", help=text)
    parser.add_argument("--keep-gguf", action="store_true", help="without patterns: also a GGUF copy")


def _add_reuse(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--hub-cache", type=_absolute, help="Hugging Face's cache: use its files in place")
    parser.add_argument("--offline", action="store_true", help="send no request to Hugging Face")
    parser.add_argument(
        "--prefer-offline", action="store_true", help="none if that cache has enough to start"
    )


def _wanted(arguments: argparse.Namespace) -> "Wanted":
    from noctaya_prewarm.selection.choice import Wanted  # noqa: PLC0415

    return Wanted(
        include=tuple(arguments.include),
        exclude=tuple(arguments.exclude),
        keep=tuple(arguments.keep),
        keep_gguf=arguments.keep_gguf,
    )


def _reuse(arguments: argparse.Namespace) -> "Reuse":
    from noctaya_prewarm.sources.origin import Reuse  # noqa: PLC0415

    return Reuse(
        cache=arguments.hub_cache, offline=arguments.offline, prefer_offline=arguments.prefer_offline
    )


def _absolute(text: str) -> Path:
    path = Path(text)
    if not text or not path.is_absolute() or ".." in path.parts:
        raise argparse.ArgumentTypeError(f"{text!r} is not an absolute path without ..")
    return path


def _size(text: str) -> int:
    try:
        return int(parse_quantity(text))
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def _duration(text: str) -> float:
    try:
        return parse_duration(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


# A command's module is imported when it runs: a wait must not pay for a hub's library.
def _download(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.transfer.download import download  # noqa: PLC0415

    download(
        run,
        source=arguments.source,
        target=arguments.target,
        marker=arguments.marker,
        include=tuple(arguments.include),
        exclude=tuple(arguments.exclude),
        keep=tuple(arguments.keep),
        keep_gguf=arguments.keep_gguf,
        prune=arguments.prune or run.settings.prune,
        update=arguments.update,
        reuse=_reuse(arguments),
        revision=arguments.revision,
    )


def _adapters(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.adapters.command import bring_adapters, read_order  # noqa: PLC0415

    bring_adapters(
        run,
        read_order(run, arguments.order),
        root=arguments.root,
        report_file=arguments.report,
        update=arguments.update,
        strict=arguments.strict,
        reuse=_reuse(arguments),
    )


def _resolve(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.resolution import resolve  # noqa: PLC0415

    resolve(
        run,
        source=arguments.source,
        wanted=_wanted(arguments),
        revision=arguments.revision,
        room=arguments.room,
        config=arguments.config,
        plain_http=arguments.plain_http,
    )


def _inspect(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.inspection import inspect  # noqa: PLC0415

    listing = inspect(run, source=arguments.source, wanted=_wanted(arguments), reuse=_reuse(arguments))
    # Escaped to ASCII: what the source wrote may reach a terminal.
    print(json.dumps(listing.model_dump(mode="json", by_alias=True)), flush=True)


def _stage(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.oci.stage import stage  # noqa: PLC0415

    stage(
        layout=arguments.layout,
        source=arguments.source,
        target=arguments.target,
        marker=arguments.marker,
        prune=arguments.prune or run.settings.prune,
        run=run,
    )


def _registry_auth(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.oci.registry_auth import login  # noqa: PLC0415

    login(config=arguments.config, source=arguments.source, output=arguments.output)


def _check_manifest(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.oci.manifest_check import check_manifest  # noqa: PLC0415

    check_manifest(
        run,
        source=arguments.source,
        layout=arguments.layout,
        output=arguments.output,
        config=arguments.config,
        plain_http=arguments.plain_http,
        room=arguments.room,
    )


def _follow_pull(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.oci.pull_progress import follow_pull  # noqa: PLC0415

    follow_pull(run, layout=arguments.layout, manifest=arguments.manifest)


def _verify(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.cache.verify import verify  # noqa: PLC0415

    verify(run, marker=arguments.marker, deep=arguments.deep)


def _check(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.cache.check import check  # noqa: PLC0415

    check(
        run,
        marker=arguments.marker,
        kernels=arguments.kernels,
        repository=arguments.repository,
        loaded_at=arguments.loaded_at,
    )


def _wait(run: Run, arguments: argparse.Namespace) -> None:
    from noctaya_prewarm.wait import wait  # noqa: PLC0415

    wait(run, marker=arguments.marker, source=arguments.source, timeout=arguments.timeout)
