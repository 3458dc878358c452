"""`remove`, `list` and `ps` act on a cluster only when that is plainly meant."""

import json
from pathlib import Path

import pytest
from noctaya_cli.main import app
from typer.testing import CliRunner

from .conftest import Deploy
from .store import Store, specs


@pytest.mark.parametrize("by_question", [False, True])
def test_the_cluster_needs_an_option_or_a_yes(
    deploy: Deploy, api: Store, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, by_question: bool
) -> None:
    env = {"KUBECONFIG": str(api.kubeconfig(tmp_path)), "XDG_CONFIG_HOME": str(tmp_path)}
    there = f"--kubeconfig {env['KUBECONFIG']}"
    # The client reads the variable when it is imported.
    monkeypatch.setattr("kubernetes.config.kube_config.KUBE_CONFIG_DEFAULT_LOCATION", env["KUBECONFIG"])

    def noctaya(line: str, typed: str = "") -> str:
        return CliRunner().invoke(app, line, input=typed, env=env, catch_exceptions=False).output

    def names(command: str = "list") -> list[str]:
        return [each["name"] for each in json.loads(noctaya(f"{command} -o json {there}"))]

    assert deploy().exit_code == 0
    (tmp_path / "noctaya").mkdir()
    (tmp_path / "noctaya/models.yaml").write_text("models: {qwen3-8b: hf://org/qwen3-8b}")
    assert "was removed from" in noctaya("remove qwen3-8b")
    assert "add -n " in noctaya("remove qwen3-8b")
    assert "typo" in noctaya(f"remove qwen3-8b typo {there}")
    for module in ("remove", "output"):
        monkeypatch.setattr(f"noctaya_cli.commands.{module}.can_ask", lambda: True)
    assert "nothing was changed" in noctaya("remove qwen3-8b", "n\n")
    assert (names(), names("ps")) == (["qwen3-8b"], [])
    assert "deleted" in (
        noctaya("remove qwen3-8b", "y\n") if by_question else noctaya(f"remove qwen3-8b {there}")
    )
    assert names() == []


@pytest.mark.parametrize("deployed", [["通义"], ["通义", "千问"]])
def test_a_name_in_another_script_removes_only_its_own_service(
    apply: Deploy, api: Store, tmp_path: Path, deployed: list[str]
) -> None:
    def remove(name: str) -> int:
        return CliRunner().invoke(app, f"remove {name} --kubeconfig {api.kubeconfig(tmp_path)}").exit_code

    apply("models:\n" + "".join(f"  {name}: hf://org/a\n" for name in deployed))
    assert (remove("文心"), len(specs(api))) == (1, len(deployed))
    assert (remove("通义"), len(specs(api))) == (0, len(deployed) - 1)
