"""promtool, and the rules of examples/observability as Prometheus reads them."""

from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_monitoring.queries import EXAMPLE
from noctaya_parts import ensure

ROOT = Path(__file__).resolve().parents[4]


@pytest.fixture(scope="session")
def promtool() -> str:
    """Path of promtool."""
    return str(ensure("promtool")["promtool"])


@pytest.fixture(scope="session")
def rules() -> dict[str, Any]:
    """The groups of the PrometheusRule."""
    document = yaml.safe_load((EXAMPLE / "rules.yaml").read_text())
    assert document["kind"] == "PrometheusRule"
    spec: dict[str, Any] = document["spec"]
    return spec
