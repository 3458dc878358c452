"""What the commands say of this machine's remote models and fallbacks."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

import pytest
from noctaya_cli.control.choice import Place, local_controls
from noctaya_cli.local.directory.runs import FILE
from noctaya_cli.local.report.status import Phase
from noctaya_cli.state import state_directory
from noctaya_cli.ui import views
from noctaya_cli.views.demand import GatewayNumbers
from noctaya_cli.views.explain import Explanation, draw_explanation
from noctaya_cli.views.gateway_problems import with_numbers
from noctaya_cli.views.hint import Target
from noctaya_cli.views.service_view import view_of
from noctaya_service.usage.database import FALLBACKS, FILE_NAME, RowKey, day_of
from noctaya_service.usage.writer import Batch, write_batch

from .test_local_status import IDLE, URL, home, service
from .test_targets import noctaya, run_with

__all__ = ["home"]

PROVIDER = "https://api.example.com/v1"


def lines(*words: str) -> list[str]:
    result = noctaya(*words)
    assert result.exit_code == 0, result.output
    return [" ".join(line.split()) for line in result.stdout.splitlines()]


@pytest.fixture
def run(home: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A run with `chat`, and the remote model `hosted`."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(home))
    file = run_with("chat") / FILE
    hosted = {"namespace": "default", "name": "hosted", "url": PROVIDER, "model": "big"}
    file.write_text(json.dumps(json.loads(file.read_text()) | {"remotes": [hosted]}))
    return file


@pytest.mark.usefixtures("run")
def test_a_remote_model_of_a_run_is_in_every_view() -> None:
    assert any(line.startswith("hosted remote ") for line in lines("status"))
    assert f"hosted - remote {PROVIDER}" in lines("list")
    title = "hosted on this machine: remote"
    assert lines("explain", "hosted")[:3] == [title, f"model big at {PROVIDER}", f"url {URL}"]
    (control,) = local_controls(Place())
    assert [each["state"] for each in views.fleet(control)["services"]] == ["awake", "remote"]
    assert view_of(control.model("hosted")).url == URL


@pytest.mark.usefixtures("run")
@pytest.mark.parametrize("command", ["wake", "pin", "unpin", "sleep", "stop", "logs"])
def test_a_remote_model_has_no_engine(command: str) -> None:
    result = noctaya(command, "hosted")
    assert result.exit_code == 1
    assert "hosted is a remote model: another server runs it" in result.stderr


def test_list_and_doctor_read_remote_models_from_the_file(home: Path) -> None:
    file = home / "models.yaml"
    file.write_text(f"models:\n  hosted: {{url: '{PROVIDER}', keyFile: hosted.key}}\n")
    assert lines("list", "--file", str(file))[1] == f"hosted - not served {PROVIDER}"
    findings = json.loads(noctaya("doctor", "--file", str(file), "-o", "json").stdout)
    counted, missing = (each["what"] for each in findings if each["area"] == "models")
    assert counted.endswith("has 1 model")
    assert "hosted: the key file does not exist" in missing


def test_list_shows_what_a_run_does_with_a_file_that_it_cannot_follow(run: Path, home: Path) -> None:
    file, state = home / "models.yaml", json.loads(run.read_text())
    state["services"][0]["object"]["spec"]["endpoint"]["fallback"] = "hosted"
    state |= {"models_file": str(file), "left_out": {"chat": "no weights"}, "edit_refusal": "still gets"}
    run.write_text(json.dumps(state))
    file.write_text("models: {chat: chat.gguf}")
    assert "chat - awake hosted hf://org/chat" in lines("list", "--file", str(file))
    file.write_text("models: [")
    assert "still gets" in noctaya("list", "--file", str(file)).stderr


def test_a_fallback_that_is_not_served_is_a_problem() -> None:
    listed = IDLE.model_copy(update={"fallback": "small", "fallback_problem": "there is no small"})
    published = replace(service("chat", Phase.SCALED_TO_ZERO), listed=listed).published
    published.object["spec"]["endpoint"]["fallback"] = "small"
    assert [each.text for each in published.view.problems] == ["FallbackIgnored: there is no small"]
    assert not published.view.fallback


@pytest.mark.parametrize(("local", "field"), [(True, "`keyFile`"), (False, "Secret of `keyRef`")])
def test_a_model_names_the_failure_of_its_fallback(local: bool, field: str) -> None:
    listed = IDLE.model_copy(update={"fallback": "hosted", "fallback_failure": "status 401"})
    published = replace(service("chat", Phase.SCALED_TO_ZERO), listed=listed).published
    published.object["spec"]["endpoint"]["fallback"] = "hosted"
    view = published.view
    if not local:
        view = with_numbers(view_of(published.object), GatewayNumbers.of(IDLE) + GatewayNumbers.of(listed))
    found = Explanation(service=view, now=datetime.now(UTC), target=Target(local=local))
    page = " ".join(draw_explanation(found, width=500))
    assert "its fallback hosted has failed: status 401" in page
    assert field in page
    assert "Nothing is wrong" not in page
    assert "requests go to its fallback" not in page


def test_saved_answers_of_a_fallback_are_shown_in_sum_and_by_day() -> None:
    now, batch = datetime.now(UTC).timestamp(), Batch()
    today, counts = day_of(now).isoformat(), {"since": now, "requests": 2, "input_tokens": 30}
    for day in ("2020-01-01", today):
        batch.add("traffic", RowKey(day, "default", "hosted", ""), counts)
        batch.add(FALLBACKS, RowKey(day, "default", "hosted", "chat starting"), counts)
    batch.add("traffic", RowKey(today, "default", "other", ""), counts)
    state_directory().mkdir(parents=True, exist_ok=True)
    write_batch(state_directory() / FILE_NAME, "run", batch)
    assert "chat hosted starting 4 60 0" in lines("usage", "--local")
    assert not any("STARTS" in line for line in lines("usage", "hosted", "--local"))
    assert not any("fallback" in line for line in lines("usage", "other", "--local"))
    report = json.loads(noctaya("usage", "--local", "--since", "2021-01-01", "-o", "json").stdout)
    assert [(row["day"], row["requests"]) for row in report["fallbacks"]] == [(None, 2), (today, 2)]
