"""`noctaya run` and `validate` say when a service misses keys that the manifests ask for."""

import io
import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_cli.errors import OptionError
from noctaya_cli.local.journal.events import EventKind, EventLog
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.report.display import LiveView
from rich.console import Console

from .running import Run, ask
from .test_gateway_manifests import GATEWAY, manifest, validate
from .test_operations_port import OPTIONS

PUBLIC = ('pvc://models/llama"}}', 'pvc://models/llama"}}\n  endpoint: {public: true}')
ALL = ("  serviceSelector: {matchLabels: {team: a}}\n", "")
KEYLESS = GATEWAY.partition("metadata:")[0] + "metadata: {name: first}\n---"


def plans(folder: Path, *changes: tuple[str, str], **options: Any) -> dict[str, ServicePlan]:
    for name in ("qwen", "phi", "llama"):
        (folder / name).mkdir(exist_ok=True)
    (folder / "api-keys").write_text("sk-0123456789abcdef\n")
    command = ("image: example/model,", f'image: example/model, command: ["{sys.executable}"],')
    given = {
        "files": [manifest(folder, command, *changes)],
        "volumes": {"models": folder},
        "secrets": {"keys": folder},
    }
    return {plan.name: plan for plan in make_plans(replace(OPTIONS, **given | options), path="")}


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        (("team: a}}\n  auth", "taem: a}}\n  auth"), "its serviceSelector does not select this service"),
        (
            ("{name: all}", "{name: all, namespace: models}"),
            "it is in the namespace models, and the service in default",
        ),
        ((GATEWAY, KEYLESS + GATEWAY), "LLMGateway first serves this service and has none"),
    ],
)
def test_missed_keys_are_a_warning_on_loopback_and_refused_on_the_network(
    tmp_path: Path, change: tuple[str, str], cause: str
) -> None:
    changes = (change, ("  aliases:\n    gpt-4o: qwen\n", ""))
    said = f"clients need no API key. LLMGateway all asks for keys, but {cause}. If that is intended"
    assert plans(tmp_path, *changes)["qwen"].warning.startswith(said)
    with pytest.raises(OptionError, match=f"LLMService/qwen would be open on --host 0.0.0.0: {said}"):
        plans(tmp_path, *changes, host="0.0.0.0")
    if "first" not in cause:  # validate refuses two gateways for one service
        assert f"LLMService/qwen: warning: {said}" in validate(manifest(tmp_path, *changes)).stdout


@pytest.mark.parametrize("changes", [(PUBLIC,), (PUBLIC, ALL)], ids=["not selected", "selected"])
def test_a_public_service_gets_no_keys_and_no_warning(
    tmp_path: Path, changes: tuple[tuple[str, str], ...]
) -> None:
    found = plans(tmp_path, *changes, host="0.0.0.0", operations_port=0)
    assert [name for name, plan in found.items() if plan.endpoint.api_key_file] == ["qwen", "phi"]
    assert not any(plan.warning for plan in found.values())
    output = validate(manifest(tmp_path, *changes)).stdout
    assert not [line for line in output.splitlines() if "warning" in line and "is not replaced" not in line]
    assert "pvc://models/llama, 0 to 1 replicas, public" in output


def test_an_exported_service_keeps_the_keys_that_it_retained(tmp_path: Path) -> None:
    status = "status: {authentication: {secretRef: {name: keys, key: api-keys}, inheritedFrom: gone}}\n---"
    found = plans(
        tmp_path, (GATEWAY, ""), ("  runtime: {name: engine}\n---", f"  runtime: {{name: engine}}\n{status}")
    )
    assert {plan.endpoint.api_key_file for plan in found.values()} == {tmp_path / "api-keys"}


def test_keys_that_are_absent_or_overridden_with_nothing_are_refused(tmp_path: Path) -> None:
    with pytest.raises(OptionError, match="say where the Secret keys is"):
        plans(tmp_path, secrets={})
    with pytest.raises(OptionError, match="would serve qwen without its API keys"):
        plans(tmp_path, gateway_settings={"NOCTAYA_CLIENT_API_KEY_FILE": ""})


def test_open_metrics_beside_keys_get_a_warning_on_the_network(tmp_path: Path) -> None:
    assert "--operations-port moves them" in plans(tmp_path, ALL, host="0.0.0.0")["qwen"].warning
    assert not plans(tmp_path, ALL)["qwen"].warning


def test_the_live_view_prints_a_warning_whole(tmp_path: Path) -> None:
    out, events = io.StringIO(), EventLog()
    events.subscribe(LiveView(Console(file=out, width=40), statuses=list, directory=tmp_path))
    events.emit(EventKind.WARNING, {"text": "word " * 30 + "end"}, service="one")
    assert out.getvalue().split() == ["one:", "warning:", *["word"] * 30, "end"]


@pytest.mark.slow
async def test_a_run_warns_of_the_one_service_that_is_open(run: Run, client: httpx.AsyncClient) -> None:
    run.add("one")
    run.add("qwen")
    run.manifests = run.manifests.replace(
        "LLMService\nmetadata: {name: qwen", "LLMService\nmetadata: {labels: {team: a}, name: qwen"
    )
    run.manifests += GATEWAY
    (run.directory / "api-keys").write_text("sk-0123456789abcdef\n")
    url, _ = await run.start("--secret", f"keys={run.directory}")
    assert (await ask(client, url, "one")).status_code == 200
    assert (await ask(client, url, "qwen")).status_code == 404
    assert [event["service"] for event in run.events("warning")] == ["one"]
    assert "one: warning: clients need no API key" in run.output
