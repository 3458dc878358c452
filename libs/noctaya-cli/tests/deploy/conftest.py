"""The command, its cluster and its hub."""

import base64
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

import pytest
from noctaya_cli.deploy import lookup
from noctaya_cli.deploy.file import remote
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.main import app
from noctaya_service.weights.listing import ModelListing
from typer.testing import CliRunner, Result

from . import samples
from .store import Store

TOKEN = "hf_only_for_this_test"
KEY = "a-key-that-only-this-test-knows"
Deploy = Callable[..., Result]


@pytest.fixture
def api(monkeypatch: pytest.MonkeyPatch) -> Iterator[Store]:
    with Store() as server:
        server.skip_http(monkeypatch)
        yield server


@pytest.fixture
def deploy(api: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deploy:
    """Runs the command. The hub has Qwen3-8B under every name; the organisation `gated` wants TOKEN."""

    def inspect(uri: str, *, environment: Mapping[str, str]) -> ModelListing:
        if "gated/" in uri and environment["HF_TOKEN"] != TOKEN:
            raise ModelUnavailable("NotAuthorised", "the model is gated")
        return samples.checkpoint()

    monkeypatch.setattr(lookup, "inspect_model", inspect)
    monkeypatch.setattr(remote, "KEY_OVERLAP", 0.0)
    for name in ("HF_TOKEN", "HUGGING_FACE_HUB_TOKEN", "HF_TOKEN_PATH", "HF_ENDPOINT"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HF_HOME", str(tmp_path))
    kubeconfig = api.kubeconfig(tmp_path)

    def run(*words: str, uri: str = "hf://Qwen/Qwen3-8B", typed: str = "", **variables: str) -> Result:
        argv = ["deploy", uri, f"--kubeconfig={kubeconfig}", *words]
        result = CliRunner().invoke(app, argv, input=typed, env=variables, catch_exceptions=False)
        assert TOKEN not in result.output
        assert base64.b64encode(TOKEN.encode()).decode() not in result.output
        return result

    return run


@pytest.fixture
def apply(deploy: Deploy, tmp_path: Path) -> Deploy:
    """Deploys a file with this text."""
    (tmp_path / "keys.txt").write_text(KEY)

    def run(text: str, *words: str, code: int = 0, **variables: str) -> Result:
        (file := tmp_path / "models.yaml").write_text(text)
        result = deploy(*words, uri=str(file), **variables)
        assert result.exit_code == code, result.output
        assert KEY not in result.output
        assert base64.b64encode(KEY.encode())[:32].decode() not in result.output
        return result

    return run
