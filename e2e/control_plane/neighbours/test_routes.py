"""The examples for proxies and routers, applied under those projects' own CRDs where a Go module has them."""

import json
import subprocess
from collections.abc import Iterator

import pytest
from noctaya_apiserver.control_plane import ControlPlane
from noctaya_apiserver.installed import unchecked_kind
from noctaya_apiserver.noctaya import REPOSITORY, noctaya_crds
from noctaya_kit import load_objects
from noctaya_pages.stage import FOREIGN_KINDS
from noctaya_parts import ensure, go_source

pytestmark = pytest.mark.timeout(600)

CRDS = (
    ("sigs.k8s.io/gateway-api", "1.5.1", "standard/gateway.networking.k8s.io_httproutes.yaml"),
    (
        "sigs.k8s.io/gateway-api-inference-extension",
        "1.6.2",
        "bases/inference.networking.k8s.io_inferencepools.yaml",
    ),
    ("sigs.k8s.io/aws-load-balancer-controller/v3", "3.5.0", "gateway/gateway-crds.yaml"),
)
UNCHECKED_GROUPS = ("networking.gke.io", "networking.serving.volcano.sh")
NO_LIMIT = {"request": "0s"}


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    real = load_objects(*(go_source(module, version) / "config/crd" / file for module, version, file in CRDS))
    unchecked = [unchecked_kind(*kind) for kind in FOREIGN_KINDS if kind[0] in UNCHECKED_GROUPS]
    with ControlPlane(
        tmp_path_factory.mktemp("plane"), objects=[*noctaya_crds(), *real, *unchecked]
    ) as plane:
        yield plane


@pytest.mark.parametrize(
    ("example", "routes"),
    [
        ("ingress", []),
        ("kthena", []),
        ("gateway-api", [("Service", NO_LIMIT)]),
        ("inference-pool", [("InferencePool", NO_LIMIT)]),
        ("gke", [("Service", None)]),
        ("aws", [("Service", None)]),
    ],
)
def test_an_example_applies_with_timeouts_only_where_they_are_supported(
    plane: ControlPlane, example: str, routes: list[tuple[str, object]]
) -> None:
    folder = REPOSITORY / "examples/many-models" / example
    kubeconfig = plane.kubeconfig()
    kubectl = [
        str(ensure("kubectl")["kubectl"]),
        f"--kubeconfig={kubeconfig}",
        f"--cache-dir={kubeconfig.parent}",
    ]
    apply = ["apply", "--dry-run=server", "--validate=strict", "--output=json", f"--kustomize={folder}"]
    applied = json.loads(subprocess.check_output([*kubectl, *apply]))["items"]
    rules = [rule for each in applied if each["kind"] == "HTTPRoute" for rule in each["spec"]["rules"]]
    assert [(rule["backendRefs"][0]["kind"], rule.get("timeouts")) for rule in rules] == routes
