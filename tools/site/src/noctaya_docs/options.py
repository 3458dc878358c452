"""Writes docs/reference/options.md from the declarations of the `noctaya` command."""

import argparse
import re
import sys
from collections.abc import Iterator
from typing import Any

import typer
from noctaya_cli.main import app
from noctaya_pages.commands import REPOSITORY

PAGE = REPOSITORY / "docs" / "reference" / "options.md"
INTRODUCTION = """\
# Options

<!-- Generated from the command's help: python -m noctaya_docs.options -->

This page lists the arguments and options of each command, as `noctaya COMMAND -h` does. \
[Commands](commands.md) has examples, and says what each command does.
"""


def render_help(text: str) -> str:
    """Render help as Markdown, with flags and patterns as code."""
    return re.sub(r"`[^`]*`|--[a-z-]+|[\w/-]*\*|~/[\w/.]*\w", lambda word: f"`{word[0].strip('`')}`", text)


def render_row(usage: str, meaning: str) -> str:
    """Render a line of the help as a row of a table, without the names of Python's types."""
    if not usage.startswith("-"):
        usage = usage.partition(" <")[0]
    usage = re.sub(r"<(int|float)\b[^>]*>", "N", usage).replace("<str>", "TEXT")
    meaning = re.sub(r"  \[(.*)\]$", r" (\1)", meaning).replace("x>=", "at least ")
    meaning = meaning.replace("<=x<=", " to ")
    cells = (cell.replace("|", r"\|") for cell in (f"`{usage}`", render_help(meaning)))
    return f"| {' | '.join(cells)} |\n"


def render_sections(name: str, command: Any) -> Iterator[str]:
    """Yield the paragraphs for a command and its subcommands. Typer keeps the class of commands private."""
    if command.hidden:
        return
    yield f"## {name}\n"
    yield f"{render_help(command.get_short_help_str(limit=200))}\n"
    context = command.context_class(command, info_name=name)
    records = [parameter.get_help_record(context) for parameter in command.params]
    if rows := "".join(render_row(*record) for record in records if record):
        yield f"| Argument or option | Meaning |\n|---|---|\n{rows}"
    for word, subcommand in sorted(getattr(command, "commands", {}).items()):
        yield from render_sections(f"{name} {word}", subcommand)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m noctaya_docs.options", description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if the page is out of date")
    options = parser.parse_args()
    page = "\n".join([INTRODUCTION, *render_sections("noctaya", typer.main.get_command(app))])
    if not options.check:
        PAGE.write_text(page, encoding="utf-8")
    elif not PAGE.exists() or PAGE.read_text(encoding="utf-8") != page:
        sys.exit(f"{PAGE.relative_to(REPOSITORY)} is out of date; run `{parser.prog}`")


if __name__ == "__main__":
    main()
