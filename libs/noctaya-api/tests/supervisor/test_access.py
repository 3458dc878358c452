"""What the supervisor accepts from the network, from the shared directory and in its settings."""

import fcntl
import json
import os
import select
import socket
import stat
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.standby import ENV_DEVICE, ENV_TOKEN, DeviceQuery, Report
from noctaya_api.v1alpha1.inference_runtime import Family, Vendor
from noctaya_core.standby import SUPERVISOR_FILE
from noctaya_core.standby.engines import DEVICES, SLEEP_TRAITS

from .conftest import IDLE_ENGINE, Model, Node, fetch, program, wait

TOKEN = {"authorization": "Bearer sesame"}
REPORT = Report(gateway="g", sequence=5).to_json()


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Model]:
    node = Node(tmp_path_factory.mktemp("node"))
    try:
        model = node.add("a", command=["sh", "-c", "env; exec sleep 300"], env={ENV_TOKEN: "sesame"})
        model.reaches("starting")
        yield model
    finally:
        node.close()


@pytest.mark.parametrize(
    ("body", "headers", "status"),
    [
        (REPORT, TOKEN, 200),
        (REPORT, {"authorization": "bearer   sesame"}, 200),
        (REPORT, {"authorization": "Basic sesame"}, 401),
        (REPORT, {}, 401),
        (REPORT, {"authorization": "Bearer sesam\xe9"}, 401),
        (REPORT, TOKEN | {"origin": "null"}, 403),
        ("{}", TOKEN, 400),
        ('{"gateway":"g","running":-1}', TOKEN, 400),
        ("", TOKEN | {"content-length": "99999999"}, 413),
        ("", TOKEN | {"transfer-encoding": "chunked"}, 411),
    ],
)
def test_a_report_needs_the_token_and_the_right_form(
    guarded: Model, body: str, headers: dict[str, str], status: int
) -> None:
    assert fetch(guarded.port, "POST", "/wanted", body, headers)[0] == status


def test_an_overtaken_report_is_refused(guarded: Model) -> None:
    reports = [Report(gateway="late", sequence=number).to_json() for number in (2, 1)]
    assert [fetch(guarded.port, "POST", "/wanted", each, TOKEN)[0] for each in reports] == [200, 409]


def test_the_engine_does_not_inherit_the_token(guarded: Model) -> None:
    wait(lambda: program.ENV_SECRET in guarded.log.read_text())
    assert "sesame" not in guarded.log.read_text()


def test_clients_that_send_nothing_keep_no_probe_out(guarded: Model) -> None:
    clients = [socket.create_connection(("127.0.0.1", guarded.port), 60) for _ in range(program.MAX_CLIENTS)]
    try:
        assert guarded.status("/livez") == 200
        assert clients[0].recv(1) == b""
    finally:
        for client in clients:
            client.close()


@pytest.mark.slow
@pytest.mark.parametrize("family", [Family.VLLM, Family.SGLANG])
def test_only_the_supervisor_reaches_the_sleep_route_of_an_engine_with_a_key(
    node: Node, family: Family
) -> None:
    a = node.add("a", family=family, args=["--api-key", "sesame"], sleep_after=0)
    a.gateway.until("awake", waiting=1)
    for headers in ({}, TOKEN, {program.SECRET_HEADER: ""}):
        assert fetch(a.engine_port, "POST", SLEEP_TRAITS[family].sleep.path, "{}", headers)[0] in (401, 403)
    a.control(wakeFault="garbage")
    a.gateway.until("standby")

    # The check got past the key, or the wrong token would go unnoticed.
    assert a.gateway.until("awake", waiting=1).failed_wakes == 1


def test_an_engine_without_completions_is_checked_by_the_next_request_that_works(node: Node) -> None:
    checks = [{"path": "/v1/missing", "answer": ["text"]}, SLEEP_TRAITS[Family.VLLM].checks[0]]
    a = node.resident("a", settings={"checks": checks}, sleep_after=0, env={"STUB_WAKE_FAULT": "garbage"})
    a.reaches("standby")
    assert a.use().failed_wakes == 1


@pytest.mark.slow
def test_the_device_and_its_memory_come_from_the_vendors_tool(node: Node, tmp_path: Path) -> None:
    node.device.write_nvidia_smi(tmp_path)
    env = {"PATH": f"{tmp_path}{os.pathsep}{os.environ['PATH']}", "CUDA_VISIBLE_DEVICES": "0"}
    a = node.add("a", settings={"device": DEVICES[Vendor.NVIDIA]}, env=env, sleep_after=0)
    awake = a.gateway.until(lambda reply: reply.device_memory_bytes, waiting=1)
    asleep = a.gateway.until(lambda reply: reply.state == "standby" and reply.device_memory_bytes)
    assert (awake.device, awake.device_memory_bytes) == (node.device.id, 20480 << 20)
    assert asleep.device_memory_bytes == 1024 << 20


@pytest.mark.parametrize(
    ("device", "cause"),
    [
        (DeviceQuery(command=("printf", "GPU-1\\nGPU-2\\n")), "2 devices are visible"),
        (DeviceQuery(command=("true",)), "0 devices are visible"),
        (DeviceQuery(command=("sh", "-c", "echo GPU-1; exit 9")), "sh failed with code 9"),
        (DeviceQuery(command=("echo", "[N/A]")), "is not a device's id"),
        (DeviceQuery(command=("no-such-smi",)), "no-such-smi"),
        (DeviceQuery(nodes="/dev/*random"), "2 devices are visible"),
        (DeviceQuery(id="../other"), "is not a device's id"),
    ],
)
def test_y14_an_uncertain_device_is_refused(device: DeviceQuery, cause: str) -> None:
    with pytest.raises(program.Fatal, match=f"{cause}.*{ENV_DEVICE}"):
        program.find_devices(json.loads(device.to_json()))


def test_a_device_node_or_the_variable_names_the_device(monkeypatch: pytest.MonkeyPatch) -> None:
    assert min(program.find_devices({"nodes": "/dev/nul*"})[0]).startswith("node-")
    monkeypatch.setenv(ENV_DEVICE, "mine")
    assert program.find_devices({"command": ["false"]}) == ({"mine": ""}, {})


@pytest.mark.parametrize("name", ["gpu0.lock", "gpu0.holder"])
@pytest.mark.parametrize("kind", ["symlink", "hardlink", "fifo"])
def test_a_link_or_special_file_in_place_of_its_files_is_refused(node: Node, name: str, kind: str) -> None:
    node.locks.mkdir()
    (precious := node.folder / "precious").write_text("untouched")
    make: Any = {"symlink": os.symlink, "hardlink": os.link, "fifo": lambda _, path: os.mkfifo(path)}[kind]
    make(precious, node.locks / name)

    a = node.add("a", command=IDLE_ENGINE)

    assert a.process.wait(60) == 78
    assert name in a.log.read_text()
    assert precious.read_text() == "untouched"
    assert not list(node.locks.glob("*.note"))


def test_void_and_malformed_notes_hold_no_start_up(node: Node) -> None:
    node.locks.mkdir()
    dead, malformed, linked, pipe = (node.locks / f"gpu0.{digit * 16}.note" for digit in "1234")
    dead.write_text(json.dumps({"need": "request", "renewed": time.monotonic()}))
    malformed.write_text('{"need": "request", "since": "always"}')
    (precious := node.folder / "precious").write_text("untouched")
    linked.symlink_to(precious)
    malformed.with_suffix(".bell").symlink_to(precious)
    os.mkfifo(pipe)
    with malformed.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        node.add("a", command=IDLE_ENGINE).reaches("starting")
    assert not dead.exists()
    assert precious.read_text() == "untouched"


def test_other_users_can_use_its_files_whatever_the_umask(node: Node) -> None:
    former = os.umask(0o077)
    try:
        a = node.add("a", command=["sh", "-c", "umask; exec sleep 300"])
    finally:
        os.umask(former)
    wait(lambda: "0077" in a.log.read_text())
    modes = {path.suffix: stat.S_IMODE(path.stat().st_mode) for path in node.locks.iterdir()}
    assert modes.pop(".start", 0o444) == 0o444  # made a moment after the state shows
    assert modes == {".lock": 0o444, ".holder": 0o666, ".note": 0o644, ".entry": 0o644, ".bell": 0o622}
    assert node.locks.stat().st_mode & 0o777 == 0o777


def test_a_missing_engine_is_named(node: Node) -> None:
    a = node.add("a", command=["no-such-engine"])
    assert a.process.wait(60) == 127
    assert "can't run no-such-engine" in a.log.read_text()


def test_a_waiter_rings_the_bell_of_each_other_supervisor(node: Node) -> None:
    node.locks.mkdir()
    note, bell = (node.locks / f"gpu0.{'1' * 16}.{suffix}" for suffix in ("note", "bell"))
    os.mkfifo(bell)
    with note.open("w") as file, (node.locks / "gpu0.lock").open("w") as lock, bell.open("r+b", 0) as fifo:
        for each in (file, lock):
            fcntl.flock(each, fcntl.LOCK_EX)
        node.add("a", command=IDLE_ENGINE)
        assert select.select([fifo], [], [], 60)[0]


def test_wrong_arguments_show_the_usage() -> None:
    command = [sys.executable, SUPERVISOR_FILE, "--engine", "{}", "--", "true"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (78, f"noctaya supervisor: error: usage: {program.USAGE}\n")
