"""A setting's declaration, and the hints for mistakes in its value or its place."""

from pathlib import Path

import pytest
from noctaya_cli.commands.setting_options import read_settings
from noctaya_cli.errors import OptionError
from noctaya_cli.main import app
from noctaya_cli.models.file.reading import parse_models_file
from noctaya_cli.models.file.schema import with_table
from noctaya_cli.models.settings.declared import Settings, setting_of
from typer.testing import CliRunner

PAGE = "docs/reference/models-file.md"
REMOTE = "models:\n  hosted:\n    url: https://api.example.com/v1\n"


def in_file(fields: str) -> Settings:
    return parse_models_file(f"{REMOTE}  a: {{source: hf://a/b, {fields}}}", Path("f")).entries[0].settings


def test_the_reference_has_the_declared_settings() -> None:
    page = (Path(__file__).parents[3] / PAGE).read_text(encoding="utf-8")
    assert with_table(page) == page, f"run python -m noctaya_cli.models.file.schema {PAGE}"


@pytest.mark.parametrize(
    ("field", "text", "value"),
    [
        ("concurrency", "auto", 0),
        ("engine", "llama.cpp", "llamacpp"),
        ("standby", "2 days", "48h"),
        ("standby", "false", ""),
        ("standby", "0s", ""),
        ("sleepAfter", "never", "8760h"),
        ("acceleratorMemory", "24 gb", 24 * 10**9),
    ],
)
def test_a_value_means_the_same_as_a_flag_and_in_the_file(field: str, text: str, value: object) -> None:
    setting = setting_of(field)
    found = [
        in_file(f"{field}: {text}"),
        *(read_settings({setting.name: text}, each) for each in setting.flags),
    ]
    assert {getattr(each, setting.name) for each in found} == {value}


def test_flags_keep_the_values_that_only_they_took() -> None:
    assert read_settings({"standby": "90s"}, "deploy").standby == "90s"
    assert read_settings({"sleep_after": "500ms"}, "run").sleep_after == "500ms"


def test_overflow_can_be_turned_off() -> None:
    assert in_file("fallback: hosted, overflowAfter: never") == in_file("fallback: hosted")
    assert in_file("fallback: hosted, overflowAfter: 0").overflow_after == "0s"


@pytest.mark.parametrize("command", ["run", "add", "deploy"])
@pytest.mark.parametrize(
    ("option", "hint"), [("--engine=vlm", "did you mean vllm?"), ("--max-replicas=many", "from 1 to 100")]
)
def test_a_bad_flag_gets_the_files_hint(command: str, option: str, hint: str) -> None:
    result = CliRunner().invoke(app, [command, "absent.gguf", option])
    assert result.exit_code != 0
    assert hint in result.stderr


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("  keyFile: hosted.key", "belongs under its remote model"),
        ("keyFile: hosted.key", "belongs under its remote model"),
        ("  keys: keys.txt", "write `keys:` at the start"),
        ("source: hf://a/b", "belongs under a model"),
        ("  a: {source: hf://a/b, parallel: 4}", "use concurrency"),
        ("  a: {source: hf://a/b, max-num-seqs: 4}", "use concurrency"),
        ("  a: {source: hf://a/b, keepWarm: 3h}", "use sleepAfter"),
        ("  a: {source: hf://a/b, preload: [1]}", "expected true or false"),
        ("  a: {source: hf://a/b, fallback: hosted, fallbackAfter: never}", "without `fallback`"),
    ],
)
def test_a_mistake_in_the_file_gets_the_right_hint(line: str, hint: str) -> None:
    with pytest.raises(OptionError, match=hint):
        parse_models_file(REMOTE + line, Path("f"))
