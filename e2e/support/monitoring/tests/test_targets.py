"""The ServiceMonitors scrape each gateway Pod at the port that has its metrics."""

import json
import subprocess
from pathlib import Path

import pytest
import yaml
from noctaya_kit import until
from pydantic.alias_generators import to_snake

from .conftest import EXAMPLE

ANNOTATION = "__meta_kubernetes_pod_annotation_serving_noctaya_io_operations_port"


@pytest.mark.parametrize("name", ["noctaya-llmservices", "noctaya-llmgateways"])
def test_a_pod_with_an_operations_port_is_scraped_there(promtool: str, tmp_path: Path, name: str) -> None:
    monitors = yaml.safe_load_all((EXAMPLE / "servicemonitors.yaml").read_text())
    ((endpoint,),) = [each["spec"]["endpoints"] for each in monitors if each["metadata"]["name"] == name]
    job = {
        "job_name": name,
        "static_configs": [
            {"targets": ["127.0.0.1:8080"]},
            {"targets": ["127.0.0.2:8080", "[::1]:8080"], "labels": {ANNOTATION: "8081"}},
        ],
        "relabel_configs": [
            {to_snake(key): value for key, value in rule.items()} for rule in endpoint["relabelings"]
        ],
    }
    config = tmp_path / "prometheus.yaml"
    config.write_text(yaml.safe_dump({"scrape_configs": [job]}))
    command = [promtool, "check", "service-discovery", "--timeout=200ms", str(config), name]
    targets = until(lambda: json.loads(subprocess.check_output(command)), what="discovered targets")
    addresses = {target["labels"]["__address__"] for target in targets}
    assert addresses == {"127.0.0.1:8080", "127.0.0.2:8081", "[::1]:8081"}
