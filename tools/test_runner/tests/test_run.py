"""`./dev test`: the steps of a run and its table."""

from __future__ import annotations

import configparser
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
from noctaya_kit import Child, until
from noctaya_test_runner.__main__ import chosen
from noctaya_test_runner.outcome import Outcome, closing_line, slowest_tests, table
from noctaya_test_runner.plan import ALL, GROUPS, RELEASE, VERDICT, Step, builds_for

ROOT = Path(__file__).parents[3]


@pytest.fixture
def tox() -> configparser.ConfigParser:
    parser = configparser.ConfigParser(interpolation=None)
    parser.read(ROOT / "tox.ini")
    return parser


def test_everything_is_what_tox_lists(tox: configparser.ConfigParser) -> None:
    listed = {name.strip() for name in tox["tox"]["env_list"].split(",")}
    assert {step.name for step in ALL} == listed


def test_the_list_describes_every_environment() -> None:
    """Tox reads a description that starts with `word:` as a condition, and lists the word instead."""
    listing = subprocess.check_output([sys.executable, "-m", "tox", "list"], cwd=ROOT, text=True)
    assert "[no description]" not in listing


def test_the_name_of_the_record_passes_through_tox(tox: configparser.ConfigParser) -> None:
    assert "NOCTAYA_*" in tox["testenv"]["pass_env"].split()


def test_the_quick_verdict_is_part_of_everything() -> None:
    assert {step.name for step in VERDICT} < {step.name for step in ALL}


def test_only_a_release_runs_the_autoscalers_neighbours_and_kind(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOCTAYA_TEST_RELEASE", "")  # `chosen` sets it
    further = set(chosen(["--release"])) - set(chosen(["--all"]))
    assert {step.name for step in further} == {"autoscalers", "neighbours", "kind"}


def collected(folder: Path, arguments: tuple[str, ...]) -> list[str]:
    plugins = ["--disable-plugin-autoload", "-p", "noctaya_kit.plugin"]
    command = [sys.executable, "-m", "pytest", *plugins, "--collect-only", "-q", *arguments]
    lines = subprocess.check_output(command, cwd=folder, text=True).splitlines()
    return [line for line in lines if "::" in line]


@pytest.mark.parametrize("part", [step.name for step in RELEASE])
def test_the_groups_hold_each_test_of_a_release_once(part: str, tmp_path: Path) -> None:
    tests = []
    for name in (*"abcdefg", "upgrade"):
        (tmp_path / f"test_{name}.py").write_text("def test_request(): pass\ndef test_upgrade(): pass\n")
        tests += [f"test_{name}.py::test_request", f"test_{name}.py::test_upgrade"]
    steps = [step for group in GROUPS.values() for step in group if step.name == part]
    held = []
    for step in steps:
        held += collected(tmp_path, step.arguments) if step.arguments else tests
    assert sorted(held) == tests


@pytest.mark.parametrize("further", ["api", "--all"])
def test_a_group_takes_no_further_parts(further: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        chosen(["--group", "keda", further])
    assert "--group chooses the parts itself" in capsys.readouterr().err


def test_a_part_is_chosen_by_its_name(capsys: pytest.CaptureFixture[str]) -> None:
    assert [step.name for step in chosen(["cluster", "api", "e2e"])] == ["e2e", "api"]
    with pytest.raises(SystemExit):
        chosen(["clutser"])
    assert "there is no part clutser; there are check, " in capsys.readouterr().err


def test_only_what_the_steps_need_is_built() -> None:
    assert builds_for(chosen(["api"])) == []
    assert builds_for(chosen([])) == []
    assert builds_for(chosen(["wake"])) == ["KEDA"]
    assert builds_for(chosen(["images"])) == ["KEDA", "the cluster's programs", "images"]
    assert builds_for(chosen(["cluster"]))[-1] == "images of earlier releases"


def runner(folder: Path, *, build: str, steps: list[Step]) -> Child:
    """Runs in `folder`. `build` is the code of KEDA's build, and a step's arguments go straight to Python."""
    code = f"""
import os
from noctaya_test_runner.__main__ import BUILDS, Step, main
os.chdir({str(folder)!r})
Step.tox = property(lambda step: step.arguments)
BUILDS["KEDA"] = ("-c", {build!r})
raise SystemExit(main({steps!r}))
"""
    return Child("runner", [sys.executable, "-c", code], log=folder / "log", env={"TMPDIR": str(folder)})


def test_steps_wait_for_their_build_and_go_on_after_a_failure(tmp_path: Path) -> None:
    (tmp_path / "test_sample.py").write_text(
        "import pytest\n"
        "def test_built(): open('built').close()\n"
        "def test_bad(): print('step 7'); assert False\n"
        "def test_go(): pytest.skip('needs Go')\n"
    )
    steps = [
        Step("beside", ("-c", "print('read', open('built').read())"), beside=True),
        Step(
            "tests", ("-m", "pytest", "--disable-plugin-autoload", "-p", "noctaya_kit.plugin"), after="KEDA"
        ),
        Step("last", ("-c", "")),
    ]
    run = runner(tmp_path, build="open('built', 'w').write('the build'); raise SystemExit(3)", steps=steps)
    assert run.wait(200) == 1
    for text in ("so far:", "read the build", "again: ./dev tests -k 'test_bad'", "left out: 1 × needs Go"):
        assert text in run.output()
    cause = [line.strip() for line in run.last_words(9).splitlines()[:3]]
    assert cause == ["test_sample.py:3: AssertionError", "E   assert False", "printed: step 7"]
    rows = [row.split()[:2] for row in run.last_words(4).splitlines()]
    assert rows[:2] == [["last", "passed"], ["beside", "passed"]]
    assert run.last_words(1) == "1 passed, 1 failed, 1 skipped"
    assert not list(tmp_path.glob("noctaya-test-*"))
    timed = {line.split("::")[1] for line in (tmp_path / ".tox/durations.txt").read_text().splitlines()}
    assert timed == {"test_built", "test_bad", "test_go"}


@pytest.mark.parametrize(("options", "passed"), [([], 1), (["--release"], 2), (["--group=keda"], 2)])
def test_only_a_release_runs_the_tests_marked_for_it(tmp_path: Path, options: list[str], passed: int) -> None:
    (tmp_path / "test_sample.py").write_text(
        "import pytest\ndef test_usual(): pass\n@pytest.mark.release\ndef test_further(): pass\n"
    )
    code = f"""
import os, pytest
from noctaya_test_runner.__main__ import chosen
os.environ.pop("NOCTAYA_TEST_RELEASE", None)
chosen({options!r})
pytest.main(["--disable-plugin-autoload", "-p", "noctaya_kit.plugin", {str(tmp_path)!r}])
"""
    run = Child("pytest", [sys.executable, "-c", code], log=tmp_path / "log")
    assert run.wait(200) == 0
    assert f" {passed} passed" in run.last_words(1)


def test_the_slowest_tests_of_all_parts_come_first() -> None:
    outcomes = [
        Outcome(Step("api"), 0, 9.0, durations=[("test_a", 0.5), ("test_b", 8.0)]),
        Outcome(Step("cli"), 0, 9.0, durations=[("test_c", 2.0)]),
    ]
    rows = [row.split() for row in slowest_tests(outcomes, limit=2).splitlines()]
    assert rows == [["8.00", "s", "api", "test_b"], ["2.00", "s", "cli", "test_c"]]


def test_two_background_steps_run_at_once_when_the_foreground_has_ended(tmp_path: Path) -> None:
    first = "import os, time\nwhile not os.path.exists('second'): time.sleep(0.05)"
    steps = [
        Step("foreground", ("-c", "")),
        Step("first", ("-c", first), beside=True),
        Step("second", ("-c", "open('second', 'w')"), beside=True),
    ]
    run = runner(tmp_path, build="", steps=steps)
    try:
        assert run.wait(200) == 0
    finally:
        run.stop()


@pytest.mark.parametrize("shares", [False, True])
def test_no_step_runs_beside_an_exclusive_one_until_it_shares_or_ends(tmp_path: Path, shares: bool) -> None:
    exclusive = "import os, time, noctaya_kit.plugin as kit\nos.rename('first', 'exclusive')"
    if shares:
        exclusive += "\nkit.share_cores()\nwhile not os.path.exists('second'): time.sleep(0.05)"
    steps = [
        Step("first", ("-c", "open('first', 'w')")),
        Step("second", ("-c", "import os; os.rename('exclusive', 'second')")),
        Step("exclusive", ("-c", exclusive), beside=True, exclusive=True),
    ]
    run = runner(tmp_path, build="", steps=steps)
    try:
        assert run.wait(200) == 0, run.output()
    finally:
        run.stop()


@pytest.mark.skipif(
    sys.platform != "linux", reason="needs Linux: only there a keeper notices a killed runner"
)
@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 130), (signal.SIGKILL, -9)]
)
def test_a_stopped_run_leaves_no_process_and_no_folder(tmp_path: Path, number: int, code: int) -> None:
    sleep = "import os, time; os.mkdir(f'{os.getpid()}.pid'); time.sleep(600)"
    steps = [Step("long", ("-c", sleep)), Step("queued", ("-c", sleep), after="KEDA", beside=True)]
    run = runner(tmp_path, build=sleep, steps=steps)
    until(lambda: len(list(tmp_path.glob("*.pid"))) == 2, what="the step and the build run", seen=run.output)
    (folder,) = tmp_path.glob("noctaya-test-*")
    run.signal(number)
    assert run.wait(100) == code
    pids = [int(file.stem) for file in tmp_path.glob("*.pid")]
    assert len(pids) == 2, "the queued step has started"
    until(lambda: not folder.exists() and not any(map(psutil.pid_exists, pids)), what="nothing is left")


def test_the_table_says_what_failed_why_tests_were_left_out_and_how_to_repeat() -> None:
    failed = [("a/test_x.py::test_one[2]", ["E   assert 2 == 3"]), ("a/test_x.py::test_two", [])]
    outcomes = [
        Outcome(Step("check"), 0, 5.0, cpu_seconds=70.0),
        Outcome(
            Step("gateway", ("-m", "not slow")), 1, 61.0, passed=3, failed=failed, skipped=["needs Go"] * 2
        ),
    ]
    assert table(outcomes, 66.0).splitlines() == [
        "  check                  passed     0:05 min    1:10 of CPU",
        "  gateway                FAILED     1:01 min    0:00 of CPU  3 tests",
        "    a/test_x.py::test_one[2]",
        "      E   assert 2 == 3",
        "    a/test_x.py::test_two",
        "    again: ./dev gateway -k 'test_one or test_two'",
        "    left out: 2 × needs Go",
        "  total                             1:06 min    1:10 of CPU",
    ]
    assert closing_line(outcomes) == "3 passed, 2 failed, 2 skipped"


def test_a_step_that_failed_without_a_test_counts_and_is_repeated_whole() -> None:
    outcome = Outcome(Step("gateway", ("-m", "not slow")), code=1, seconds=1.0)
    assert closing_line([outcome]) == "0 passed, 1 failed, 0 skipped"
    assert "again: ./dev gateway -m 'not slow'" in table([outcome], 1.0)
