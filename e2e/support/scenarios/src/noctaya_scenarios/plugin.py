"""The pytest plugin: one cluster for the run, one namespace per scenario, and reports on failures."""

import os
import time
from collections.abc import Generator, Iterator
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from typing import Final

import noctaya_parts
import pytest
from noctaya_cluster import Cluster, ClusterError, choose_provider
from noctaya_kit import Unavailable
from noctaya_kit.plugin import share_cores
from noctaya_kit.waiting import WAITED
from xdist.remote import Producer

from noctaya_scenarios.lab import Lab, is_up, open_lab
from noctaya_scenarios.release import NAMESPACE
from noctaya_scenarios.scene import Scene
from noctaya_scenarios.scheduling import OneAhead
from noctaya_scenarios.selection import FAULTS, PHASES, is_selected
from noctaya_scenarios.status_check import DELAYS, checked_status
from noctaya_scenarios.turns import Turns

TIMEOUT: Final = 1500
"""Seconds per scenario, including the wait for its turn."""
NO_CLUSTER: Final = "NOCTAYA_SCENARIOS_LACK"
"""The environment variable that tells xdist's workers why there is no cluster."""
LAB = pytest.StashKey[Lab]()
NAMESPACES = pytest.StashKey[list[str]]()
FINISHED: Final[set[str]] = set()
"""The scenarios not marked `alone` that have ended."""


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("scenarios")
    group.addoption("--cluster", default=None, help="provider: host, kind, existing; detected if not given")
    group.addoption("--yes-use-this-cluster", action="store_true", help="confirms --cluster existing")
    group.addoption("--minutes", type=float, default=1.0, help="how long models are asked at random")
    group.addoption("--keep", action="store_true", help="leave the cluster up")
    group.addoption("--as-installed", action="store_true", help="use cluster, images and release as they are")
    group.addoption("--reports", type=Path, default=Path("scenario-reports"), help="folder for failures")
    group.addoption("--only", action="append", default=[], choices=FAULTS, help="scenarios with this fault")
    group.addoption("--phase", action="append", default=[], choices=PHASES, help="scenarios of this phase")
    group.addoption("--workers", type=int, dest="maxprocesses", help="at most so many scenarios at once")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "alone: disturbs the whole cluster; runs last, on our clusters only")
    config.addinivalue_line(
        "markers", "fault: injects a fault, so the status is checked; part of `./dev chaos`"
    )
    config.addinivalue_line("markers", "long: takes a minute or more, so it starts first")
    option = config.option
    if option.keyword or option.markexpr or option.only or option.phase:
        os.environ["NOCTAYA_TEST_RELEASE"] = (
            "1"  # a scenario that is asked for runs, even if marked `release`
        )


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    wanted = partial(is_selected, faults=config.option.only, phases=config.option.phase)
    items[:] = [item for item in items if wanted(item.nodeid, alone="alone" in item.keywords)]
    for item in items:
        if item.get_closest_marker("timeout") is None:
            item.add_marker(pytest.mark.timeout(TIMEOUT))
    items.sort(key=lambda item: item.get_closest_marker("long") is None)
    items.sort(key=lambda item: item.get_closest_marker("alone") is not None)


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart(session: pytest.Session) -> None:
    """Prepare the cluster before xdist starts its workers, and outside any test's time limit."""
    config = session.config
    if hasattr(config, "workerinput") or config.option.collectonly:
        return
    os.environ.pop(NO_CLUSTER, None)
    start = time.monotonic()
    try:
        cluster = _cluster(config)
    except ClusterError as error:
        os.environ[NO_CLUSTER] = str(error)
        return
    if config.option.as_installed:
        return
    if not is_up(cluster) and not config.option.keep:
        config.add_cleanup(cluster.stop)
    noctaya_parts.ensure("helm4", *(["registry"] if cluster.name == "host" else []))
    with open_lab(cluster):
        print(f"prepared the cluster in {time.monotonic() - start:.0f} s")


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Producer) -> OneAhead | None:
    return OneAhead(config, log) if config.option.dist == "loadgroup" else None


def _parallel_scenarios(session: pytest.Session) -> int:
    return sum("alone" not in each.keywords for each in session.items)


def _cluster(config: pytest.Config) -> Cluster:
    return choose_provider(config.option.cluster, confirmed=config.option.yes_use_this_cluster)


@pytest.fixture(scope="session")
def lab(pytestconfig: pytest.Config) -> Iterator[Lab]:
    if reason := os.environ.get(NO_CLUSTER):
        raise Unavailable(reason)
    with open_lab(_cluster(pytestconfig), as_installed=True) as lab:
        yield lab


@pytest.fixture
def turns(lab: Lab, request: pytest.FixtureRequest, begun: Path) -> Iterator[Turns]:
    alone = "alone" in request.keywords
    if alone and lab.cluster.name == "existing":
        pytest.skip("it would disturb a cluster that is not ours")
    request.node.stash[LAB] = lab
    others = _parallel_scenarios(request.session)
    with lab.turns(lambda: len(begun.read_text().splitlines()) >= others) as turns:
        with begun.open("a") as file:
            file.write("" if alone else f"{request.node.nodeid}\n")
        yield turns


@pytest.fixture(scope="session")
def begun(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A file of all workers, with a line for each scenario that has begun and is not marked `alone`."""
    folder = tmp_path_factory.getbasetemp()
    return (folder.parent if hasattr(pytestconfig, "workerinput") else folder) / "begun.txt"


@pytest.fixture
def scene(lab: Lab, turns: Turns, request: pytest.FixtureRequest) -> Iterator[Scene]:
    with lab.scene(request.node.originalname.removeprefix("test_")) as scene:
        request.node.stash[NAMESPACES] = [scene.namespace]
        has_fault = request.node.get_closest_marker("fault") is not None
        with checked_status(scene.api, scene.namespace, DELAYS) if has_fault else nullcontext():
            yield scene


def pytest_runtest_setup() -> None:
    WAITED.clear()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Record the longest waits. After a failure, save objects, events and logs."""
    longest = sorted(WAITED.items(), key=lambda wait: wait[1], reverse=True)[:3]
    item.user_properties[:] = [("waited", "; ".join(f"{seconds:.0f} s {what}" for what, seconds in longest))]
    # xdist's controller collects nothing, so it learns this number from the reports.
    item.user_properties.append(("not alone", _parallel_scenarios(item.session)))
    report = yield
    if report.failed and LAB in item.stash:
        folder = item.config.option.reports.absolute() / item.name
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "failure.txt").write_text(report.longreprtext)
        namespaces = (NAMESPACE, *item.stash.get(NAMESPACES, []))
        try:
            item.stash[LAB].cluster.diagnostics(folder, namespaces=namespaces)
            report.sections.append(("report", f"{folder}: objects, events and logs of every component"))
        except (ClusterError, OSError) as error:
            report.sections.append(("report", f"could not be written: {error}"))
    return report


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """The scenarios marked `alone` mostly wait, so other suites may run once only they are left."""
    if report.when == "teardown" and "alone" not in report.keywords:
        FINISHED.add(report.nodeid)
    if len(FINISHED) == dict(report.user_properties).get("not alone"):
        share_cores()


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    reports = terminalreporter.stats.get("passed", []) + terminalreporter.stats.get("failed", [])
    if reports:
        terminalreporter.section(f"slowest scenarios (load {os.getloadavg()[0]:.1f}, {os.cpu_count()} CPUs)")
    for report in sorted(reports, key=lambda report: report.duration, reverse=True)[:12]:
        waited = dict(report.user_properties).get("waited", "")
        terminalreporter.line(f"{report.duration:4.0f} s  {report.head_line}: {waited}")
