"""The dashboards, as Grafana imports them: understood by Prometheus, laid out without overlap."""

import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml
from noctaya_api.v1alpha1.llmservice_status import ActivationDurations
from noctaya_monitoring.queries import EXAMPLE, dashboard, filled

FILES = sorted((EXAMPLE / "dashboards").glob("*.json"))
COLUMNS = 24


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_prometheus_understands_every_query(file: Path, promtool: str, tmp_path: Path) -> None:
    targets = [target for panel in json.loads(file.read_text())["panels"] for target in panel["targets"]]
    rules = [
        {"record": f"q{number}", "expr": filled(target["expr"])} for number, target in enumerate(targets)
    ]
    assert rules
    queries = tmp_path / "queries.yaml"
    queries.write_text(yaml.safe_dump({"groups": [{"name": "queries", "rules": rules}]}))
    done = subprocess.run([promtool, "check", "rules", queries], check=False, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.stem)
def test_panels_do_not_overlap_or_leave_the_page(file: Path) -> None:
    taken: set[tuple[int, int]] = set()
    for panel in json.loads(file.read_text())["panels"]:
        place = panel["gridPos"]
        cells = {(place["x"] + x, place["y"] + y) for x in range(place["w"]) for y in range(place["h"])}
        assert not cells & taken, panel["title"]
        assert place["x"] + place["w"] <= COLUMNS
        taken |= cells


def test_only_the_activation_buckets_that_queries_read_are_stored() -> None:
    buckets = "noctaya_activation_phase_seconds_bucket"
    *_, operator = yaml.safe_load_all((EXAMPLE / "servicemonitors.yaml").read_text())
    (drop,) = operator["spec"]["endpoints"][0]["metricRelabelings"]
    phases = ActivationDurations.model_fields
    assert [phase for phase in phases if not re.fullmatch(drop["regex"], f"{buckets};{phase}")] == ["total"]
    queries = "".join(file.read_text() for file in (*FILES, EXAMPLE / "rules.yaml")).replace("\\", "")
    selectors = re.findall(buckets + r"(\{.*?\})?", queries)
    assert selectors
    assert all('phase="total"' in selector for selector in selectors)


def test_the_standby_dashboard_counts_a_model_with_two_gateways_once(promtool: str, tmp_path: Path) -> None:
    reported = {
        'standby_state{state="awake",': "1x90",
        'standby_state{state="standby",': "0x90",
        'standby_device_memory_bytes{device="GPU-1",': "500x90",
        'swap_phase_seconds_sum{phase="wake",': "_x69 4x9 6x10",
        'swap_phase_seconds_count{phase="wake",': "_x69 1x9 2x10",
        'standby_failures_total{kind="wake",': "0+1x90",
    }
    shown = {
        "Residents by state": ('{state="awake"}', 1),
        "Models that are awake": ('{llmservice="chat"}', 1),
        "Device memory in use, as each model last read it": ('{llmservice="chat",device="GPU-1"}', 500),
        "Swaps by phase, mean of an hour": ('{llmservice="chat",phase="wake"}', 3),
        "Wakes and full starts an hour": ('{llmservice="chat",phase="wake"}', 2),
        "Failed wakes and sleeps an hour": ('{llmservice="chat",kind="wake"}', 60),
    }
    series = [
        {
            "series": f'noctaya_gateway_{start}namespace="models",llmservice="chat",pod="{pod}"}}',
            "values": values,
        }
        for start, values in reported.items()
        for pod in "ab"
    ]
    checks = []
    for panel in dashboard("standby")["panels"]:
        (target,), (labels, value) = panel["targets"], shown[panel["title"]]
        samples = [{"labels": labels, "value": value}]
        checks.append(
            {"expr": f"round({filled(target['expr'])})", "eval_time": "85m", "exp_samples": samples}
        )
    test = {"interval": "1m", "input_series": series, "promql_expr_test": checks}
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"tests": [test]}))
    done = subprocess.run(
        [promtool, "test", "rules", tmp_path / "test.yaml"], check=False, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_metrics_that_other_controllers_also_export_are_read_only_for_ours() -> None:
    queries = "".join(file.read_text() for file in (*FILES, EXAMPLE / "rules.yaml")).replace("\\", "")
    selectors = re.findall(r"(?:controller_runtime|workqueue|rest_client)_\w+(?:\{(.*?)\})?", queries)
    assert set(selectors) == {
        'name="llmservice"',
        'controller="llmservice"',
        'controller=~"llmservice|llmgateway|inferenceruntime"',
    }
