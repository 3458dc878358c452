"""What `noctaya validate` and `noctaya run` make of Pod templates."""

import sys
from pathlib import Path

import pytest
from noctaya_cli.local.plan.planning import Provisions
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.manifests.rendering import PlanError
from noctaya_cli.validation import validate
from noctaya_core.manifests.loading import load_manifests

from .planned import plan_services

MANIFESTS = f"""\
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata: {{name: engine}}
spec:
  vendor: cpu
  container: {{image: engine, command: ['{sys.executable}'], env: [{{name: A, value: a}}], port: {{}}}}
  lifecycle: {{preStopDrain: true}}
---
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata: {{name: chat}}
spec:
  model: {{source: {{uri: hf://org/model}}}}
  runtime: {{name: engine}}
  podTemplate:
    spec:
      """
MIXED = """priorityClassName: high
      terminationGracePeriodSeconds: 500
      containers:
        - {name: logs, image: logs}
        - name: serving
          envFrom: [{secretRef: {name: all}}]
          env:
            - {name: B, value: $(A)b}
            - {name: TOKEN, valueFrom: {secretKeyRef: {name: hub, key: token}}}
            - {name: MAYBE, valueFrom: {secretKeyRef: {name: hub, key: other, optional: true}}}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
"""


def written(folder: Path, spec: str) -> list[Path]:
    (folder / "chat.yaml").write_text(MANIFESTS + spec)
    return [folder / "chat.yaml"]


def planned(folder: Path, spec: str) -> ServicePlan:
    found = load_manifests(written(folder, spec))
    return plan_services(list(found.services), list(found.runtimes), Provisions(secrets={"hub": folder}))[0]


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ("restartPolicy: Never", "restartPolicy: is set by the operator"),
        ("priorityClasName: high", "priorityClasName: unknown field; did you mean priorityClassName?"),
        ("volumes: [{name: a, emptydir: {}}]", "volumes[0].emptydir: unknown field; did you mean emptyDir?"),
        ("terminationGracePeriodSeconds: 5", "terminationGracePeriodSeconds: 5 is less than"),
    ],
)
def test_validate_names_the_field(tmp_path: Path, spec: str, expected: str) -> None:
    (problem,) = validate(written(tmp_path, spec)).problems
    assert f"spec.podTemplate.spec.{expected}" in problem
    assert "chat.yaml:" in problem


def test_validate_leaves_a_field_of_a_newer_kubernetes_to_the_cluster(tmp_path: Path) -> None:
    report = validate(written(tmp_path, "quantumClass: small"))
    assert not report.problems
    assert "quantumClass: unknown to this version" in report.summary[-1]


def test_run_says_what_it_applies_and_what_it_ignores(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("x$$y$(A)")
    plan = planned(tmp_path, MIXED)
    environment = plan.container.process_environment(port=1, base={})
    assert [environment.get(name) for name in ("B", "TOKEN", "MAYBE", "POD")] == [
        "ab",
        "x$$y$(A)",
        None,
        None,
    ]
    assert plan.container.grace == 500
    assert [note for note in map(str, plan.notes) if "podTemplate" in note] == [
        "podTemplate applies here: terminationGracePeriodSeconds, variable B, variable TOKEN",
        "podTemplate is ignored here for: priorityClassName, serving.envFrom, container logs, "
        "variable MAYBE, variable POD",
    ]


def test_run_says_how_to_pass_a_missing_secret(tmp_path: Path) -> None:
    with pytest.raises(PlanError, match="variable TOKEN: needs the Secret hub: pass --secret hub=DIR"):
        planned(tmp_path, MIXED)
