"""Which scenarios run, and what happens on a machine that can have no cluster."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
from noctaya_scenarios.selection import FAULTS

TESTS = Path(__file__).parents[3] / "full_cluster"
PLUGINS = ("-pxdist.plugin", "-ppytest_timeout", "-ppytest_asyncio.plugin", "-pno:cacheprovider")


def pytest_on(*files: str) -> list[str]:
    """Make the command for these files of scenarios, or for all. Each file and plugin slows its start."""
    paths = [str(TESTS / file) for file in files or ("",)]
    return [sys.executable, "-m", "pytest", "--disable-plugin-autoload", *PLUGINS, *paths]


@pytest.mark.parametrize(("ci", "code", "word"), [("", 0, "1 skipped"), ("true", 1, "1 error")])
def test_without_a_cluster(ci: str, code: int, word: str, tmp_path: Path) -> None:
    options = ("-k", "deletion", "--cluster=cloud", f"--reports={tmp_path}")
    done = subprocess.run(
        [*pytest_on("test_deletion.py"), *options],
        env={**os.environ, "CI": ci},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == code, done.stdout
    assert word in done.stdout
    assert "there is no provider 'cloud'" in done.stdout


@pytest.mark.parametrize("stops_early", [False, True])
def test_cores_are_shared_only_after_all_parallel_scenarios(tmp_path: Path, stops_early: bool) -> None:
    some = ("test_deletion.py", "test_deploy.py", "test_keda.py")
    options = ("-k", " or ".join(some), "--cluster=cloud", f"--reports={tmp_path}")
    subprocess.run(
        [*pytest_on(*some), *options, "--exitfirst" if stops_early else "-n1"],
        env={**os.environ, "CI": "true", "NOCTAYA_TEST_RECORD": str(tmp_path / "e2e.json")},
        capture_output=True,
        check=False,
    )
    assert (tmp_path / "e2e.json").exists()
    assert (tmp_path / "e2e.shared").exists() != stops_early


def collected(*options: str, files: tuple[str, ...] = ()) -> list[str]:
    command = [*pytest_on(*files), "--collect-only", "-q"]
    output = subprocess.run([*command, *options], capture_output=True, text=True, check=True).stdout
    return [line for line in output.splitlines() if "::" in line]


def test_each_fault_has_a_scenario_in_the_chaos_run() -> None:
    scenarios = collected("-m", "fault")
    assert [fault for fault, part in FAULTS.items() if not any(part in test for test in scenarios)] == []


def test_a_scenario_for_releases_runs_only_when_it_is_asked_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("NOCTAYA_TEST_RELEASE", raising=False)
    (scenario,) = collected("-k", "at_random", files=("test_turns.py",))
    assert scenario not in collected(files=("test_turns.py", "test_architecture_walk.py"))


def test_faults_and_phases_select_scenarios() -> None:
    faults = ("--only=keda-killed", "--only=dns-slow", "--only=gateway-killed")
    scenarios = collected(*faults, "--phase=last", "--phase=one-gateway", "--workers=1")
    files = {Path(test.partition("::")[0]).stem for test in scenarios}
    assert files == {"test_keda", "test_one_gateway", "test_outages"}
    (scenario,) = collected(*faults, "--only=cache-full", "--phase=together")
    assert "a_full_disk" in scenario


SCHEDULED = """
import pathlib, pytest
from noctaya_kit import until

@pytest.mark.parametrize("number", range(8))
def test_one(number):
    pathlib.Path(f"{number}.begun").touch()
    if number == 0:
        until(lambda: len(list(pathlib.Path().glob("*.begun"))) >= 7, what="the other worker does the rest")
"""


def test_only_one_scenario_waits_behind_a_long_scenario(tmp_path: Path) -> None:
    (tmp_path / "test_some.py").write_text(SCHEDULED)
    (tmp_path / "conftest.py").write_text("from noctaya_scenarios.plugin import pytest_xdist_make_scheduler")
    options = ("--disable-plugin-autoload", "-pxdist.plugin", "-n2", "--dist=loadgroup")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert "8 passed" in done.stdout, done.stdout
