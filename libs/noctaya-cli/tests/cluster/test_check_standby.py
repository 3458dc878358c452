"""`noctaya check-standby` for services of a cluster, whose gateways and device are played here."""

import json
from collections.abc import Iterator
from contextlib import nullcontext
from itertools import count
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlsplit

import pytest
from noctaya_cli.check.standby import swaps
from noctaya_cli.check.standby.report import Report
from noctaya_cli.check.standby.swaps import read_answer
from noctaya_cli.commands import check_standby
from noctaya_cli.control import choice
from noctaya_cli.errors import ClusterError
from noctaya_cli.main import app
from typer.testing import CliRunner, Result

from . import objects
from .fake_api import FakeApi, Object
from .test_standby import KEEP, resident

GIB = 1 << 30
MOMENT = "2026-11-30T10:00:00.000Z"
USED = {"chat": 20 * GIB, "coder": 18 * GIB, None: 3 * GIB}


class Node(FakeApi):
    """Two models at zero. Requests are numbered: 1 to 4 are the first ones, 5 is the first swap."""

    def __init__(self) -> None:
        super().__init__()
        self.used: dict[str | None, int] = dict(USED)
        self.devices = {"chat": "GPU-1", "coder": "GPU-1"}
        self.faults: dict[int, str] = {}
        self.key: str | None = None
        self.awake: set[str] = set()
        self.asked: list[str] = []
        self.activations: dict[str, list[Object]] = {name: [] for name in self.devices}
        self.looks = 0
        self.collections["/api/v1/namespaces/models/pods"] = list(map(objects.gateway_pod, self.devices))
        self.objects |= {f"{objects.OWN_SERVICES}/{name}": resident(name) for name in self.devices}

    def answer(self, method: str, target: str, body: Object) -> tuple[int, str | Object]:
        pod, proxied, page = urlsplit(target).path.rpartition("/pods/")[2].partition("/proxy")
        name = pod.partition("-")[0]
        if not proxied or method in self.forbidden:
            return super().answer(method, target, body)
        if page == "/noctaya/activations":
            return 200, json.dumps({"now": MOMENT, "activations": self.activations[name]})
        if page == "/noctaya/services":
            return 200, self._listed(name)
        assert (page, body["model"], body["temperature"]) == ("/v1/completions", name, 0)
        if self.api_key != self.key:
            return 401, json.dumps({"error": {"code": "invalid_api_key", "message": "No such key."}})
        return 200, self._complete(name)

    def _listed(self, name: str) -> str:
        self.looks += 1
        if self.looks > 3:  # it has been idle for long enough
            self.awake.clear()
        standby = {
            "state": "awake" if name in self.awake else "standby",
            "device": self.devices[name],
            "memoryBytes": self.used.get(min(self.awake, default=None)),
        }
        return json.dumps(
            {"services": [{"namespace": "models", "name": name, "state": "ready", "standby": standby}]}
        )

    def _complete(self, name: str) -> str:
        self.asked.append(name)
        fault, known = self.faults.get(len(self.asked)), self.activations[name]
        if fault == "error":
            error = {"code": "activation_failed", "message": "out of\nmemory"}
            return f": heartbeat\n\ndata: {json.dumps({'error': error})}\n\n"
        if name not in self.awake:
            swap = {"deviceWaitSeconds": 0.5, "otherSleepSeconds": 3, "wakeSeconds": 1 if known else 90}
            swap |= {"fullStart": not known or fault == "restart", "reason": "the wake hung"}
            times = dict.fromkeys(("requested", "ready", "ended"), MOMENT)
            known.insert(0, {"id": f"{len(self.asked):032x}", **times, "resident": bool(known), "swap": swap})
        self.awake, self.looks = (
            {name, *(self.awake if fault == "overlap" else ())},
            -1000 * (fault == "overlap"),
        )
        chunks = [
            json.dumps({"choices": [{"text": text}]})
            for text in (name, "\x1b!" if fault == "garbage" else ".")
        ]
        return ": heartbeat\n\n" + "".join(f"data: {data}\n\n" for data in (*chunks, "[DONE]"))


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> Iterator[Node]:
    monkeypatch.setattr(swaps, "INTERVAL", 0.001)
    monkeypatch.setattr(swaps, "NEWS_TIMEOUT", 0)
    with Node() as server:
        yield server


@pytest.fixture
def check(node: Node, tmp_path: Path) -> Any:
    def run(*words: str) -> Result:
        options = ["--kubeconfig", str(node.kubeconfig(tmp_path))]
        return CliRunner().invoke(app, ["check-standby", "chat", "coder", *options, *words])

    return run


def test_it_reports_starts_swaps_and_memory(node: Node, check: Any) -> None:
    result = check("--swaps", "3")
    assert result.exit_code == 0, result.output
    assert node.asked == ["chat", "chat", "coder", "coder", "chat", "coder", "chat"]
    rows = [" ".join(line.split()) for line in result.stdout.splitlines()]
    assert rows[1].startswith("full start chat 0.50 s 3.00 s 90.00 s")
    assert rows[4].startswith("swap 2 coder 0.50 s 3.00 s 1.00 s")
    assert rows[4].endswith("18.0 GiB agrees")
    assert (
        "20.0 GiB with chat awake, 18.0 GiB with coder awake, 3.0 GiB with both on standby" in result.stdout
    )


def test_two_that_are_awake_together_are_separated_before_the_first_request(
    node: Node, check: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(swaps, "swapping", lambda _, pair: nullcontext(dict.fromkeys(pair, 15.0)))
    node.awake, node.looks = {"chat", "coder"}, -5
    result = check("-o", "json")
    assert "waiting 15 s until chat is on standby" in result.stderr
    assert json.loads(result.stdout)["steps"][0]["kind"] != "already awake"


def test_json_has_seconds_and_bytes(check: Any) -> None:
    found = json.loads(check("-o", "json", "--quick").stdout)
    assert (found["passed"], found["device"]) == (True, "GPU-1")
    assert found["memoryBytes"] == {"awake": {"chat": 20 * GIB, "coder": 18 * GIB}, "standby": None}
    assert [step["kind"] for step in found["steps"]] == ["full start"] * 2 + ["wake"] * 4
    assert found["steps"][2]["phases"]["otherSleepSeconds"] == 3


@pytest.mark.parametrize(
    ("fault", "said"),
    [
        ("restart", "swap 2: the wake of coder became a full start: the wake hung"),
        ("garbage", r"swap 2: coder answered 'coder\x1b!', but at first 'coder.'"),
        ("error", "coder: activation_failed: out of memory"),
        ("overlap", "chat is still awake after coder has answered"),
    ],
)
def test_a_fault_fails_the_check_and_the_steps_before_it_stay(
    node: Node, check: Any, fault: str, said: str
) -> None:
    node.faults[6] = fault
    result = check()
    assert (result.exit_code, f"✖ {said}" in result.stdout) == (1, True), result.output
    assert "swap 1" in result.stdout
    assert "✔" not in result.stdout


def test_memory_that_does_not_come_free_fails_it(node: Node, check: Any) -> None:
    node.used = dict.fromkeys(USED, 20 * GIB)
    result = check()
    assert (result.exit_code, "standby freed no device memory" in result.stdout) == (1, True)


@pytest.mark.parametrize(
    ("device", "said"), [("cpu", "says nothing about accelerators"), ("npu-0", "can't read")]
)
def test_memory_that_cannot_be_read_is_said_plainly(node: Node, check: Any, device: str, said: str) -> None:
    node.used, node.devices = {}, dict.fromkeys(node.devices, device)
    result = check()
    assert (result.exit_code, said in result.stdout, "MEMORY" in result.stdout) == (0, True, False)


def test_models_on_two_devices_do_not_pass(node: Node, check: Any) -> None:
    node.devices["coder"] = "GPU-2"
    result = check()
    assert (result.exit_code, "so they don't swap" in result.stdout) == (1, True)


def test_an_engine_that_never_repeats_itself_proves_nothing(node: Node, check: Any) -> None:
    node.faults[2] = "garbage"
    result = check()
    assert (result.exit_code, "chat gave two different greedy answers" in result.stdout) == (0, True)


def test_the_key_reaches_the_gateway_and_is_never_shown(node: Node, check: Any) -> None:
    node.key = "only-for-this-test"
    assert "No such key. Give a key with --api-key" in check().stdout
    result = check("--api-key", node.key)
    assert (result.exit_code, node.key in result.output) == (0, False)


def test_a_missing_right_is_named(node: Node, check: Any) -> None:
    node.forbidden.add("POST")
    assert "you need permission to get and create pods/proxy in namespace models" in check().output


@pytest.mark.parametrize(
    ("part", "change", "said"),
    [
        ("spec", {"scaling": {}}, "coder has no standby"),
        ("metadata", {"annotations": {KEEP: "awake 1"}}, "coder is pinned"),
        ("status", {"keep": {"state": "Asleep"}}, "coder is kept asleep"),
    ],
)
def test_a_service_that_cannot_swap_is_refused_at_once(
    node: Node, check: Any, part: str, change: Object, said: str
) -> None:
    node.objects[f"{objects.OWN_SERVICES}/coder"][part] |= change
    result = check()
    assert (result.exit_code, said in result.stderr, node.asked) == (1, True, [])


@pytest.mark.parametrize(
    "words",
    [
        ["a", "a"],
        ["a", "hf://org/b"],
        ["hf://org/a", "hf://org/b", "-n", "models"],
        ["a", "b", "--", "--max-model-len", "5"],
        ["a", "b", "--swaps", "0"],
        ["a", "b", "--api-key", "two\nlines"],
    ],
)
def test_wrong_usage(words: list[str]) -> None:
    assert CliRunner().invoke(app, ["check-standby", *words]).exit_code == 2


def test_a_misspelt_folder_is_not_only_a_missing_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
    result = CliRunner().invoke(app, ["check-standby", "one", "two"])
    assert result.stderr.startswith("error: one is neither a file or folder nor a service: ")


@pytest.mark.parametrize(("served", "chosen"), [(True, "_check_services"), (False, "_check_in_own_run")])
def test_the_names_of_a_running_pair_win_over_its_folders(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, served: bool, chosen: str
) -> None:
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path)
    run = SimpleNamespace(run=SimpleNamespace(service=lambda _name: served))
    monkeypatch.setattr(choice, "local_controls", lambda _place: [run])
    for way in ("_check_services", "_check_in_own_run"):
        monkeypatch.setattr(check_standby, way, lambda *_, way=way: Report(models=("a", "b"), notes=[way]))
    assert chosen in CliRunner().invoke(app, ["check-standby", "one", "two"]).stdout


def test_the_first_token_is_timed_and_heartbeats_do_not_extend_the_limit() -> None:
    lines = [": heartbeat", *['data: {"choices": [{"text": "a"}]}'] * 2, "data: [DONE]"]
    now = [0.0]

    def paced() -> Iterator[str]:
        for line in lines:
            now[0] += 1
            yield line

    answer = read_answer(paced(), timeout=10, clock=lambda: now[0])
    assert (answer.text, answer.first_token) == ("aa", 2)
    with pytest.raises(ClusterError, match="within 10 s"):
        read_answer((": heartbeat" for _ in count()), timeout=10, clock=count().__next__)
    with pytest.raises(ClusterError, match="ended early"):
        read_answer(lines[:-1], timeout=10, clock=lambda: 0)
