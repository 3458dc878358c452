import os
import pkgutil
from pathlib import Path
from unittest.mock import Mock

import pytest
from noctaya_bench.__main__ import MEASURES, exit_code, main, parse_arguments
from noctaya_bench.finding import Finding, find_section
from noctaya_bench.measures import event_streams, json_requests


def found(value: float) -> Finding:
    finding = Finding(("proxy", "CPU us"), [("nginx", "24.0")])
    finding.at_most("CPU a chunk <= 1.4 x nginx", value, 1.4, f"{value} x")
    return finding


def test_everything_but_the_cluster_is_measured_unless_something_is_named() -> None:
    assert parse_arguments([]).only[-3:] == ["O1", "O2", "D1"]
    assert parse_arguments(["cluster", "--quick"]).only == ["C1", "C2"]
    assert parse_arguments(["cold"]).only == ["C1"]
    assert parse_arguments(["--only", "p1, P10"]).only == ["P1", "P10"]


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["cluster", "--only", "P1"], "either a subject or --only"),
        (["--only", "P1,P99"], "there is no P99; there are P1,"),
        (["--only", "P3", "--write", __file__], "the document has no <!-- P3"),
        (["--python", "/no/python"], "No such file or directory: '/no/python'"),
    ],
)
def test_a_choice_that_can_not_be_is_refused(
    arguments: list[str], reason: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(arguments)
    assert reason in capsys.readouterr().err


def test_the_exit_code_says_whether_every_target_was_reached(monkeypatch: pytest.MonkeyPatch) -> None:
    failed = None
    monkeypatch.setenv("CI", "")
    assert [exit_code([found(1.4)]), exit_code([found(1.5)]), exit_code([failed])] == [0, 1, 0]
    monkeypatch.setenv("CI", "true")
    assert [exit_code([failed]), exit_code([found(1.5), failed])] == [2, 1]


@pytest.mark.parametrize("form", ["", " table"])
def test_only_a_measure_that_ran_is_rewritten(
    tmp_path: Path, form: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    before, after = f"<!-- P1 -->\nkept\n<!-- /P1 -->\n<!-- P2{form} -->\n", "<!-- /P2 -->\nmore"
    document = tmp_path / "performance.md"
    document.write_text(f"{before}old\n{after}")
    monkeypatch.setattr(event_streams, "cost", lambda lab: setattr(lab, "finding", found(1.5)))
    monkeypatch.setattr(json_requests, "cost", Mock(side_effect=OSError("no nginx")))
    assert main(["--only=P1,P2", "--quick", f"--write={document}"]) == 1
    table = "| proxy | CPU us |\n| --- | --- |\n| nginx | 24.0 |\n\n" if form else ""
    text = document.read_text()
    assert text.startswith(f"{before}{table}- CPU a chunk <= 1.4 x nginx: 1.5 x, **missed**\n\n*")
    assert f", quick run, {os.cpu_count()} cores " in text
    assert text.endswith(f"*\n{after}")


def test_every_measure_has_a_function() -> None:
    assert all(callable(pkgutil.resolve_name(f"noctaya_bench.measures.{path}")) for path in MEASURES.values())


def test_the_page_has_a_place_for_every_measure() -> None:
    text = (Path(__file__).parents[3] / "docs/performance.md").read_text()
    assert all(find_section(text, measure)[2] for measure in MEASURES)
