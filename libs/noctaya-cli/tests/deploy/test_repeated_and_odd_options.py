"""How `deploy` reads repeated switches and unusual numbers."""

from typing import Any

import pytest
from noctaya_cli.commands.setting_options import read_settings
from noctaya_cli.main import app
from typer.main import get_command


@pytest.mark.parametrize(
    ("words", "name", "value"),
    [
        ("--dry-run=false --dry-run", "dry_run", True),
        ("--dry-run --dry-run=false", "dry_run", False),
        ("--isolate-engine false --isolate-engine", "isolate_engine", True),
        ("--wait true --no-wait", "wait", False),
    ],
)
def test_the_last_mention_of_a_switch_wins(words: str, name: str, value: bool) -> None:
    group: Any = get_command(app)
    context = group.get_command(None, "deploy").make_context("deploy", ["hf://org/model", *words.split()])
    assert context.params[name] is value


@pytest.mark.parametrize("text", ["04096", "+4096", "1073741824"])
def test_the_context_may_be_any_integer_that_releases_took(text: str) -> None:
    assert read_settings({"context_length": text}, "deploy").context_length == int(text)
