"""Writes docs/reference/options.md from the declarations of the `noctaya` command."""

import argparse
import re
import sys
from collections import Counter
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
TABLE_HEAD = "| Argument or option | Meaning |\n|---|---|\n"
COMMON_FROM = 10
"""An option that this many commands declare in the same words is described only once."""
HelpLine = tuple[str, str]
"""The usage and the meaning of an argument or option."""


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


def visible_commands(name: str, command: Any) -> Iterator[tuple[str, Any]]:
    """Yield a command and its subcommands with their names. Typer keeps the class of commands private."""
    if command.hidden:
        return
    yield name, command
    for word, subcommand in sorted(getattr(command, "commands", {}).items()):
        yield from visible_commands(f"{name} {word}", subcommand)


def help_lines(command: Any) -> list[HelpLine]:
    context = command.context_class(command)
    return [line for parameter in command.params if (line := parameter.get_help_record(context))]


def render_table(lines: list[HelpLine]) -> str:
    return TABLE_HEAD + "".join(render_row(*line) for line in lines)


def render_section(name: str, command: Any, common: list[HelpLine]) -> Iterator[str]:
    """Yield the paragraphs for a command, which only name the common options that it takes."""
    yield f"## {name}\n"
    yield f"{render_help(command.get_short_help_str(limit=200))}\n"
    lines = help_lines(command)
    if own := [line for line in lines if line not in common]:
        yield render_table(own)
    usages = " ".join(usage for usage, meaning in lines if (usage, meaning) in common)
    if flags := re.findall(r"--[\w-]+", usages):
        yield f"[Common options](#common-options): {render_help(', '.join(flags))}.\n"


def render_page() -> str:
    commands = dict(visible_commands("noctaya", typer.main.get_command(app)))
    uses = Counter(line for command in commands.values() for line in help_lines(command))
    common = [line for line, count in uses.items() if count >= COMMON_FROM and line[0].startswith("-")]
    paragraphs = [INTRODUCTION, "## Common options\n", render_table(common)]
    for name, command in commands.items():
        paragraphs += render_section(name, command, common)
    return "\n".join(paragraphs)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m noctaya_docs.options", description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail if the page is out of date")
    options = parser.parse_args()
    page = render_page()
    if not options.check:
        PAGE.write_text(page, encoding="utf-8")
    elif not PAGE.exists() or PAGE.read_text(encoding="utf-8") != page:
        sys.exit(f"{PAGE.relative_to(REPOSITORY)} is out of date; run `{parser.prog}`")


if __name__ == "__main__":
    main()
