"""Reading a models file: its values, its mistakes, its schema, and `noctaya validate`."""

import json
from pathlib import Path

import jsonschema_rs
import pytest
import yaml
from noctaya_cli.errors import OptionError
from noctaya_cli.main import app
from noctaya_cli.models.file.reading import default_path, is_models_file, parse_models_file, read_models_file
from noctaya_cli.models.file.schema import SCHEMA_FILE, schema_text
from typer.testing import CliRunner

FILE = """\
# für alle
defaults: {args: --threads 2, env: {A: 1, B: 1}, standby: 8h, sleepAfter: 10m}
models:
  chat: hf://Qwen/Qwen3-8B
  Coder3.5:
    source: hf://org/coder:Q4_K_M
    context: 64k
    args: [--flash-attn, on, --top-p 0.90]
    env: {B: 010}
    memory: 6 GiB
    standby: false
aliases:
  claude-*: Coder3.5
keys: keys.txt
"""


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "cp1252"])
def test_values_stay_as_written_and_follow_the_defaults(tmp_path: Path, encoding: str) -> None:
    (path := tmp_path / "mine.yml").write_text(FILE, encoding=encoding, newline="\r\n")
    assert is_models_file(path)
    file = read_models_file(path)
    chat, coder = (each.settings for each in file.entries)
    assert (chat.standby, chat.sleep_after, chat.engine_args) == ("8h", "10m", ("--threads", "2"))
    assert coder.engine_args == ("--threads", "2", "--flash-attn", "on", "--top-p", "0.90")
    assert coder.env == {"A": "1", "B": "010"}
    assert (coder.context_length, coder.memory, coder.standby) == (65536, 6 << 30, "")
    assert file.aliases == {"Coder3.5": ("coder3-5",), "claude-*": ("coder3-5",)}
    assert file.keys == tmp_path / "keys.txt"


@pytest.mark.parametrize(
    ("old", "new", "line", "advice"),
    [
        ("context", "contxt", 7, "did you mean context?"),
        ("context", "ttl", 7, "use sleepAfter"),
        ("context: 64k", "engine: vlm", 7, "did you mean vllm?"),
        ("context: 64k", "task: embd", 7, "did you mean embed?"),
        ("64k", "65,53", 7, "'65,53': expected a number of tokens"),
        ("6 GiB", "6", 10, "with its unit"),
        ("10m", "300", 2, "write 300s for seconds, or 300m for minutes"),
        ("10m", "1 month", 2, "such as 30m"),
        ("10m}", "10m, sleep_after: 1h}", 2, "given twice"),
        ("context: 64k", "memory: 1Gi", 10, "remove or rename one"),
        ("[--flash-attn, on, --top-p 0.90]", "--threads, 4", 8, "ends with a comma"),
        ("[--flash-attn, on, --top-p 0.90]", "llama-server -t 4", 8, "begin with a flag"),
        ("[--flash-attn, on, --top-p 0.90]", "--x 'a", 8, "quote is not closed"),
        ("[--flash-attn, on, --top-p 0.90]", "--x \u201ca b\u201d", 8, "typographic"),
        ("[--flash-attn, on, --top-p 0.90]", ">\n      --x\n      # --y\n      --z", 8, "write args: |"),
        ("[--flash-attn, on, --top-p 0.90]", '--x {"a":1}', 8, "single quotes around it"),
        ("--flash-attn", "\N{EN DASH}flash-attn", 8, "typographic"),
        ("hf://Qwen/Qwen3-8B", "\u201chf://a/b\u201d", 4, "typographic quote"),
        ("hf://Qwen/Qwen3-8B", r'"C:\models\q.gguf"', 4, "single quotes"),
        ("    context", "     context", 7, "check the indentation"),
        ("models:", "model:", 3, "did you mean models?"),
        ("    standby", "  standby", 11, "check its indentation"),
        ("*: Coder3.5", "*: chatt", 13, "did you mean chat?"),
        ("claude-*", "chat", 13, "has this name already"),
        ("Coder3.5:", "CHAT:", 5, "too like chat"),
        (" keys.txt", "", 14, "expected one path"),
        ("keys:", "  keys:", 14, "at the start of its line"),
        ("keys:", "---\nkeys:", 15, "remove the ---"),
        ("  chat", "\tchat", 4, "not with tabs"),
    ],
)
def test_a_mistake_has_its_line_and_advice(old: str, new: str, line: int, advice: str) -> None:
    with pytest.raises(OptionError) as caught:
        parse_models_file(FILE.replace(old, new), Path("f"))
    first = str(caught.value).splitlines()[0]
    assert first.startswith(f"f:{line}: ")
    assert advice in first
    assert "Kubernetes" not in first


def test_a_key_file_that_is_given_as_a_models_file_is_not_shown() -> None:
    with pytest.raises(OptionError) as caught:
        parse_models_file("sk-0123456789abcdef name=ann", Path("f"))
    assert "sk-" not in str(caught.value)


def test_the_limits() -> None:
    text = "models:\n" + "".join(f"  m{number}: hf://a/b\n" for number in range(1000))
    assert len(parse_models_file(text, Path("f")).entries) == 1000
    for more, limit in (("  last: hf://a/b", "at most 1000"), ("#" * (1 << 20), "at most 1 MiB")):
        with pytest.raises(OptionError, match=limit):
            parse_models_file(text + more, Path("f"))


@pytest.mark.parametrize(
    "start",
    [
        "defaults: {args: [%s]}\nmodels:\n",
        "x-long: &long %s\nmodels:\n  first: {source: a, args: [" + "*long, " * 100 + "]}\n",
    ],
    ids=["defaults", "anchors"],
)
def test_settings_that_multiply_are_refused(start: str) -> None:
    models = "".join(f"  m{number}: hf://a/b\n" for number in range(100))
    assert parse_models_file(start % ("x" * 10_000) + models, Path("f")).entries
    with pytest.raises(OptionError, match=r"^f:1: .*more than 2 MiB"):
        parse_models_file(start % ("x" * 30_000) + models, Path("f"))


@pytest.mark.parametrize(
    "text", ["kind: LLMService\nspec:\n  model: {}\n", '{"spec": {\n"model": {}}, "kind": "LLMService"}']
)
def test_manifests_stay_manifests_whatever_their_file_is_called(tmp_path: Path, text: str) -> None:
    (path := tmp_path / "models.yaml").write_text(text)
    assert not is_models_file(path)


def test_the_schema_is_current_and_finds_a_typo() -> None:
    assert SCHEMA_FILE.read_text() == schema_text(), "run python -m noctaya_cli.models.file.schema"
    validator = jsonschema_rs.validator_for(json.loads(schema_text()))
    validator.validate(yaml.safe_load(FILE))
    assert not validator.is_valid(yaml.safe_load(FILE.replace("context", "contxt")))


def test_validate_checks_the_default_file_with_its_sources_and_keys(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    default_path().parent.mkdir()
    default_path().write_text(FILE.replace("hf://Qwen", "Qwen"))
    refused = CliRunner().invoke(app, ["validate"])
    assert refused.exit_code == 1
    assert all(part in refused.output for part in ("models.yaml:4: ", "write hf://Qwen", "keys.txt"))
    default_path().write_text(FILE)
    default_path().with_name("keys.txt").write_text("sk-0123456789abcdef\n")
    accepted = CliRunner().invoke(app, ["validate", str(default_path())])
    assert accepted.exit_code == 0
    assert "--flash-attn on --top-p 0.90" in accepted.output


@pytest.mark.parametrize(
    "text",
    [
        "models: {all: .}\naliases:\n  gpt: all\n  keys: keys.txt",
        "models: {all: .}\naliases:\n  gpt: all\n  apiKeys: keys.txt",
        "\nmodels:\n  a: a.gguf\n  key_file: keys.txt",
        "defaults:\n  env:\n    A: 1\n    keys: keys.txt",
        "\n\ndefaults:\n  args: |\n    --mlock\n    keys: keys.txt",
        "\n\ndefaults:\n  args: >\n    --mlock\n    keys: keys.txt\n",
        "\n\ndefaults:\n  args: >-\n    --mlock\n    keys:  'my keys.txt'",
        "\nx-small:\n  context: 4k\n  keys: keys.txt",
    ],
)
def test_a_misplaced_keys_is_a_mistake(text: str, tmp_path: Path) -> None:
    with pytest.raises(OptionError, match=r"/f:4: .*write `keys:` at the start of its line"):
        parse_models_file(text, tmp_path / "f")


def test_an_alias_named_key_may_lead_to_a_model_of_a_folder(tmp_path: Path) -> None:
    (tmp_path / "Chat-Q4.gguf").touch()
    file = parse_models_file("models: {all: .}\naliases: {key: chat-q4}", tmp_path / "f")
    assert file.aliases == {"key": ("chat-q4",)}


@pytest.mark.parametrize("args", ["--prompt 'Use the keys: a'", "SYSTEM Use the keys: a"])
def test_a_prompt_may_speak_of_keys(args: str) -> None:
    (entry,) = parse_models_file(
        f"models:\n  a:\n    source: a.gguf\n    args: >\n      {args}", Path("f")
    ).entries
    assert entry.settings.engine_args[-1].endswith("Use the keys: a")


def test_values_that_may_be_one_or_two_stay_two_with_a_warning() -> None:
    file = parse_models_file("models:\n  a:\n    source: a.gguf\n    args: [--x,a,b]", Path("f"))
    assert file.entries[0].settings.engine_args == ("--x", "a", "b")
    assert [each.partition(";")[0] for each in file.warnings] == [
        "f:4: --x gets its values as separate words"
    ]


def test_keys_none_opens_the_models_unless_a_key_file_has_that_name(tmp_path: Path) -> None:
    file = parse_models_file("keys: none", tmp_path / "f")
    assert (file.keys, file.is_open) == (None, True)
    (tmp_path / "none").touch()
    file = parse_models_file("keys: none", tmp_path / "f")
    assert (file.keys, file.is_open) == (tmp_path / "none", False)
