"""`noctaya run`."""

import os
import sys
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from noctaya_service.text.printable import printable
from typer.core import TyperCommand

from noctaya_cli.commands.output import abandon_standard_output, fail, show
from noctaya_cli.commands.setting_options import Typed, read_settings, with_settings
from noctaya_cli.errors import PER_MODEL, OptionError
from noctaya_cli.models.settings.declared import SETTINGS
from noctaya_cli.models.settings.kinds import SWITCH_WORDS

if TYPE_CHECKING:
    from noctaya_cli.local.gateway.launcher import GatewayLauncher
    from noctaya_cli.local.inputs.options import RunOptions

ENGINE_ARGUMENTS = "noctaya.engine_arguments"
Arguments = Annotated[
    list[str] | None,
    typer.Argument(
        help="A models file, models (hf://, modelscope://, s3://, ollama://, a GGUF file, a folder), or "
        "manifests and directories of them. By default the models file that `noctaya add` writes.",
        metavar="MODEL_OR_FILE",
    ),
]


class RunCommand(TyperCommand):
    """Keeps the words after `--` apart, which the parser would add to the positional arguments."""

    def advice(self, _option: str) -> str:
        """Say what to do with an unknown option."""
        return f"Options for a model's engine go after --. {PER_MODEL}"

    def takes_value(self, switch: str | None) -> bool:
        """Tell whether `false` may follow a switch. After other switches, `no` may be a model's name."""
        return switch in SETTINGS

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Where no argument comes before `--`, it only ends the options, as usual."""
        end = args.index("--") if "--" in args else len(args)
        own, switches = _switch_values(
            args[:end], [each for each in self.params if self.takes_value(each.name)]
        )
        args = [*own, *args[end:]]
        try:
            files = self.make_parser(ctx).parse_args(list(own))[0].get("files")
        except Exception as error:
            # typer doesn't export the class of the error for an unknown option.
            if hasattr(error, "possibilities") and hasattr(error, "format_message"):
                option = getattr(error, "option_name", "")
                error.possibilities = self._synonyms(option) or error.possibilities
                ctx.fail(f"{error.format_message()}\n{self.advice(option)}")
            raise
        if files and "--" in args:
            ctx.meta[ENGINE_ARGUMENTS], args = args[len(own) + 1 :], own
        rest = super().parse_args(ctx, args)
        ctx.params.update(switches)
        return rest

    def _synonyms(self, option: str) -> list[str]:
        """List this command's options that mean the same as another program's option."""
        from noctaya_cli.models.file.advice import setting_meant_by  # noqa: PLC0415 - slow to load

        meant = setting_meant_by(option)
        return [each.opts[0] for each in self.params if each.name == meant]


def _switch_values(words: list[str], parameters: list[Any]) -> tuple[list[str], dict[str, bool]]:
    """Take the values out of `--preload false` and `--preload=no`, which the parser doesn't know."""
    switches = {
        spelling: each
        for each in parameters
        if getattr(each, "is_flag", False)
        for spelling in (*each.opts, *each.secondary_opts)
    }
    kept, values = list[str](), dict[str, bool]()
    for previous, word in pairwise(["", *words]):
        flag, equals, text = word.partition("=")
        if not equals and not os.path.lexists(word):
            flag, text = previous, word
        if flag in switches and (is_on := SWITCH_WORDS.get(text.lower())) is not None:
            values[switches[flag].name] = is_on if flag in switches[flag].opts else not is_on
        else:
            kept.append(word)
        if word in switches:  # the last mention wins
            values.pop(switches[word].name, None)
    return kept, values


@with_settings("run", before={"volume": "engine", "residents": "preload standby sleep_after concurrency"})
def run(  # noqa: PLR0917 - typer turns parameters into options
    typed: Typed,
    context: typer.Context,
    files: Arguments = None,
    volume: Annotated[
        list[str] | None,
        typer.Option(metavar="CLAIM=DIR", help="Directory for a pvc:// claim; may be repeated."),
    ] = None,
    secret: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME=DIR", help="Directory for a Secret, one file per key; may be repeated."),
    ] = None,
    port: Annotated[
        int,
        typer.Option(min=0, max=65535, help="Port to listen on; 0 picks a free one."),
    ] = 8080,
    alias: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=SERVICE",
            help="Extra model name or pattern (claude-*) for a service, or for the first of a,b that is "
            "awake; may be repeated.",
        ),
    ] = None,
    accelerators: Annotated[
        int | None,
        typer.Option(
            min=1,
            help="Number of whole accelerators that services take turns on; by default, models with a size "
            "share those that are found.",
        ),
    ] = None,
    host_memory: Annotated[
        str | None,
        typer.Option(metavar="SIZE", help="RAM that the models may take together, such as 32Gi."),
    ] = None,
    residents: Annotated[
        int | None,
        typer.Option(
            min=1, max=1000, help="Most models with standby on one accelerator; by default as many as fit."
        ),
    ] = None,
    host: Annotated[str, typer.Option(help="Address the gateway listens on.")] = "127.0.0.1",
    api_key_file: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="API keys, one a line, for all models without keys of their own."),
    ] = None,
    operations_port: Annotated[
        int | None,
        typer.Option(
            min=0, max=65535, help="Serve /metrics and /noctaya/* only on this loopback port; 0 picks one."
        ),
    ] = None,
    expose_engines: Annotated[
        bool, typer.Option("--expose-engines", help="Let engines listen where their manifests say.")
    ] = False,
    logs: Annotated[bool, typer.Option("--logs", help="Show what the processes print.")] = False,
    events: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Append every state change as a JSON line.")
    ] = None,
    gateway_env: Annotated[
        list[str] | None,
        typer.Option(metavar="NAME=VALUE", help="NOCTAYA_* setting for the gateway; may be repeated."),
    ] = None,
    dry_run: Annotated[
        bool,
        typer.Option("--dry-run", help="Print what would be chosen, and the manifests; download no weights."),
    ] = False,
) -> None:
    """Serve models on this machine, each started by its first request. Arguments after -- go to the engine.

    \b
    noctaya run
    noctaya run hf://HuggingFaceTB/SmolLM2-135M-Instruct hf://org/repo-GGUF:Q4_K_M ./my-model.gguf
    noctaya run ./my-model.gguf -- --ctx-size 32768
    noctaya run hf://Qwen/Qwen3-4B hf://Qwen/Qwen3-8B --standby 8h
    noctaya run manifests/
    """
    settings = read_settings(typed, "run")
    launcher = None if dry_run else context.with_resource(closing(_start_gateway_early()))

    from noctaya_cli.devices.host import HOST_MEMORY_VARIABLE, parse_size  # noqa: PLC0415
    from noctaya_cli.local.inputs.options import RunOptions, parse_aliases, parse_mapping, parse_settings  # noqa: PLC0415
    from noctaya_cli.local.replicas.child import base_environment  # noqa: PLC0415
    from noctaya_cli.local.start.preparation import START_WAIT, with_arguments  # noqa: PLC0415

    try:
        if host_memory is not None:
            os.environ[HOST_MEMORY_VARIABLE] = str(parse_size(host_memory, label="--host-memory "))
        # With our own variables, which no engine gets: one of them states the host's memory.
        environment = os.environ | base_environment(Path(sys.executable).parent)
        options = RunOptions(
            files=[],
            volumes=parse_mapping(volume or [], option="--volume"),
            secrets=parse_mapping(secret or [], option="--secret"),
            host=host,
            port=port,
            api_key_file=api_key_file and Path(os.path.expanduser(api_key_file)).absolute(),  # noqa: PTH111
            logs=logs,
            events=events,
            gateway_settings=parse_settings(gateway_env or []),
            aliases=parse_aliases(alias or []),
            accelerators=accelerators,
            residents=residents,
            operations_port=operations_port,
            expose_engines=expose_engines,
        )
        options = with_arguments(
            options,
            files or [],
            settings=settings,
            engine_arguments=context.meta.get(ENGINE_ARGUMENTS, ()),
            environment=environment,
            wait=None if dry_run else START_WAIT,
        )
        if launcher is None:
            _print_dry_run(options, path=environment["PATH"])
            return
        from noctaya_cli.local.session import run_session  # noqa: PLC0415 - gRPC and rich cost a second

        run_session(options, launcher.spawn)
    except OptionError as error:
        fail(str(error))
    try:
        print(end="", flush=True)
    except OSError:  # the run has served without its log, so lost lines don't make it a failure
        abandon_standard_output()


def _start_gateway_early() -> "GatewayLauncher":
    """Let the gateway import its code while this process imports its own and plans."""
    from noctaya_cli.local.gateway.launcher import GatewayLauncher  # noqa: PLC0415
    from noctaya_cli.local.inputs.open_files import allow_open_files  # noqa: PLC0415
    from noctaya_cli.local.replicas.child import base_environment  # noqa: PLC0415

    allow_open_files()  # first, since the gateway inherits the limit
    launcher = GatewayLauncher()
    launcher.start_early(base_environment(Path(sys.executable).parent))
    return launcher


def _print_dry_run(options: "RunOptions", *, path: str) -> None:
    """The summary goes to standard error, so that the manifests can be redirected. Raises OptionError."""
    from noctaya_cli.local.start.dry_run import dry_run  # noqa: PLC0415

    result = dry_run(options, path=path)
    show(result.summary, err=True)
    if result.options:  # `show` would cut a long line, which is meant to be copied
        typer.echo(f"To run these manifests, add {' '.join(map(printable, result.options))}", err=True)
    typer.echo(result.manifests, nl=False)


COMMANDS = {run: "Serve models or manifests on this machine."}
