"""`noctaya chat`."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Annotated, Final

import typer

from noctaya_cli.commands import options
from noctaya_cli.commands.completion import service_names
from noctaya_cli.commands.output import can_ask, complain, exit_on_error, fail, note, show
from noctaya_cli.errors import ClusterError
from noctaya_cli.text.naming import NotAName

if TYPE_CHECKING:
    from noctaya_cli.chat.conversation import Conversation

MAX_INPUT: Final = 16 << 20
"""Bytes from a pipe; several times the longest contexts."""
HELP: Final = "/clear forgets the conversation, Ctrl-C ends an answer, and /bye or Ctrl-D ends the chat."


def chat(  # noqa: PLR0917 - typer turns parameters into options
    name: Annotated[
        str, typer.Argument(metavar="MODEL", help="A model's name or alias.", autocompletion=service_names)
    ],
    prompt: Annotated[list[str] | None, typer.Argument(metavar="PROMPT", help="Ask only this.")] = None,
    api_key: Annotated[
        str, typer.Option("--api-key", metavar="KEY", envvar="NOCTAYA_API_KEY", help="A key for the model.")
    ] = "",
    no_history: Annotated[bool, typer.Option("--no-history", help="Don't save the typed lines.")] = False,
    namespace: options.Namespace = None,
    kubeconfig: options.Kubeconfig = None,
    context: options.Context = None,
    local: options.Local = False,
    run: options.RunId = None,
    system: Annotated[str, typer.Option("--system", metavar="TEXT", help="Instructions for the model.")] = "",
) -> None:
    """Talk to a model. With PROMPT or piped input, print one answer and end."""
    from noctaya_cli.chat.conversation import Conversation  # noqa: PLC0415
    from noctaya_cli.chat.model import find_model  # noqa: PLC0415

    place = options.place_of(namespace, kubeconfig, context, local, run)
    if not (api_key.isascii() and api_key.isprintable()):
        raise typer.BadParameter("the key has a character that no key can have")
    try:
        " ".join((system, *(prompt or ()))).encode()
    except UnicodeEncodeError:
        fail("the prompt is not text in UTF-8")
    service: str | None = None
    with suppress(NotAName):  # an alias may be any text
        service = options.service_or_model(name)
    with exit_on_error():
        model = find_model(place, name, service=service, remark=note)
        if all(each.task not in {"", "generate"} for each in model.targets):
            fail(f"{name} can't chat: its task is to {model.targets[0].task}")
        for target in model.targets:
            if target.update and target.update.is_rolled_back:
                note(f"{target.name}: {target.update.cause}")
            variant = target.variant(model.name)
            if variant and variant.trouble:
                note(f"{variant.name}: {variant.trouble}")
        conversation = Conversation(model, api_key=api_key.strip(), remark=note, system=system)
        if prompt is None and can_ask():
            _converse(conversation, history=not no_history)
        elif question := "\n\n".join(filter(str.strip, (_piped_text(), " ".join(prompt or ())))):
            conversation.ask(question)
        else:
            raise typer.BadParameter("there is no question: give a PROMPT, pipe text in, or use a terminal")


def _piped_text() -> str:
    data = b"" if sys.stdin is None or sys.stdin.isatty() else sys.stdin.buffer.read(MAX_INPUT + 1)
    if len(data) > MAX_INPUT:
        fail(f"the input is larger than {MAX_INPUT >> 20} MiB")
    try:
        return data.decode().rstrip("\n")
    except UnicodeDecodeError:
        fail("the input is not text in UTF-8")


def _converse(conversation: Conversation, *, history: bool) -> None:
    from noctaya_cli.chat.prompt import COMMAND, new_prompt  # noqa: PLC0415 - a pipe needs no line editing

    prompt = new_prompt(history=history)
    while True:
        try:
            line = prompt.prompt(placeholder=[("italic ansibrightblack", "Send a message (/? for help)")])
            command = found[1] if (found := COMMAND.fullmatch(line.strip())) else ""
            if command in {"/bye", "/exit"}:
                return
            if command == "/clear":
                conversation.messages = []
                note("the conversation was forgotten")
            elif command:
                show([HELP if command in {"/?", "/help"} else f"There is no {command}. {HELP}"], err=True)
            elif line.strip():
                conversation.ask(line)
        except KeyboardInterrupt:
            pass  # it has ended the answer, or discarded the line
        except EOFError:
            return
        except ClusterError as error:
            complain(str(error))
        show([""], err=True)


COMMANDS = {chat: "Talk to a model, or ask it one question."}
