"""A models file as people type it: units, lists, pasted command lines, paths and names."""

import json
from pathlib import Path
from textwrap import indent

import jsonschema_rs
import pytest
import yaml
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.editing import with_model, without_model
from noctaya_cli.models.file.reading import is_models_file, parse_models_file, settings_here
from noctaya_cli.models.file.schema import SCHEMA_FILE
from noctaya_cli.models.file.sources import resolve_source
from noctaya_cli.models.naming import service_name, services_of
from noctaya_cli.models.settings.declared import Settings
from noctaya_service.text.labels import distinct_label

SCHEMA = jsonschema_rs.validator_for(json.loads(SCHEMA_FILE.read_text()))
LONG = "Mistral-Small-3.2-24B-Instruct-2506-abliterated-imatrix"


def settings_of(lines: str, folder: Path = Path("/nowhere")) -> Settings:
    text = f"models:\n  a:\n    source: hf://a/b\n{indent(lines, '    ')}\n"
    SCHEMA.validate(yaml.safe_load(text))
    file = parse_models_file(text, folder / "models.yaml")
    return settings_here(file, file.entries[0])


@pytest.mark.parametrize(
    ("line", "field", "value"),
    [
        ("sleepAfter: 1 hour", "sleep_after", "1h"),
        ("sleepAfter: 30min", "sleep_after", "30m"),
        ("sleepAfter: 1d 2 Hours", "sleep_after", "26h"),
        ("sleepAfter: never", "sleep_after", "8760h"),
        ("sleep_after: 1.5h", "sleep_after", "1h30m"),
        ("standby: never", "standby", ""),
        ("standby: 2 days", "standby", "48h"),
        ("memory: 8gb", "memory", 8 * 10**9),
        ("memory: 512 mib", "memory", 512 << 20),
        ("context: 32K", "context_length", 32768),
        ("context: 32,768", "context_length", 32768),
        ("context: 1M", "context_length", 1 << 20),
        ("context: auto", "context_length", 0),
        ("context:", "context_length", 0),
        ("args:\n  # - --mlock", "engine_args", ()),
        ("preload: yes", "preload", True),
        ("task: embeddings", "task", "embed"),
        ("env: A=1 B='x y'", "env", {"A": "1", "B": "x y"}),
        ("env: [A=0,1, B=2]", "env", {"A": "0,1", "B": "2"}),
    ],
)
def test_a_value_is_read_as_it_is_meant(line: str, field: str, value: object) -> None:
    assert getattr(settings_of(line), field) == value


def test_variables_in_braces_stay_text() -> None:
    text = "models: {a: {source: a, env: {A: 0,1,2, B: null, N: .inf}}}"
    (entry,) = parse_models_file(text, Path("f")).entries
    assert entry.settings.env == {"A": "0,1,2", "B": "null", "N": ".inf"}


@pytest.mark.parametrize(
    ("written", "words"),
    [
        ("[--tensor-split, 3,1]", "--tensor-split|3,1"),
        ("[-ts, 3, 1, -t, 4]", "-ts|3,1|-t|4"),
        ("[-ts,3,1,-t,4]", "-ts|3,1|-t|4"),
        ("[--device, CUDA0,CUDA1, --device=a,b]", "--device|CUDA0,CUDA1|--device=a,b"),
        ("[--device a,b]", "--device|a,b"),
        ("[--names, a, b]", "--names|a|b"),
        ("[--cudagraph-capture-sizes, 1,2,4, --x, a,b]", "--cudagraph-capture-sizes|1|2|4|--x|a,b"),
        (
            "[--served_model_name,a,b,--lora-modules,x=/x,y=/y]",
            "--served_model_name|a|b|--lora-modules|x=/x|y=/y",
        ),
        ("[PARAMETER num_ctx 512,PARAMETER top_k 1]", "PARAMETER num_ctx 512|PARAMETER top_k 1"),
        (">\n  --x 'a # b'\n  --y", "--x|a # b|--y"),
        (">\n  SYSTEM You are #1", "SYSTEM You are #1"),
        ("|\n  # fast\n  -t 4 \\ \n  # -c 9 \\\n  --x '# a' # it's new\n  --y \\", "-t|4|--x|# a|--y"),
        ("|\n  # -t 4", ""),
        (">\n  -t 4 \\\n  --mlock", "-t|4|--mlock"),
        ("\n  - -t 4 \\\n  - --mlock", "-t|4|--mlock"),
        (r"-ot blk.\d+=CPU --x a\ b", r"-ot|blk.\d+=CPU|--x|a b"),
        ("|\n  # short\n  PARAMETER num_ctx 512\n  SYSTEM Use -x", "PARAMETER num_ctx 512|SYSTEM Use -x"),
    ],
)
def test_args_reach_the_engine_as_they_are_meant(written: str, words: str) -> None:
    assert "|".join(settings_of(f"args: {written}").engine_args) == words


def test_a_pasted_command_line_is_refused_without_its_key() -> None:
    with pytest.raises(OptionError, match="not with LLAMA_API_KEY;"):
        settings_of("args: LLAMA_API_KEY=sk-secret llama-server -t 4")


def test_paths_begin_at_the_files_folder_or_at_home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", "/home/ann")
    (tmp_path / "t.jinja").touch()
    args = "--a t.jinja --b=~/b --c ./new.log --alias t.jinja --d org/name --e ."
    settings = settings_of(f"args: {args}\nenv: {{A: ~/a}}", tmp_path)
    assert " ".join(settings.engine_args) == (
        f"--a {tmp_path}/t.jinja --b=/home/ann/b --c {tmp_path}/new.log --alias t.jinja --d org/name --e ."
    )
    assert settings.env == {"A": "/home/ann/a"}


def test_a_windows_path_gets_its_form_in_wsl() -> None:
    with pytest.raises(OptionError, match=r"is /mnt/c/models/q\.gguf"):
        resolve_source(r"C:\models\q.gguf")


def test_anchors_names_like_numbers_and_the_word_kind_are_ordinary(tmp_path: Path) -> None:
    text = """\
x-small: &small {context: 4k, args: [--json, '{"kind": 1}']}
models:
  3.10: {source: hf://a/b, context: 8k, <<: *small}
  no: hf://a/c
  kind: hf://a/d
aliases: {1e3: 3.10}
"""
    (path := tmp_path / "mine.yaml").write_text(text)
    assert is_models_file(path)
    SCHEMA.validate({"x-small": {}, "defaults": None})
    file = parse_models_file(text, path)
    assert [each.name for each in file.entries] == ["3.10", "no", "kind"]
    assert (file.entries[0].settings.context_length, file.entries[0].settings.engine_args[0]) == (
        8192,
        "--json",
    )
    assert file.aliases["1e3"] == ("model-3-10",)


def test_an_edit_keeps_the_spelling_of_a_field() -> None:
    text = "models: {a: {source: a, sleep_after: 1h}}"
    assert with_model(text, "a", {"sleepAfter": "2h"}) == text.replace("1h", "2h")


@pytest.mark.parametrize(
    ("name", "service"),
    [("Llama3.2:3b", "llama3-2-3b"), ("7B", "model-7b"), ("größe", "gr-e"), ("a" * 48, "a" * 48)],
)
def test_an_ordinary_name_keeps_its_service(name: str, service: str) -> None:
    assert services_of([name, "通义", "千问"])[name] == service


def test_every_name_has_a_service_of_its_own() -> None:
    names = ["通义", "千问", "Qwen-чат", "Qwen-код", "qwen", "🦙", f"{LONG}-Q4", f"{LONG}-Q8"]
    file = parse_models_file("models:\n" + "".join(f"  {each}: hf://a/b\n" for each in names), Path("f"))
    services = [each.service for each in file.entries]
    assert len(set(services)) == len(names)
    assert all(len(each) <= 48 and each.isascii() and distinct_label(each) == each for each in services)
    assert [file.aliases.get(name, (name,))[0] for name in names] == services


def test_a_name_gets_no_digest_while_no_other_name_shares_its_label() -> None:
    file = parse_models_file("models: {通义: hf://a/b}\naliases: {gpt: model, qwen: 通义}", Path("f"))
    assert file.aliases == {"通义": ("model",), "gpt": ("model",), "qwen": ("model",)}
    assert (file.entry("通义"), file.entry("千问")) == (file.entries[0], None)


def test_an_alias_finds_a_folders_model_by_its_long_name_but_no_other_entry(tmp_path: Path) -> None:
    text = f"models:\n  all: .\n  通义: hf://a/b\naliases:\n  gpt: {LONG}\n  qwen: 千问\n"
    aliases = parse_models_file(text, tmp_path / "f").aliases
    assert aliases["gpt"] == (service_name(f"{LONG}.gguf"),)
    assert aliases["qwen"] != aliases["通义"]
    assert "gpt" not in without_model(text, "all", aliases["gpt"])
