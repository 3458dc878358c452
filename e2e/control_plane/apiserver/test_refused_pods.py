"""The status of a sleeping service follows the real admission plugins."""

from __future__ import annotations

import pytest
from noctaya_apiserver.world import World, runtime
from noctaya_kit import Object

pytestmark = pytest.mark.slow


def test_each_rule_shows_without_a_request_and_goes_when_it_is_lifted(world: World) -> None:
    api, name = world.api, world.namespace
    namespace = f"/api/v1/namespaces/{name}"
    api.apply(runtime(f"engine-{name}"))
    world.create(runtime={"name": f"engine-{name}"}, resources={"memory": "2Gi"})
    world.await_condition("Ready", "True", "ScaledToZero")

    def enforce(level: str) -> None:
        api.merge(namespace, {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}})

    enforce("restricted")
    world.await_condition("Ready", "False", "PodSecurityDenied")

    enforce("baseline")
    metadata, hard = {"name": "team", "namespace": name}, {"requests.memory": "1Gi"}
    api.apply({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": hard}})
    quota = f"{namespace}/resourcequotas/team/status"
    api.merge(quota, {"status": {"hard": hard, "used": {"requests.memory": "0"}}})
    world.await_condition("Ready", "False", "QuotaExceeded")

    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}
    here = {"matchLabels": {"kubernetes.io/metadata.name": name}}
    specs: dict[str, Object] = {
        "ValidatingAdmissionPolicy": {
            "matchConstraints": {"resourceRules": [rule], "namespaceSelector": here},
            "validations": [{"expression": "'team' in object.metadata.labels"}],
        },
        "ValidatingAdmissionPolicyBinding": {"policyName": name, "validationActions": ["Deny"]},
    }
    version = "admissionregistration.k8s.io/v1"
    for kind, spec in specs.items():
        api.apply({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
    world.await_condition("Ready", "False", "AdmissionDenied")

    full = {"requests.memory": "4Gi"}
    api.merge(quota, {"status": {"hard": full, "used": full}})
    api.delete(f"/apis/{version}/validatingadmissionpolicybindings/{name}")
    world.await_condition("Ready", "True", "ScaledToZero")
