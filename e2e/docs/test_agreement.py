"""The reference pages agree with the code and with each other."""

from __future__ import annotations

import posixpath
import re

import pytest
import yaml
from noctaya_core.activation_timeline import PHASES, TOTAL
from noctaya_gateway.services.counts import SWAP_BUCKETS, WAIT_BUCKETS
from noctaya_gateway.services.inference import APIS
from noctaya_pages.commands import PAGES, REPOSITORY

EXPLAINED_BY_THEMSELVES = frozenset(
    {"bad_request", "model_required", "method_not_allowed", "request_head_too_large"}
)
"""What a client did wrong and nobody else can put right."""


def text(page: str) -> str:
    return (REPOSITORY / "docs" / page).read_text(encoding="utf-8")


def test_troubleshooting_knows_every_error_that_a_gateway_makes() -> None:
    codes = set(re.findall(r"^\| [45]\d\d \| `(\w+)` \|", text("reference/contracts.md"), re.MULTILINE))
    assert {"queue_full", "activation_timeout", "backend_unavailable"} <= codes
    explained = {code for code in codes if f"`{code}`" in text("reference/troubleshooting.md")}
    assert codes - explained == EXPLAINED_BY_THEMSELVES


def section(name: str, page: str = "reference/contracts.md") -> str:
    """A section of a page, without its heading."""
    found = re.search(rf"^## {re.escape(name)}\n(.*?)(?=^## |\Z)", text(page), re.M | re.S)
    assert found is not None, name
    return found[1]


def test_the_contract_has_the_paths_that_wake_a_model() -> None:
    rows = re.findall(r"^\| ([^|]+) \| (`/[^|]+) \|$", section("What wakes a model"), re.M)
    assert {api: tuple(re.findall(r"`(/[^`]+)`", paths)) for api, paths in rows} == APIS


def offered(surface: str, program: str) -> set[str]:
    """The names in a list of e2e/promises, whose tests compare it with the code."""
    listed = (REPOSITORY / "e2e" / "promises" / "offered" / f"{surface}.txt").read_text(encoding="utf-8")
    return set(re.findall(rf"^{program} (noctaya_\w+)", listed, re.M | re.I))


def documented_options(command: str) -> set[str]:
    """The flags in a command's table, and those of the common options that its section names."""
    own = section(command, "reference/options.md")
    usages = re.findall(r"^\| `(.*?)`", own, re.M)
    common = section("Common options", "reference/options.md")
    for flag in re.findall(r"--[\w-]+", own.partition("[Common options]")[2]):
        usages += re.findall(rf"^\| `((?:-\w, )?{flag})[ `]", common, re.M)
    return set(re.findall(r"-[\w-]+", " ".join(usages)))


def test_the_page_of_options_has_every_option_under_its_command() -> None:
    options = re.findall(
        r"^(noctaya(?: \w[\w-]*)*) (-\S+)$", text("../e2e/promises/offered/commands.txt"), re.M
    )
    assert len(options) > 200
    other_names = {"noctaya pull", "noctaya rm", "noctaya ls"}
    for command, option in options:
        if command not in other_names:
            assert option in documented_options(command), command


def first_column(table: str) -> set[str]:
    """The names in the first column of a table, completed with the prefix in its header."""
    header, *rows = re.findall(r"^\| (`.*?) \|", table, re.M)
    names = {name for row in rows for name in re.findall(r"`(\w+)[`{]", row)}
    return {name if name.startswith("noctaya_") else header.strip("`.") + name for name in names}


@pytest.mark.parametrize(
    ("program", "heading"),
    [
        ("noctaya-gateway", "Gateway"),
        ("noctaya-aggregate-scaler", "Aggregate scaler"),
        ("noctaya-operator", "Operator"),
        ("noctaya-prewarm", "Prewarm agent"),
    ],
)
def test_the_metrics_page_lists_what_a_program_exports(program: str, heading: str) -> None:
    exported = {re.sub(r"_(bucket|count|sum)$", "", name) for name in offered("metrics", program)}
    assert len(exported) > 5
    assert exported - first_column(section(heading, "reference/metrics.md")) == set()


def test_the_readme_or_the_references_index_links_every_page() -> None:
    table = section("All pages", "../README.md")
    index = text("reference/README.md")
    unlisted = [
        page
        for page in PAGES
        if page.startswith("docs/")
        and not text(f"../{page}").startswith("# Moved\n")
        and f"({page})" not in table
        and f"({posixpath.relpath(page, 'docs/reference')})" not in index
    ]
    assert unlisted == []


def test_no_guide_links_to_a_bug_report() -> None:
    guides = "".join(text(f"../{page}") for page in PAGES if page.startswith("docs/guides/"))
    assert re.findall(r"https://\S+/(?:issues|pull|discussions)/\d+", guides) == []


def test_the_runbook_for_slow_starts_names_thresholds_that_its_histogram_can_pass() -> None:
    """Prometheus guesses a quantile between two bounds, and gives none above the last."""
    runbook = text("operate/monitoring.md").split("### NoctayaActivationSlow\n")[1].split("###")[0]
    rules = yaml.safe_load(text("../examples/observability/rules.yaml"))["spec"]["groups"]
    expressions = {rule.get("alert"): rule["expr"] for group in rules for rule in group["rules"]}
    threshold = expressions["NoctayaActivationSlow"].rpartition("> ")[2]
    assert f"longer than {threshold} seconds" in runbook
    named = {float(number) for number in re.findall(r"\d+\b(?! %)", runbook)}
    assert named == {bound for bound in WAIT_BUCKETS[:-1] if bound >= float(threshold)}


@pytest.mark.parametrize(
    ("name", "bounds"),
    [
        ("activation_wait_seconds", WAIT_BUCKETS),
        ("line_wait_seconds", WAIT_BUCKETS),
        ("swap_phase_seconds{phase}", SWAP_BUCKETS),
    ],
)
def test_the_metrics_page_has_the_range_of_a_histogram(name: str, bounds: tuple[float, ...]) -> None:
    assert f"`{name}` | histogram ({bounds[0]:g} to {bounds[-1]:g} s)" in text("reference/metrics.md")


def test_the_metrics_page_has_every_phase_of_an_activation() -> None:
    starts = ("| `noctaya_activation_phase", "| `noctaya_wake_phase")
    rows = [line for line in text("reference/metrics.md").splitlines() if line.startswith(starts)]
    listed = {phase for row in rows for phase in row.split("histogram: ")[1].rstrip(" |").split(", ")}
    assert listed == {*PHASES, TOTAL}


def test_reliability_s_rows_name_tests_of_scenarios() -> None:
    tests = set(re.findall(r"/e2e/full_cluster/(test_\w+)\.py\)", text("reference/failures.md")))
    assert len(tests) >= 10
    told = (REPOSITORY / "e2e" / "full_cluster" / "README.md").read_text(encoding="utf-8")
    assert [name for name in tests if name not in told] == []


def test_every_decision_is_in_the_index() -> None:
    folder = REPOSITORY / "docs" / "decisions"
    index = (folder / "README.md").read_text(encoding="utf-8")
    records = list(folder.glob("0*.md"))
    assert [file.name for file in sorted(records) if f"({file.name})" not in index] == []
    assert len({file.name[:4] for file in records}) == len(records), "two decisions have one number"


def test_every_rule_has_a_test_and_every_test_of_a_rule_its_rule() -> None:
    pages = text("reference/contracts.md") + text("internals/protocols.md")
    rules = re.findall(r"\*\*([GSOMTY]\d+)\. ", pages)
    assert sorted(rules) == sorted(set(rules))
    roots = ("e2e", "libs", "services", "tools")
    files = (file for root in roots for file in (REPOSITORY / root).rglob("test_*.py"))
    names = re.findall(r"def test_((?:[gsomty]\d+_)+)", "\n".join(file.read_text("utf-8") for file in files))
    assert set(rules) == {rule.upper() for name in names for rule in name.rstrip("_").split("_")}


def test_each_promise_of_the_threat_model_names_tests_that_exist() -> None:
    promises = section("What an attacker cannot do", "../SECURITY.md")
    rows = [line.split(" | ") for line in promises.splitlines() if re.match(r"\| \d", line)]
    assert len(rows) == promises.count("\n| ") - 1 > 20
    for _, promise, links in rows:
        tests = re.findall(r"\[(test_\w+)\]\(([^)]+)\)", links)
        assert 0 < len(tests) == links.count("["), promise
        for name, file in tests:
            assert re.search(rf"^(async )?def {name}\(", (REPOSITORY / file).read_text("utf-8"), re.M), name
    elsewhere = text("../SECURITY.md").replace(f"## What an attacker cannot do\n{promises}", "")
    assert not re.findall(r".*\b(?:cannot|can't|can not)\b.*", elsewhere, re.I)
