"""What `status` and the page say of a run's file of models."""

import json
from typing import Any

import pytest
from noctaya_cli.control.choice import Place, local_controls
from noctaya_cli.local.directory.runs import FILE
from noctaya_cli.ui import views

from .test_local_status import home, status
from .test_targets import run_with

__all__ = ["home"]
pytestmark = pytest.mark.usefixtures("home")


def page_of_a_run(*names: str, **state: object) -> dict[str, Any]:
    file = run_with(*names) / FILE
    file.write_text(json.dumps(json.loads(file.read_text()) | state))
    return views.fleet(local_controls(Place())[0])


@pytest.mark.parametrize("names", [[], ["chat"]])
def test_a_refused_edit_and_models_that_are_left_out_are_named(names: list[str]) -> None:
    page = page_of_a_run(*names, left_out={"big": "no\x1b[2J room"}, edit_refusal="m.yaml:3: a\nm.yaml:4: b")
    lines = [
        "✖ The last edit was refused: m.yaml:3: a",
        "  m.yaml:4: b",
        r"✖ big is left out: no\x1b[2J room",
    ]
    assert status().stdout.splitlines()[1:4] == lines
    result = status("-o", "json")
    assert [each["name"] for each in json.loads(result.stdout)] == names
    assert result.stderr.splitlines() == lines
    assert [each.partition(":")[0] for each in page["problems"]] == [
        "The last edit was refused",
        "big is left out",
    ]


def test_a_run_without_models_says_how_to_add_one() -> None:
    page = page_of_a_run(models_file="/m.yaml")
    assert page["empty"] == "No models in /m.yaml; `noctaya add MODEL` adds one."
    assert status().stdout.splitlines()[1:] == [page["empty"]]


def test_the_page_shows_a_model_by_its_written_name() -> None:
    page = page_of_a_run("qwen3-5-9b", "chat", written_names={"qwen3-5-9b": "qwen3.5:9b"})
    assert {each["label"] for each in page["services"]} == {"qwen3.5:9b", "chat"}
    assert '"model":"qwen3.5:9b"' in views.service(local_controls(Place())[0], "qwen3-5-9b")["example"]
