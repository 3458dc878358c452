"""One running system for all tests here, and a Prometheus with the shipped alerts, sixty times as fast."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_kit import load_objects
from noctaya_monitoring.day import record_day
from noctaya_monitoring.faults import all_faults
from noctaya_monitoring.pace import quickened
from noctaya_monitoring.prometheus import Prometheus
from noctaya_monitoring.queries import EXAMPLE
from noctaya_monitoring.scrape import job, publish_operators
from noctaya_wake import Fleet, ServiceProxy, have_programs

FACTOR = 60.0
FACTORS = {"NoctayaActivationSlowerThanUsual": 240.0, "NoctayaActivationSlow": 30.0}
"""The hour of the first is the time between a usual cold start and a slow one: a quarter of a minute here.
The second has to see a single cold start for long enough."""
THRESHOLDS = {"NoctayaActivationSlow": ("> 180", "> 10")}
TIMEOUT = 900.0
"""Seconds a test may take, with the start of everything; what it waits for has bounds of its own."""


def pytest_addoption(parser: pytest.Parser) -> None:
    """For the pictures in the documentation."""
    parser.addoption("--pictures", type=Path, help="run no tests; record a day on a cluster into this file")


@pytest.hookimpl(tryfirst=True)
def pytest_cmdline_main(config: pytest.Config) -> int | None:
    """The tests' faults would spoil the pictures, so those get a system of their own."""
    if file := config.getoption("--pictures"):
        record_day(file)
        return 0
    return None


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """More time than other tests have."""
    for item in items:
        item.add_marker(pytest.mark.timeout(TIMEOUT))


@pytest.fixture(scope="session")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    """The system."""
    have_programs("prometheus")
    with Fleet(tmp_path_factory.mktemp("fleet")) as running:
        yield running


@pytest.fixture(scope="session")
def rules() -> dict[str, Any]:
    """The alerts as they are shipped."""
    found: dict[str, Any] = yaml.safe_load((EXAMPLE / "rules.yaml").read_text())["spec"]
    return found


@pytest.fixture(scope="session")
def prometheus(
    fleet: Fleet, rules: dict[str, Any], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Prometheus]:
    """Prometheus with the shipped ServiceMonitors and alerts."""
    quick = quickened(rules, factor=FACTOR, factors=FACTORS, thresholds=THRESHOLDS)
    with ServiceProxy(publish_operators(fleet)) as proxy:
        monitors = load_objects(EXAMPLE / "servicemonitors.yaml")
        jobs = [job(each, kubeconfig=fleet.plane.kubeconfig(), proxy=proxy.url) for each in monitors]
        with Prometheus(tmp_path_factory.mktemp("prometheus"), jobs=jobs, rules=quick) as running:
            yield running


@pytest.fixture(scope="session")
def faults(fleet: Fleet, prometheus: Prometheus, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Everything that goes wrong, while Prometheus looks."""
    assert prometheus.rules()
    with all_faults(fleet, tmp_path_factory.mktemp("faults")):
        yield
