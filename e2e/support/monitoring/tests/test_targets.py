"""The ServiceMonitors scrape each Pod that has metrics, at the port that has them."""

import json
import subprocess
from pathlib import Path

import pytest
import yaml
from noctaya_kit import Object, until
from pydantic.alias_generators import to_snake

from .conftest import EXAMPLE

ANNOTATION = "__meta_kubernetes_pod_annotation_serving_noctaya_io_operations_port"
ENGINE = {"__meta_kubernetes_pod_labelpresent_serving_noctaya_io_runtime": "true"}
READY = {"__meta_kubernetes_pod_ready": "true"}
NOT_READY = {"__meta_kubernetes_pod_ready": "false"}
NO_METRICS = {"__meta_kubernetes_service_annotation_serving_noctaya_io_metrics": "false"}
SCRAPE = "__meta_kubernetes_service_annotation_prometheus_io_scrape"


def scraped(promtool: str, folder: Path, name: str, discovered: list[Object]) -> set[str]:
    """Return the addresses that the monitor `name` makes of the discovered targets."""
    monitors = yaml.safe_load_all((EXAMPLE / "servicemonitors.yaml").read_text())
    ((endpoint,),) = [each["spec"]["endpoints"] for each in monitors if each["metadata"]["name"] == name]
    job = {
        "job_name": name,
        "static_configs": discovered,
        "relabel_configs": [
            {to_snake(key): value for key, value in rule.items()} for rule in endpoint["relabelings"]
        ],
    }
    config = folder / "prometheus.yaml"
    config.write_text(yaml.safe_dump({"scrape_configs": [job]}))
    command = [promtool, "check", "service-discovery", "--timeout=200ms", str(config), name]
    targets = until(lambda: json.loads(subprocess.check_output(command)), what="discovered targets")
    return {target["labels"]["__address__"] for target in targets if target["labels"]}


@pytest.mark.parametrize("name", ["noctaya-llmservices", "noctaya-llmgateways"])
def test_a_pod_with_an_operations_port_is_scraped_there(promtool: str, tmp_path: Path, name: str) -> None:
    discovered: list[Object] = [
        {"targets": ["127.0.0.1:8080"]},
        {"targets": ["127.0.0.2:8080", "[::1]:8080"], "labels": {ANNOTATION: "8081"}},
    ]
    assert scraped(promtool, tmp_path, name, discovered) == {"127.0.0.1:8080", "127.0.0.2:8081", "[::1]:8081"}


def test_an_engine_that_loads_or_has_no_metrics_is_no_target(promtool: str, tmp_path: Path) -> None:
    discovered = [
        {"targets": ["serving:8000"], "labels": ENGINE | READY},
        {"targets": ["loading:8000"], "labels": ENGINE | NOT_READY},
        {"targets": ["ollama:8000"], "labels": ENGINE | READY | NO_METRICS},
        {"targets": ["wanted:8000"], "labels": ENGINE | READY | NO_METRICS | {SCRAPE: "true"}},
        {"targets": ["unwanted:8000"], "labels": ENGINE | READY | {SCRAPE: "false"}},
        {"targets": ["gateway:8080"], "labels": NOT_READY | {SCRAPE: "false"}},
    ]
    targets = scraped(promtool, tmp_path, "noctaya-llmservices", discovered)
    assert targets == {"serving:8000", "wanted:8000", "gateway:8080"}
