"""What keeps the defaults of an engine, its age and the user's shell from refusing ordinary requests."""

import pytest
from noctaya_cli.local.plan.gateway_plan import service_settings
from noctaya_cli.local.plan.service_plan import ServicePlan

from .conftest import Host

MANIFEST = b"""
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {name: vllm}
spec: {family: vllm, vendor: cpu, container: {image: a, command: [vllm, serve], port: {}}}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {name: a}
spec: {model: {source: {uri: "hf://org/a"}}, runtime: {name: vllm}}
"""


def warnings_about(plan: ServicePlan, variable: str) -> list[str]:
    return [note for note in map(str, plan.notes) if note.startswith("warning: ") and variable in note]


@pytest.mark.parametrize(
    ("program", "model", "variable"),
    [
        ("llama-server", "a.gguf", "LLAMA_API_KEY"),
        ("llama-server", "a.gguf", "LLAMA_ARG_HF_REPO"),
        ("llama-server", "a.gguf", "LLAMA_ARG_API_PREFIX"),
        ("ollama", "a.gguf", "LLAMA_API_KEY"),
        ("vllm", "b", "VLLM_API_KEY"),
        ("text-generation-launcher", "b", "API_KEY"),
    ],
)
def test_a_variable_of_the_shell_that_contradicts_the_run_is_named_and_not_passed_on(
    host: Host, program: str, model: str, variable: str
) -> None:
    host.install(program)
    host.write("a.gguf")
    host.weights("b")
    shell = {variable: "mine", "LLAMA_ARG_THREADS": "2"}
    (plan,) = host.plans(model, env=shell, api_key_file=host.write("keys", b"sk-0123456789abcdef"))
    variables = plan.container.process_environment(port=1, base=shell)
    assert variables.get(variable) != "mine"
    assert variables["LLAMA_ARG_THREADS"] == "2"
    assert "is not passed to" in warnings_about(plan, variable)[0]


@pytest.mark.parametrize(
    ("program", "model", "variable"),
    [("llama-server", "a.gguf", "LLAMA_API_KEY"), ("vllm", "b", "VLLM_API_KEY")],
)
@pytest.mark.parametrize(("keys", "is_passed_on"), [("", True), ("keys: none", False)])
def test_a_key_of_the_shell_still_guards_a_run_that_has_no_other(
    host: Host, program: str, model: str, variable: str, keys: str, is_passed_on: bool
) -> None:
    host.install(program)
    host.write("a.gguf")
    host.weights("b")
    host.write("models.yaml", f"models: {{chat: {model}}}\n{keys}".encode())
    shell = {variable: "mine"}
    (plan,) = host.plans("models.yaml", env=shell)
    variables = plan.container.process_environment(port=1, base=shell)
    assert (variables.get(variable) == "mine") == is_passed_on
    assert not (is_passed_on and plan.endpoint.sends_run_key)
    assert len(warnings_about(plan, variable)) == 1


@pytest.mark.parametrize(
    ("options", "warnings"),
    [({"expose_engines": True}, 1), ({"gateway_settings": {"NOCTAYA_ENGINE_API_KEY_FILE": "key"}}, 0)],
)
def test_the_key_of_the_shell_stays_where_it_has_a_use(
    host: Host, options: dict[str, object], warnings: int
) -> None:
    host.install("llama-server")
    host.write("a.gguf")
    shell = {"LLAMA_API_KEY": "mine"}
    keys = host.write("keys", b"sk-0123456789abcdef")
    (plan,) = host.plans("a.gguf", env=shell, api_key_file=keys, **options)
    assert plan.container.process_environment(port=1, base=shell)["LLAMA_API_KEY"] == "mine"
    assert len(warnings_about(plan, "LLAMA_API_KEY")) == warnings


def test_the_engine_of_a_manifest_inherits_a_key_with_a_warning(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    host.install("vllm")
    host.write("a.yaml", MANIFEST)
    monkeypatch.setenv("VLLM_API_KEY", "mine")
    (plan,) = host.plans("a.yaml")
    assert plan.container.process_environment(port=1, base={"VLLM_API_KEY": "mine"})["VLLM_API_KEY"] == "mine"
    assert "refuses requests without that key" in warnings_about(plan, "VLLM_API_KEY")[0]


@pytest.mark.parametrize("own", [(), ("--", "--max-model-len", "2048")])
@pytest.mark.parametrize(("version", "takes_auto"), [("0.13.0", False), ("0.14.0", True)])
def test_vllm_is_asked_for_the_longest_context_only_if_it_knows_how(
    host: Host, version: str, takes_auto: bool, own: tuple[str, ...]
) -> None:
    host.install("vllm")
    host.weights("b")
    host.write(f"lib/python3.12/site-packages/vllm-{version}.dist-info/METADATA", b"")
    command = host.command("b", *own)
    assert ("auto" in command, "2048" in command) == (takes_auto, bool(own))


def test_thousands_of_requests_may_wait_at_the_gateway_and_in_ollama(host: Host) -> None:
    host.install("ollama")
    host.write("a.gguf")
    (plan,) = host.plans("a.gguf")
    assert service_settings(plan, host.folder)["NOCTAYA_MAX_QUEUE"] == "4096"
    assert dict(plan.container.environment)["OLLAMA_MAX_QUEUE"] == "4096"


def test_each_slot_of_llama_server_has_the_context_that_the_run_reports(host: Host) -> None:
    host.install("llama-server")
    host.write("a.gguf")
    (plan,) = host.plans("a.gguf", "--", "-c", "4096", "-np", "4")
    assert plan.context == 1024
