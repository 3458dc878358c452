"""A value keeps its type in the YAML that the command reads, prints and edits."""

from pathlib import Path

import pytest
import yaml
from noctaya_cli.models.file.editing import with_model
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.models.file.splicing import value_of
from noctaya_cli.text.yaml_text import yaml_text
from noctaya_service.text.yaml_documents import read_documents

SHARED = """models:
  first: &shared
    source: hf://org/a
    variants:
      short:
        defaults: {n: 2, stop: ["no", "1e3"], seed: null}
  second: *shared
"""


@pytest.mark.parametrize(
    "text", ["y", "N", "off", "1e3", "0b-1", "-.5", "08", "0o17", "0X1f", "+_1", ".inf", "<<", "2026-1-2"]
)
def test_a_text_that_looks_like_another_type_is_printed_in_quotes(text: str) -> None:
    assert yaml_text([{text: [text]}]) == f"'{text}':\n- '{text}'\n"


def test_printed_values_are_read_back_as_they_were() -> None:
    value = {"n": 2, "size": "20Gi", "all": ["y", "", "a\n---\nb", "é", 1e-7, 1e22, True, None]}
    printed = yaml_text([value])
    assert [each.value for each in read_documents(printed)] == [value]
    assert yaml.safe_load(printed) == value
    assert "size: 20Gi" in printed


def test_a_word_that_becomes_a_boolean_parameter_gets_one_warning(tmp_path: Path) -> None:
    file = tmp_path / "models.yaml"
    file.write_text("""models:
  chat:
    source: hf://org/a
    preload: yes
    variants:
      judge: &judge
        defaults:
          n: 1
          chat_template_kwargs: {enum: [yes, Off, "no", !!str on, true, False]}
      copy: *judge
""")
    assert read_models_file(file).warnings == (
        f'{file}:9: yes is read as true; write "yes" if you mean the word, or else true',
        f'{file}:9: Off is read as false; write "Off" if you mean the word, or else false',
    )
    defaults = value_of(file.read_text())["models"]["chat"]["variants"]["judge"]["defaults"]
    assert defaults["chat_template_kwargs"]["enum"] == [True, False, "no", "on", True, False]


@pytest.mark.parametrize("edited", ["first", "second"])
def test_an_edit_that_writes_an_anchor_out_keeps_the_types_of_parameters(edited: str) -> None:
    models = value_of(with_model(SHARED, edited, {"context": "4096"}))["models"]
    assert models[edited]["context"] == "4096"
    assert models["second"]["variants"]["short"]["defaults"] == {"n": 2, "stop": ["no", "1e3"], "seed": None}
