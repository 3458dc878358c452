"""What a thief can do with the operator's token, as the API server decides it."""

from __future__ import annotations

import pytest
from noctaya_apiserver.noctaya import OPERATOR
from noctaya_kit import ApiClient

pytestmark = pytest.mark.slow

WRITES = ("create", "update", "patch", "delete")
RBAC, ADMISSION = "rbac.authorization.k8s.io", "admissionregistration.k8s.io"
REFUSED = {
    ("", "secrets"): ("list", "watch", "update", "patch"),
    ("", "pods/exec"): ("create", "get"),
    ("", "pods/attach"): ("create", "get"),
    ("", "pods/ephemeralcontainers"): WRITES,
    ("", "serviceaccounts/token"): ("create",),
    ("", "nodes"): WRITES,
    ("", "nodes/proxy"): ("create", "get"),
    ("", "namespaces"): WRITES,  # their labels set the Pod Security level
    **{
        (RBAC, resource): (*WRITES, "bind", "escalate")
        for resource in ("roles", "rolebindings", "clusterroles", "clusterrolebindings")
    },
    (ADMISSION, "mutatingwebhookconfigurations"): WRITES,
    (ADMISSION, "validatingwebhookconfigurations"): WRITES,
    (ADMISSION, "validatingadmissionpolicies"): WRITES,
    (ADMISSION, "validatingadmissionpolicybindings"): WRITES,
}


def test_the_token_itself_lists_no_secrets_and_changes_no_roles_nodes_or_admission(
    api: ApiClient, namespace: str
) -> None:
    def allowed(group: str, path: str, verb: str) -> bool:
        resource, _, subresource = path.partition("/")
        asked = {"group": group, "resource": resource, "subresource": subresource, "verb": verb}
        spec = {"user": OPERATOR, "resourceAttributes": {"namespace": namespace, **asked}}
        review = api.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": spec})
        return bool(review["status"]["allowed"])

    assert allowed("apps", "deployments", "create")
    assert [(*kind, verb) for kind, verbs in REFUSED.items() for verb in verbs if allowed(*kind, verb)] == []
