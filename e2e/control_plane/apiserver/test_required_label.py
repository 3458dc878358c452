"""A policy of the real API server that requires a label, and the `spec.commonMetadata` that meets it."""

from collections.abc import Callable

import pytest
from noctaya_apiserver.keda_stand_in import scale
from noctaya_apiserver.operator_process import OperatorProcess
from noctaya_apiserver.world import World
from noctaya_kit import Refused, until

pytestmark = pytest.mark.slow

ADMISSION, DEPLOYMENTS = "admissionregistration.k8s.io/v1", "apps/v1/deployments"


def require_team(world: World) -> None:
    kinds = ["deployments", "jobs", "services", "persistentvolumeclaims", "configmaps"]
    rule = {"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": kinds}
    here = {"matchLabels": {"kubernetes.io/metadata.name": world.namespace}}
    policy = {
        "matchConstraints": {"resourceRules": [rule], "namespaceSelector": here},
        "validations": [{"expression": "object.metadata.?labels.team.hasValue()", "message": "no team"}],
    }
    binding = {"policyName": world.namespace, "validationActions": ["Deny"]}
    named = {"metadata": {"name": world.namespace}}
    for plural, spec in (("policies", policy), ("policybindings", binding)):
        world.api.request("POST", f"/apis/{ADMISSION}/validatingadmission{plural}", named | {"spec": spec})

    def is_in_force() -> bool:
        try:
            world.api.request("POST", f"/api/v1/namespaces/{world.namespace}/configmaps", named, dryRun="All")
        except Refused as error:
            return "no team" in error.message
        return False

    until(is_in_force, what="the policy takes effect")


def test_a_required_label_is_named_then_met_and_changed(
    bench: World, start_operator: Callable[..., OperatorProcess]
) -> None:
    require_team(bench)
    start_operator("--allow-pod-templates=all")
    bench.create(podTemplate={"metadata": {"labels": {"a": "b"}}})
    until(lambda: "no team" in str(bench.status()), what="the refusal")
    assert "Deployment" in str(bench.status())
    assert "Pod template" not in str(bench.status())

    bench.change(commonMetadata={"labels": {"team": "ml", "tier": "a"}})
    bench.await_condition("Ready", "True", "ScaledToZero")
    scale(bench.api, namespace=bench.namespace, deployment="chat", replicas=1)
    until(lambda: "ScaledToZero" not in bench.status()["phase"], what="the operator sees the replica")
    template = bench.await_object(DEPLOYMENTS, "chat")["spec"]["template"]
    bench.change(commonMetadata={"labels": {"tier": None}})
    until(
        lambda: "tier" not in bench.await_object(DEPLOYMENTS, "chat")["metadata"]["labels"],
        what="the removal",
    )
    assert bench.await_object(DEPLOYMENTS, "chat")["spec"]["template"] == template
