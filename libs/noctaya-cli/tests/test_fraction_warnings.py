"""What `validate` says of a fraction."""

from pathlib import Path

import pytest
import yaml
from noctaya_cli.validation import validate

EXAMPLE = Path(__file__).parents[3] / "examples" / "nvidia" / "dra"
SHARED = "deviceClassName: gpu.nvidia.com\n    sharing: { method: DRA }"


@pytest.mark.parametrize(
    ("resource", "warning"),
    [
        ("nvidia.com/gpu", "a cluster refuses spec.resources.fraction: InferenceRuntime"),
        ("nvidia.com/gpu.shared", "on a time-sliced device nothing keeps the sum"),
    ],
)
def test_warnings(tmp_path: Path, resource: str, warning: str) -> None:
    for name in ("runtime.yaml", "services.yaml"):
        (tmp_path / name).write_text(
            (EXAMPLE / name).read_text().replace(SHARED, f"resourceName: {resource}")
        )
    assert f"warning: {warning}" in "\n".join(validate([tmp_path]).summary)


@pytest.mark.parametrize("has_fractions", [True, False])
def test_a_shared_card_needs_fractions_and_keeps_their_sum(tmp_path: Path, has_fractions: bool) -> None:
    card = "resourceName: nvidia.com/gpu.shared\n    sharing: { method: ExtendedResource }"
    (tmp_path / "runtime.yaml").write_text((EXAMPLE / "runtime.yaml").read_text().replace(SHARED, card))
    services = list(yaml.safe_load_all((EXAMPLE / "services.yaml").read_text()))
    for service in () if has_fractions else services:
        service["spec"].get("resources", {}).pop("fraction", None)
    (tmp_path / "services.yaml").write_text(yaml.safe_dump_all(services))
    report = validate([tmp_path])
    summary = "\n".join(report.summary)
    assert report.problems == ()
    assert "nothing keeps the sum" not in summary
    assert ("spec.resources.fraction: is required" in summary) is not has_fractions
