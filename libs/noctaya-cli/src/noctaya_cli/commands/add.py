"""`noctaya add`."""

import os
import shlex
from typing import Annotated, Any

import typer

from noctaya_cli.commands.options import ModelsPath
from noctaya_cli.commands.output import exit_on_error, fail, show
from noctaya_cli.commands.run import ENGINE_ARGUMENTS
from noctaya_cli.commands.setting_options import Typed, read_settings, with_settings
from noctaya_cli.errors import OptionError
from noctaya_cli.models.settings.declared import FILE_SETTINGS
from noctaya_cli.models.settings.kinds import WORDS
from noctaya_cli.text.table import draw_table


def _option(metavar: str, text: str) -> Any:
    return typer.Option(metavar=metavar, help=text)


@with_settings(
    "add",
    before={
        "model": "engine task context_length concurrency memory env sleep_after standby "
        "preload priority fallback"
    },
)
def add(  # noqa: PLR0917 - typer turns parameters into options
    typed: Typed,
    invocation: typer.Context,
    files: Annotated[
        str | None,
        typer.Argument(
            metavar="[SOURCE]",
            help="hf://, modelscope://, s3://, ollama://, a GGUF file, a folder, or an API's URL.",
        ),
    ] = None,
    name: Annotated[str | None, typer.Option(help="The name that clients ask for.")] = None,
    from_ollama: Annotated[
        bool, typer.Option("--from-ollama", help="Add all of Ollama's models under their own names.")
    ] = False,
    file: ModelsPath = None,
    replace: Annotated[bool, typer.Option("--replace", help="Replace another source of that name.")] = False,
    model: Annotated[str | None, _option("NAME", "A remote model's name on its server.")] = None,
    key_file: Annotated[str | None, _option("FILE", "A file with the key for that server.")] = None,
    base: Annotated[str | None, _option("MODEL", "The model of the file that a LoRA adapter is for.")] = None,
) -> None:
    """Check that a model fits, download it, and add it to the models file. A run serves it at once.

    For a model that is downloaded already, fetch what its source has changed since. The model's name can
    stand for its source.

    For a LoRA adapter, check it against its base, and add it as a variant of that model.

    For the URL of an API like OpenAI's, check the address, the key and the name, and add a remote model.

    Arguments after -- go to the engine. Without a source, list the models that are on this machine.

    \b
    noctaya add hf://Qwen/Qwen3-8B-GGUF:Q4_K_M --name qwen
    noctaya add ./sql-lora --base qwen --name sql
    noctaya add ollama://llama3.2:3b
    noctaya add --from-ollama
    noctaya add ./my-model.gguf --context 32k -- -ctk q8_0 -ctv q8_0
    noctaya add https://api.example.com/v1 --name hosted --model qwen3-32b --key-file hosted.key
    """
    settings = _fields(typed, invocation.meta.get(ENGINE_ARGUMENTS))
    if base and files is None:
        raise typer.BadParameter("--base needs an adapter as SOURCE")
    if from_ollama and (files is not None or name or replace or model or key_file):
        raise typer.BadParameter("--from-ollama takes no SOURCE, --name, --replace, --model or --key-file")
    if files is None and not from_ollama:
        if settings or name or replace or model or key_file:
            raise typer.BadParameter("these options need a SOURCE")
        _show_models_on_disk()
        return
    from noctaya_cli.control.file.adding import Addition  # noqa: PLC0415
    from noctaya_cli.control.file.adding_ollama import add_store  # noqa: PLC0415
    from noctaya_cli.control.file.adding_remote import RemoteAddition, add_remote, names_remote  # noqa: PLC0415
    from noctaya_cli.control.file.adding_variant import add_source  # noqa: PLC0415
    from noctaya_cli.models.file.reading import default_path  # noqa: PLC0415

    path = file or default_path()
    try:
        with exit_on_error():
            if files is None:
                add_store(path, settings, say=_say)
            elif not names_remote(files, path):
                if model or key_file:
                    fail("--model and --key-file need the URL of an API, such as https://api.example.com/v1")
                add_source(
                    Addition(path=path, source=files, name=name, settings=settings, replace=replace),
                    base,
                    say=_say,
                )
            elif base or settings.keys() - {"context"}:
                fail("a remote model takes only --name, --model, --key-file, --context and --replace")
            else:
                wanted = RemoteAddition(
                    path=path,
                    source=files,
                    name=name,
                    model=model,
                    key_file=key_file,
                    replace=replace,
                    context=settings.get("context"),
                )
                add_remote(wanted, say=_say)
    except OptionError as error:
        fail(str(error))


def _fields(typed: Typed, arguments: list[str] | None) -> dict[str, Any]:
    """Check the options, and return them as the file is to have them: as typed, with the long ones last."""
    if not all("=" in each for each in typed.get("env", ())):
        raise typer.BadParameter("--env: expected NAME=VALUE")
    variables = read_settings(typed, "add").env
    fields: dict[str, Any] = {FILE_SETTINGS[name].name: typed[name] for name in typed if name != "env"}
    if arguments:
        try:
            WORDS.parse(arguments)
        except ValueError as error:
            fail(f"after --: {error}")
        fields["args"] = arguments
    if variables:
        fields["env"] = variables
    return fields


def _say(line: str) -> None:
    show([line])


def _show_models_on_disk() -> None:
    from rich.filesize import decimal  # noqa: PLC0415

    from noctaya_cli.models.on_disk.search import models_on_disk  # noqa: PLC0415

    if found := models_on_disk(os.environ):
        rows = [(each.source, decimal(each.size), each.store) for each in found]
        show(draw_table(("SOURCE", "SIZE", "FOUND IN"), rows, width=None))
        show([f"Add one where it lies: noctaya add {shlex.quote(found[0].source)}"], err=True)
        if found[0].store == "Ollama":
            show(["Add all of Ollama's models: noctaya add --from-ollama"], err=True)
    else:
        show(["There is no model in Ollama's store or Hugging Face's cache."])
        show(["Name one: noctaya add hf://ORG/NAME, or the path of a GGUF file or a folder"])


COMMANDS = {add: "Download a model and add it to the models file."}
