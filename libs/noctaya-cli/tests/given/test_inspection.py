"""The command asks the prewarm agent, as a process, what a model consists of."""

from pathlib import Path

import pytest
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.weights.inspection import agent_failure, inspect_model
from noctaya_kit import beside
from noctaya_model_hub import Hub, running_hub


@pytest.mark.slow
def test_a_gated_model_is_listed_only_with_its_token(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "json.py").write_text("raise SystemExit('a file of the current directory was imported')")
    monkeypatch.chdir(tmp_path)
    hub = Hub()
    hub.create("org/m", {"config.json": '{"a": 1}', "-x.bin": "weights"}, tokens=["member"], gated=True)
    with beside(running_hub(hub)) as served:
        variables = dict.fromkeys(("HF_TOKEN", "HF_TOKEN_PATH", "HUGGING_FACE_HUB_TOKEN"), "")
        variables["NOCTAYA_PREWARM_ENDPOINT"] = served.url
        with pytest.raises(ModelUnavailable, match="accept its conditions at") as failure:
            inspect_model("hf://org/m", environment=variables)
        listing = inspect_model("hf://org/m", include=["-x*"], environment=variables | {"HF_TOKEN": "member"})
    assert failure.value.reason == "NotAuthorised"
    assert (listing.size, listing.config) == (len("weights"), {"a": 1})


def test_an_agent_that_dies_without_a_report_is_quoted() -> None:
    assert agent_failure("Traceback\nImportError: no such module\n", code=1).message == (
        "the prewarm agent exited with code 1: ImportError: no such module"
    )
