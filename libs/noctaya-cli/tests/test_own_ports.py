"""A model's own address stays with that model, or is closed."""

import errno
import fcntl
import json
import os
import random
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from noctaya_cli.local.directory import port_file
from noctaya_cli.local.journal.events import EventLog
from noctaya_cli.local.plan import port_owners, ports
from noctaya_cli.local.plan.ports import LOOPBACK, PortPool, PortUnavailable
from noctaya_cli.local.reload import own_ports
from noctaya_cli.local.reload.own_ports import OwnPorts

from .test_machine import service_plan

TODAY = {"a": 18080, "b": 8081, "c": 8082, "d": 8083}


@dataclass
class Computer:
    """Nothing listens here, so the ports can be the usual ones."""

    folder: Path
    busy: set[int] = field(default_factory=set)
    warnings: list[str] = field(default_factory=list)

    @property
    def file(self) -> Path:
        return self.folder / "noctaya" / port_file.NAME

    def check_free(self, _host: str, port: int) -> None:
        if port in self.busy:
            raise PortUnavailable(f"can't listen on port {port}")

    def begin(self, port: int = 8080, host: str = LOOPBACK, pool: PortPool | None = None) -> OwnPorts:
        events = EventLog()
        events.subscribe(lambda event: self.warnings.append(str(event.details["text"])))
        return OwnPorts(host, port, pool=pool or PortPool(), events=events)

    def serve(self, names: str, run: OwnPorts | None = None, file: str = "models.yaml") -> dict[str, int]:
        """Serve the models with these one-letter names, in a new run unless one is given."""
        run = run or self.begin()
        (place := self.folder / file).touch()
        plans = [replace(service_plan(self.folder, name), place=str(place)) for name in names]
        run.open(plans, first=names[:1])
        return {name: address[1] for name in names if (address := run.address_of(name))}


@pytest.fixture
def computer(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Computer:
    computer = Computer(tmp_path)
    computer.file.parent.mkdir()
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(own_ports, "check_free", computer.check_free)
    return computer


def test_a_first_run_gives_the_next_free_ports_to_all_but_the_first_model(computer: Computer) -> None:
    pool = PortPool()
    pool.reserve(8083)  # as the operations port is
    computer.busy = {8081}
    assert computer.serve("abc", computer.begin(pool=pool)) == {"a": 18080, "b": 8082, "c": 8084}
    assert computer.serve("ab", computer.begin(60000)) == {"a": 50000, "b": 60001}
    assert computer.warnings == []


def test_the_gateways_other_ports_are_none_that_a_model_has_or_will_get(
    computer: Computer, monkeypatch: pytest.MonkeyPatch
) -> None:
    computer.serve("abc")
    spared = own_ports.ports_to_spare(8080, models=5)
    assert spared == {18080, *range(8080, 8085)}
    monkeypatch.setattr(ports, "port_range", lambda: (8080, 8085))
    monkeypatch.setattr(ports, "check_free", computer.check_free)
    monkeypatch.setattr(ports, "_claim", lambda port: None)
    pool = PortPool(random.Random(1), spared=spared)
    assert pool.take() == 8085
    assert computer.serve("abcde", computer.begin(pool=pool)) == TODAY | {"e": 8084}


def test_ports_stay_through_removals_additions_and_a_new_order(computer: Computer) -> None:
    assert computer.serve("abcd") == TODAY
    assert computer.serve("acd") == {"a": 18080, "c": 8082, "d": 8083}
    assert computer.serve("aecd")["e"] == 8084
    assert computer.serve("dcba") == TODAY
    assert computer.warnings == []


@pytest.mark.parametrize("port", [0, 8080])
def test_a_model_that_returns_to_a_run_gets_its_port_again(computer: Computer, port: int) -> None:
    run = computer.begin(port)
    before = computer.serve("abc", run)
    run.close("b")
    assert run.address_of("b") is None
    assert computer.serve("acd", run)["d"] not in before.values()
    assert computer.serve("abc", run) == before
    assert computer.file.exists() == bool(port)


def test_another_file_gets_other_ports_even_for_the_same_names(computer: Computer) -> None:
    computer.serve("abcd")
    assert computer.serve("ab", file="other.yaml") == {"a": 18081, "b": 8084}
    assert computer.serve("abcd") == TODAY


def test_a_file_that_is_moved_takes_its_ports_along(computer: Computer) -> None:
    computer.serve("abcd")
    (computer.folder / "models.yaml").unlink()
    assert computer.serve("dcba", file=os.fsdecode(b"not-utf-8-\xff.yaml")) == TODAY
    assert computer.serve("ab")["b"] == 8084
    assert computer.warnings == []


def test_another_shared_port_takes_no_port_of_the_former(computer: Computer) -> None:
    computer.serve("abcd")
    assert computer.serve("ab", computer.begin(9000)) == {"a": 19000, "b": 9001}
    assert computer.serve("ab", computer.begin(8079)) == {"a": 18079, "b": 8084}
    assert computer.serve("abcd") == TODAY
    assert computer.warnings == []
    assert computer.serve("ab", computer.begin(8081))["b"] == 8085
    (warning,) = computer.warnings
    assert warning.startswith("--port 8081 was the own address of b (")


def test_runs_on_different_addresses_may_have_the_same_ports(computer: Computer) -> None:
    computer.serve("abcd")
    assert computer.serve("xy", computer.begin(host="127.0.0.2"), file="other.yaml")["y"] == 8081
    assert computer.serve("xz", computer.begin(host="::"), file="other.yaml")["z"] == 8084
    assert computer.serve("dcba", computer.begin(host="localhost")) == TODAY


def test_two_runs_at_once_see_each_others_new_ports(computer: Computer) -> None:
    one, other = computer.begin(8080), computer.begin(8082)
    computer.serve("ab", one)
    computer.serve("x", other, file="other.yaml")
    assert computer.serve("abc", one)["c"] == 8083
    assert computer.serve("xy", other, file="other.yaml")["y"] == 8084
    assert computer.serve("cb") == {"c": 8083, "b": 8081}


def test_a_port_that_another_program_has_for_a_while_comes_back(computer: Computer) -> None:
    computer.serve("abcd")
    computer.busy = {8081}
    assert computer.serve("abcd") == computer.serve("abcd") == TODAY | {"b": 8084}
    assert "b has another address" in computer.warnings[0]
    computer.busy = set()
    assert computer.serve("abcde") == TODAY | {"e": 8085}


def test_without_a_free_port_nothing_changes(computer: Computer) -> None:
    run = computer.begin(65534)
    computer.serve("a", run)
    with pytest.raises(PortUnavailable, match="no free ports from 65534"):
        computer.serve("abc", run)
    assert run.address_of("b") is None
    assert computer.serve("ac", run)["c"] == 65535


def test_engines_get_no_port_of_an_absent_model(computer: Computer) -> None:
    computer.serve("ab")
    computer.serve("a", computer.begin(pool=(pool := PortPool())))
    assert 8081 in pool


def test_the_ports_that_were_unused_for_longest_are_forgotten(
    computer: Computer, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(port_owners, "MOST_REMEMBERED", 4)
    for names in ("ab", "ac", "ab", "ad"):
        computer.serve(names)
    assert {each["name"] for each in json.loads(computer.file.read_text())} == {"", "a", "b", "d"}
    assert computer.serve("edcba") == computer.serve("abcde"), "ports in use are never forgotten"


@pytest.mark.parametrize(
    "damage",
    ["", "[{", "{}", "[" * 100_000, '[{"port": 8081}]', "port 70000"],
    ids=["empty", "cut", "object", "deep", "fields", "range"],
)
def test_a_damaged_file_is_set_aside(computer: Computer, damage: str) -> None:
    computer.serve("ab")
    text = computer.file.read_text().replace("8081", "70000") if damage == "port 70000" else damage
    computer.file.write_text(text)
    assert computer.serve("abcd") == computer.serve("dcba") == TODAY
    (warning,) = computer.warnings
    assert f"{computer.file} is damaged" in warning
    assert computer.file.with_suffix(".damaged").read_text() == text


def test_a_run_restores_a_file_that_was_deleted(computer: Computer) -> None:
    run = computer.begin()
    computer.serve("abc", run)
    run.close("b")
    computer.file.unlink()
    computer.serve("acd", run)
    assert computer.serve("dcba") == TODAY


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EROFS])
def test_a_disk_that_takes_no_write_costs_one_warning(
    computer: Computer, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(number, os.strerror(number))

    computer.serve("ab")
    run = computer.begin()
    with monkeypatch.context() as disk:
        disk.setattr(port_file, "write_atomically", refuse)
        assert computer.serve("ac", run)["c"] == 8082
        run.close("c")
        assert computer.serve("ad", run)["d"] == 8083
    (warning,) = computer.warnings
    assert f"can't write {computer.file} ({os.strerror(number)})" in warning
    computer.serve("ade", run)
    assert computer.serve("dcba") == TODAY


def test_a_run_that_keeps_the_lock_stops_no_other(
    computer: Computer, monkeypatch: pytest.MonkeyPatch
) -> None:
    computer.serve("abc")
    before = computer.file.read_text()
    monkeypatch.setattr(port_file, "LOCK_SECONDS", 0)
    with computer.file.with_suffix(".lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert computer.serve("acd") == {"a": 18080, "c": 8082, "d": 8083}
    (warning,) = computer.warnings
    assert "another run keeps it locked" in warning
    assert computer.file.read_text() == before
