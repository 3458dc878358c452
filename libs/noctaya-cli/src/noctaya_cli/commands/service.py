"""`noctaya service`."""

import io
import os
import shlex
import sys
from contextlib import redirect_stderr, redirect_stdout
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Final

import typer
from typer.core import TyperCommand

from noctaya_cli.commands.output import complain, fail, show
from noctaya_cli.errors import OptionError
from noctaya_cli.state import home_directory


class Manager(StrEnum):
    """A service manager."""

    SYSTEMD = "systemd"
    LAUNCHD = "launchd"


_STEPS: Final = {
    Manager.SYSTEMD: (
        "mkdir -p ~/.config/systemd/user",
        "{command} > ~/.config/systemd/user/noctaya.service",
        "systemctl --user daemon-reload",
        "systemctl --user enable --now noctaya",
        "loginctl enable-linger",
        "journalctl --user -u noctaya -f",
    ),
    Manager.LAUNCHD: (
        "mkdir -p ~/Library/LaunchAgents",
        "{command} > ~/Library/LaunchAgents/{label}.plist",
        "launchctl bootstrap gui/$(id -u) ~/Library/LaunchAgents/{label}.plist",
        "tail -F ~/{log}",
    ),
}


class ServiceCommand(TyperCommand):
    """Takes all words but its own options as arguments, a `--` among them too."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Its own options may stand anywhere before `--`."""
        own, others = list[str](), list[str]()
        for word in args:
            is_own = word.partition("=")[0] in {"--for", *ctx.help_option_names} or own[-1:] == ["--for"]
            (own if is_own and "--" not in others else others).append(word)
        return super().parse_args(ctx, own if own[-1:] == ["--for"] else [*own, "--", *others])


def service(
    context: typer.Context,
    arguments: Annotated[
        list[str] | None, typer.Argument(metavar="[ARGUMENTS]", help="Arguments and options of noctaya run.")
    ] = None,
    manager: Annotated[
        Manager | None, typer.Option("--for", help="By default launchd on macOS, and systemd elsewhere.")
    ] = None,
) -> None:
    """Print a systemd user unit or a launchd agent for `noctaya run`, and the steps that install it.

    \b
    noctaya service > ~/.config/systemd/user/noctaya.service
    noctaya service models.yaml --port 11434
    """
    from noctaya_cli.local.start import units  # noqa: PLC0415

    words, chosen = arguments or [], ["--for", manager.value] if manager else []
    manager = manager or (Manager.LAUNCHD if sys.platform == "darwin" else Manager.SYSTEMD)
    variables, secrets = units.sort_variables(os.environ)
    try:
        unit = units.Unit([*_program(), "run", *words], str(Path.cwd()), variables)
    except FileNotFoundError:
        fail("the current folder no longer exists")
    except OptionError as error:
        fail(str(error))
    _check_run(context, words)
    if manager is Manager.SYSTEMD:
        text, place = units.systemd_unit(unit), f"~/{units.SECRETS_FILE} as NAME=VALUE"
    else:
        text, place = units.launchd_plist(unit, home_directory()), "the plist's EnvironmentVariables"
    typer.echo(text.encode(), nl=False)
    command = shlex.join(["noctaya", "service", *chosen, *words])
    steps = (
        f"  {each}".format(command=command, label=units.LABEL, log=units.LOG_FILE) for each in _STEPS[manager]
    )
    show(["", "To install it and follow its log:", *steps], err=True)
    if secrets:
        advice = f"put those that the run needs into {place}, and chmod 600 that file"
        complain(f"left out as secret: {', '.join(secrets)}; {advice}", level="warning")
    if unit.has_secret:
        complain("an argument holds a key or token, so chmod 600 the saved file", level="warning")


def _check_run(context: Any, words: list[str]) -> None:
    """End as `noctaya run` would with bad arguments; else print its choices to standard error."""
    for word in words:
        if word.rpartition("=")[2].startswith(("/dev/stdin", "/dev/fd/", "/proc/self/fd/")):
            fail(f"{word}: a service can't read this shell's pipes; give a file")
    root = context.find_root()
    run = root.command.get_command(root, "run")
    with run.make_context("run", list(words), parent=root) as trial, redirect_stdout(io.StringIO()):
        if trial.params["dry_run"]:
            fail("with --dry-run the service would serve nothing; this command only prints anyway")
        trial.params["dry_run"] = True
        said = io.StringIO()
        try:
            with redirect_stderr(said):
                run.invoke(trial)
        finally:
            lines = said.getvalue().splitlines()
            show([each for each in lines if not each.startswith("To run these manifests")], err=True)


def _program() -> list[str]:
    """Links stay unresolved: an upgrade may move their targets, and one makes a virtual environment."""
    script = Path(sys.argv[0]).absolute()
    if script.name == "noctaya" and script.is_file() and os.access(script, os.X_OK):
        return [str(script)]
    return [sys.executable, "-P", "-m", "noctaya_cli"]


COMMANDS = {service: "Print a systemd or launchd unit for a run."}
