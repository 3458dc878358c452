"""`validate` warns of settings that have no effect behind an LLMGateway."""

from pathlib import Path

import pytest
import yaml
from noctaya_api import names
from noctaya_cli.validation import validate

MTLS = {"externalScaler": {"tls": {"serverSecretName": "server", "authenticationRef": {"name": "client"}}}}
MODEL = {"model": {"source": {"uri": "hf://org/model"}}, "runtime": {"name": "vllm"}}


@pytest.mark.parametrize(
    ("service", "gateway", "warning"),
    [
        ({"scaling": MTLS}, {}, "KEDA's connection is not encrypted"),
        ({"scaling": MTLS}, MTLS, "override scaling.externalScaler"),
        ({"scaling": {"drainTimeout": "10m"}}, {}, "set its drainTimeout"),
        ({"endpoint": {"accessLog": "all"}}, {}, "override endpoint.accessLog"),
    ],
)
def test_the_warning_names_the_setting(
    tmp_path: Path, service: dict[str, object], gateway: dict[str, object], warning: str
) -> None:
    file = tmp_path / "manifests.yaml"
    objects = [
        {"kind": "LLMService", "metadata": {"name": "chat"}, "spec": MODEL | service},
        {"kind": "LLMGateway", "metadata": {"name": "all"}, "spec": gateway},
    ]
    file.write_text(yaml.safe_dump_all({"apiVersion": names.API_VERSION, **each} for each in objects))
    report = validate([file])
    assert not report.problems
    (line,) = (line for line in report.summary if ": warning: " in line and "stallTimeout" not in line)
    assert warning in line
