"""`variants` in the models file: how they are read, refused, edited and validated."""

from pathlib import Path

import pytest
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.editing import with_variant, without_variant
from noctaya_cli.models.file.reading import parse_models_file, settings_here
from noctaya_cli.models.settings.variant import VariantSetting
from noctaya_cli.validation import validate

BASE = "models:\n  qwen:\n    source: hf://Qwen/Qwen3-8B\n"
HEAD = BASE + "    variants:\n      "


def read(text: str) -> tuple[VariantSetting, ...]:
    file = parse_models_file(text, Path("/home/me/models.yaml"))
    return settings_here(file, file.entries[0]).variants


def test_parameters_have_their_types_and_paths_begin_at_the_file() -> None:
    text = (
        HEAD
        + """sql: out/sql
      fast:
        defaults: {think: off, temperature: 0.70, stop: ["1", END]}
        overrides: {metadata: {keys: mine}}"""
    )
    assert read(text) == (
        VariantSetting("sql", "/home/me/out/sql"),
        VariantSetting(
            "fast",
            "",
            {"think": False, "temperature": 0.7, "stop": ["1", "END"]},
            {"metadata": {"keys": "mine"}},
        ),
    )


@pytest.mark.parametrize(
    ("rest", "said"),
    [
        ("sql: {adapter: , defaults: {seed: 1}}", "sql.adapter: expected one path or URI"),
        ("sql:", "needs adapter, defaults or overrides"),
        ("sql: ftp://host/a", "ftp"),
        ("sql: https://huggingface.co/acme/sql", "write hf://acme/sql"),
        ("sql: {lora: ./a}", "use adapter"),
        ("sql: {context: 8k}", "belongs under the model"),
        ("sql: {temperature: 0}", "belong under defaults or overrides"),
        ("sql:\n        defaults:\n          temprature: 0", ":7: .*did you mean temperature"),
        ("sql: {defaults: {temperature: 0,7}}", "temperature must be a number"),
        ("sql: {overrides: {model: other}}", "only by the client"),
        ("sql: {defaults: {seed: 1}}\n      adapter: ./a", "check its indentation"),
        (r'sql: {defaults: {stop: ["\ud83d"]}}', "half of a surrogate pair"),
        ("context: 8k", "check its indentation"),
        ("keys: keys.txt", "open to anyone"),
        ("qwen:fast: ./a", "letters, digits"),
        ("Qwen: ./a", "the model qwen has this name"),
        ("sql: ./a\n  b: {source: ./b, variants: {sql: ./c}}", "a variant of qwen has this name"),
        ("sql: ./a\naliases: {sql: qwen}", "an alias has this name"),
        ("sql: ./a\naliases: {gpt-4: sql}", "declare gpt-4 as another variant of qwen"),
        ("sql: ./a\n  b: {source: ./b, fallback: sql}", "this is a variant"),
        ("sql: ./a\n  b: {command: serve, variants: {c: ./c}}", "not with adapters"),
        ("sql: ./a\ndefaults: {variants: {c: ./c}}", "belongs under a model"),
        pytest.param(str({f"v{each}": "./a" for each in range(501)}), "at most 500", id="501"),
        pytest.param("a: {overrides: {tools: " + "[" * 280 + "]" * 280 + "}}", "than 254 levels", id="deep"),
    ],
)
def test_a_mistake_is_named(rest: str, said: str) -> None:
    with pytest.raises(OptionError, match=said):
        read(HEAD + rest)


def test_an_emoji_may_be_escaped_as_in_json() -> None:
    (variant,) = read(HEAD + r'sql: {defaults: {stop: "\ud83d\ude00"}}')
    assert variant.defaults == {"stop": "\N{GRINNING FACE}"}


def test_an_edit_keeps_parameters_and_comments() -> None:
    text = HEAD + 'sql: {adapter: /a, defaults: {stop: ["1"], seed: 1}}  # mine\n'
    assert with_variant(text, "qwen", "sql", "/b") == text.replace("/a", "/b")
    assert without_variant(with_variant(text, "qwen", "law", "/c"), "qwen", "law") == text
    assert without_variant(text, "qwen", "sql") == BASE
    assert read(with_variant("models: {qwen: hf://a/b}", "qwen", "sql", "/a")) == (
        VariantSetting("sql", "/a"),
    )


def test_validate_names_missing_adapters_and_apis_without_a_parameter(tmp_path: Path) -> None:
    file = tmp_path / "models.yaml"
    file.write_text(HEAD + "{a: {defaults: {seed: 1, top_p: 1}}, b: {adapter: gone, overrides: {seed: 2}}}")
    report = validate([file])
    assert report.problems == (f"{file}:2: qwen: b: there is no file or folder {tmp_path}/gone",)
    assert "  note: a, b: requests to /v1/messages don't get seed" in report.summary


def test_validate_checks_the_parameters_of_a_manifest(tmp_path: Path) -> None:
    file = tmp_path / "service.yaml"
    text = """apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {name: qwen}
spec:
  model: {source: {uri: hf://a/b}}
  runtime: {name: vllm}
  variants: [{name: fast, defaults: {think: false}}]
"""
    file.write_text(text)
    assert (
        "LLMService/qwen: note: fast: requests to /v1/completions don't get think" in validate([file]).summary
    )
    file.write_text(text.replace("think", "thinking"))
    assert "did you mean think?" in validate([file]).problems[0]
