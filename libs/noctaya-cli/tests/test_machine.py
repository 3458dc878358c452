"""Directories and files of a run, and how the gateway is started."""

import sys
from datetime import UTC, datetime
from pathlib import Path

import pytest
from noctaya_api.v1alpha1.llmservice_scaling import AccessLog
from noctaya_cli.errors import OptionError
from noctaya_cli.local.directory.machine import KEPT_RUNS, make_run_directory, write_atomically
from noctaya_cli.local.gateway.launcher import find_gateway
from noctaya_cli.local.plan.gateway_plan import (
    Route,
    plan_gateway,
    service_document,
)
from noctaya_cli.local.plan.scaling_policy import ScalingPolicy
from noctaya_cli.local.plan.service_plan import ContainerPlan, EndpointPlan, ServedModel, ServicePlan
from noctaya_cli.local.replicas.child import base_environment
from noctaya_cli.state import state_directory
from noctaya_core.gateway_environment import EndpointOptions


def test_runs_keep_their_logs_and_only_the_newest_stay(tmp_path: Path) -> None:
    root = tmp_path / "noctaya"
    for number in range(KEPT_RUNS + 5):
        directory = make_run_directory(root, stamp=f"{number:03d}")
        (directory / "pid").write_text("999999999")
    kept = sorted(path.name for path in root.iterdir())
    assert kept == [f"run-{number:03d}" for number in range(5, KEPT_RUNS + 5)]
    assert directory.stat().st_mode & 0o077 == 0


def test_the_logs_of_a_run_that_goes_on_are_never_removed(tmp_path: Path) -> None:
    alive = make_run_directory(tmp_path, stamp="000")
    for number in range(1, KEPT_RUNS + 5):
        (make_run_directory(tmp_path, stamp=f"{number:03d}") / "pid").write_text("999999999")
    assert alive.exists()


def test_the_state_directory_follows_xdg(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    assert state_directory() == tmp_path / "noctaya"
    monkeypatch.setenv("XDG_STATE_HOME", "")
    assert state_directory() == Path.home() / ".local" / "state" / "noctaya"


def test_files_are_replaced_as_a_whole(tmp_path: Path) -> None:
    path = tmp_path / "file"
    write_atomically(path, "one")
    before = path.stat().st_ino
    write_atomically(path, "two")
    assert path.read_text() == "two"
    assert path.stat().st_ino != before
    assert list(tmp_path.iterdir()) == [path]


def test_children_get_no_stray_settings_and_find_programs_beside_the_interpreter(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setenv("NOCTAYA_MAX_QUEUE", "1")
    monkeypatch.setenv("OTHER", "kept")
    environment = base_environment(Path("/venv/bin"))
    assert "NOCTAYA_MAX_QUEUE" not in environment
    assert environment["OTHER"] == "kept"
    assert environment["PATH"].endswith(":/venv/bin")


def test_the_gateway_beside_the_interpreter_is_taken(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
    monkeypatch.setenv("PATH", "")
    with pytest.raises(OptionError, match="noctaya-gateway is not installed"):
        find_gateway()
    (tmp_path / "noctaya-gateway").touch()
    assert find_gateway() == tmp_path / "noctaya-gateway"


def service_plan(
    tmp_path: Path,
    name: str = "tiny",
    *,
    drain_timeout: float = 30,
    options: EndpointOptions | None = None,
    served: ServedModel | None = None,
) -> ServicePlan:
    return ServicePlan(
        name=name,
        namespace="default",
        runtime="engine",
        model=f"pvc://models/{name}",
        container=ContainerPlan(command=("model",)),
        endpoint=EndpointPlan(
            max_queue=5,
            cold_start_mode="reject",
            heartbeat_interval=0.2,
            activation_timeout=90,
            health_path="/ready",
            api_key_file=tmp_path / "key$1",
            drain_timeout=drain_timeout,
            options=options or EndpointOptions(heartbeats=False),
            served=served or ServedModel(),
        ),
        scaling=ScalingPolicy(minimum=0, maximum=1, target=10, stabilization=5),
    )


def test_the_gateway_has_the_settings_that_belong_to_the_process(tmp_path: Path) -> None:
    plan = plan_gateway(
        [
            service_plan(tmp_path, "one"),
            service_plan(
                tmp_path, "two", drain_timeout=60, options=EndpointOptions(access_log=AccessLog.ALL)
            ),
        ],
        program=Path("/bin/noctaya-gateway"),
        listen=("127.0.0.1", 8080),
        scaler_port=9999,
        folder=tmp_path,
        overrides={"NOCTAYA_MAX_QUEUE": "7", "NOCTAYA_SERVICE_NAME": "small", "NOCTAYA_LOG_LEVEL": "debug"},
    )
    assert plan.grace == 85
    assert plan.process_environment(port=8080, base={}) == {
        "NOCTAYA_SERVICES_DIR": str(tmp_path),
        "NOCTAYA_LISTEN_ADDR": "127.0.0.1:8080",
        "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:9999",
        "NOCTAYA_DRAIN_TIMEOUT": "1m0s",
        "NOCTAYA_LAME_DUCK": "0s",
        "NOCTAYA_REFUSE_WEB_PAGES": "true",
        "NOCTAYA_ACCESS_LOG": "all",
        "NOCTAYA_MAX_QUEUE": "7",
        "NOCTAYA_LOG_LEVEL": "debug",
        "PORT": "8080",
    }


def test_a_document_has_the_settings_of_its_service(tmp_path: Path) -> None:
    served = ServedModel(name="org/tiny", other_names=("adapter",))
    document = service_document(
        Route(plan=service_plan(tmp_path, options=EndpointOptions(), served=served), listen=("::1", 8081)),
        directory=tmp_path,
        created=datetime(2026, 12, 24, 13, tzinfo=UTC),
        overrides={"NOCTAYA_MAX_QUEUE": "7", "NOCTAYA_LOG_LEVEL": "debug"},
    )
    assert document == {
        "name": "tiny",
        "namespace": "default",
        "created": "2026-12-24T13:00:00+00:00",
        "models": ["org/tiny", "adapter"],
        "hosts": ["tiny.localhost"],
        "catchAll": True,
        "prewarmingFile": str(tmp_path / "tiny.notice"),
        "runningReplicasFile": str(tmp_path / "tiny.running"),
        "stopFile": str(tmp_path / "tiny.stop"),
        "listenAddr": "[::1]:8081",
        "backendUrl": "http://localhost",
        "backendEndpoints": (tmp_path / "tiny.endpoints").as_uri(),
        "healthPath": "/ready",
        "maxQueue": "7",
        "activationTimeout": "1m30s",
        "coldstartMode": "reject",
        "heartbeatInterval": "200ms",
        "activationFailureFile": str(tmp_path / "tiny.failure"),
        "clientApiKeyFile": str(tmp_path / "key$1"),
    }


def test_an_engine_whose_names_are_not_known_gets_any_name(tmp_path: Path) -> None:
    document = service_document(
        Route(plan=service_plan(tmp_path)), directory=tmp_path, created=datetime.now(UTC), overrides={}
    )
    assert document["models"] == []
    assert "listenAddr" not in document
