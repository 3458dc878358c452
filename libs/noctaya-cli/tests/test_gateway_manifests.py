"""LLMGateways in files: what `noctaya validate` says of them, and what `noctaya run` takes from them."""

from pathlib import Path

import pytest
from noctaya_cli.main import app
from noctaya_cli.manifests.shared_gateway import aliases_of, behind_gateways, ignored_aliases
from noctaya_core.manifests.loading import load_manifests
from typer.testing import CliRunner, Result

SERVICE = """
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {name: NAME, labels: {team: TEAM}}
spec:
  model: {source: {uri: "pvc://models/NAME"}}
  runtime: {name: engine}
---"""
RUNTIME = """
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: engine}
spec:
  vendor: cpu
  container: {image: example/model, args: [--alias, "{{ .Service.Name }}-latest"], port: {}}
---"""
GATEWAY = """
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata: {name: all}
spec:
  serviceSelector: {matchLabels: {team: a}}
  authentication: {secretRef: {name: keys, key: api-keys}}
  aliases:
    gpt-4o: qwen
"""


def manifest(folder: Path, *changes: tuple[str, str]) -> Path:
    """Two services behind a gateway and one beside it."""
    services = [("qwen", "a"), ("phi", "a"), ("llama", "b")]
    text = "".join(SERVICE.replace("NAME", name).replace("TEAM", team) for name, team in services)
    text += RUNTIME + GATEWAY
    for old, new in changes:
        text = text.replace(old, new)
    file = folder / "file.yaml"
    file.write_text(text)
    return file


def validate(file: Path) -> Result:
    return CliRunner().invoke(app, ["validate", str(file)])


def test_a_gateway_is_described_with_its_url_services_and_aliases(tmp_path: Path) -> None:
    done = validate(manifest(tmp_path))
    assert done.exit_code == 0, done.output
    line = "LLMGateway/all: http://all.default.svc/v1 for qwen, phi, gpt-4o is qwen"
    assert line in done.stdout.splitlines()


def test_served_names_are_shown_and_uncertain_ones_get_a_warning(tmp_path: Path) -> None:
    assert "LLMService/qwen: the engine serves qwen-latest\n" in validate(manifest(tmp_path)).stdout
    done = validate(manifest(tmp_path, ("[--alias, ", "[--config, ")))
    assert done.exit_code == 0
    assert "the engine serves" not in done.stdout
    assert (
        "qwen: warning: the file of --config may set the name, so the engine is asked for qwen" in done.stdout
    )


def test_patterns_and_lists_are_described(tmp_path: Path) -> None:
    done = validate(manifest(tmp_path, ("gpt-4o: qwen", '"p*": qwen\n    fast: [phi, qwen]')))
    assert done.exit_code == 0, done.output
    assert "for qwen, phi, p* is qwen, fast is phi or qwen\n" in done.stdout


def test_a_run_keeps_the_usable_part_of_the_aliases(tmp_path: Path) -> None:
    found = load_manifests([manifest(tmp_path, ("gpt-4o: qwen", "bad: []\n    fast: [gone, phi, qwen]"))])
    assert aliases_of(found.services, found.gateways) == {"fast": ("phi", "qwen")}
    assert ignored_aliases(found.gateways) == [
        "LLMGateway all ignores the alias bad: the list must name 1 to 16 LLMServices, not 0"
    ]


def test_a_gateway_by_itself_may_have_aliases_of_services_elsewhere(tmp_path: Path) -> None:
    (tmp_path / "file.yaml").write_text(GATEWAY)
    done = validate(tmp_path / "file.yaml")
    assert (done.exit_code, done.stderr) == (0, "")
    assert "for no service among these files, gpt-4o is qwen" in done.stdout


@pytest.mark.parametrize(
    ("change", "text", "said"),
    [
        (("gpt-4o: qwen", "gpt-4o: qwn"), "gpt-4o: qwn", "there is no LLMService qwn among these files"),
        (("gpt-4o: qwen", "gpt-4o: llama"), "gpt-4o: llama", "does not choose the LLMService llama"),
        (("gpt-4o: qwen", "phi: qwen"), "phi: qwen", "the LLMService phi has this name already"),
        (("gpt-4o: qwen", "phi-latest: qwen"), "phi-latest: qwen", "the LLMService phi has this name"),
        (("name: all", "name: llama"), "metadata: {name: llama}", "needs a Service llama too; rename one"),
        (("gpt-4o: qwen", "fast: [qwen, qwn]"), "fast:", "there is no LLMService qwn among these files"),
        (("gpt-4o: qwen", "fast: [qwen, qwen]"), "fast:", "the list names qwen more than once"),
        (("gpt-4o: qwen", "gpt-4o: 4"), "gpt-4o:", "reads it as a number; put it in quotes"),
        (("aliases:", "alias:"), "alias:", "unknown field; did you mean aliases?"),
    ],
)
def test_what_is_wrong_is_named_by_its_line(
    tmp_path: Path, change: tuple[str, str], text: str, said: str
) -> None:
    file = manifest(tmp_path, change)
    done = validate(file)
    assert done.exit_code == 1
    (problem,) = done.stderr.splitlines()
    line = 1 + next(
        number for number, line in reversed([*enumerate(file.read_text().splitlines())]) if text in line
    )
    assert problem.startswith(f"error: {file}:{line} ")
    assert said in problem


def test_two_gateways_that_choose_one_service(tmp_path: Path) -> None:
    second = GATEWAY.replace("name: all", "name: more").replace("gpt-4o: qwen", "gpt-5: phi")
    done = validate(manifest(tmp_path, (GATEWAY, f"{GATEWAY}---{second}")))
    (problem,) = done.stderr.splitlines()
    assert "LLMGateway/more spec.serviceSelector: chooses qwen, phi, and so does LLMGateway all" in problem


def test_a_run_takes_aliases_and_keys_from_a_gateway(tmp_path: Path) -> None:
    found = load_manifests([manifest(tmp_path)])
    assert aliases_of(found.services, found.gateways) == {"gpt-4o": ("qwen",)}
    qwen, phi, llama = behind_gateways(found.services, found.gateways)
    for service in (qwen, phi):
        assert service.spec.endpoint.authentication is not None
        assert service.spec.endpoint.authentication.secret_ref.name == "keys"
    assert llama.spec.endpoint.authentication is None


REMOTE = ("  aliases:", "  remoteModels: {hosted: {url: 'https://api.example.com/v1'}}\n  aliases:")


def with_fallback(name: str, *, task: str = "generate") -> tuple[str, str]:
    return 'models/qwen"}}', f'models/qwen"}}, task: {task}}}\n  endpoint: {{fallback: {name}}}'


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (with_fallback("hosted"), ""),
        (with_fallback("phi"), ""),
        (("gpt-4o: qwen", "gpt-4o: hosted"), ""),
        (with_fallback("llama"), "spec.endpoint.fallback: llama is no LLMService or remote model"),
        (with_fallback("qwen"), "its own fallback"),
        (with_fallback("hosted", task="embed"), "embedder or reranker"),
        (("  authentication:", "  #"), "spec.remoteModels.hosted: the remote model is not served"),
        (("{hosted:", "{phi-latest:"), "the LLMService phi has this name already"),
        (("gpt-4o: qwen", "hosted: qwen"), "a remote model has this name already"),
        (("example.com/v1", "example.com/v1?key=a-secret"), "spec.remoteModels.hosted.url"),
    ],
)
def test_remote_models_and_fallbacks_are_checked(tmp_path: Path, change: tuple[str, str], said: str) -> None:
    result = CliRunner().invoke(app, ["validate", str(manifest(tmp_path, REMOTE, change))])
    assert result.exit_code == bool(said), result.output
    assert said in result.output
    assert "a-secret" not in result.output
