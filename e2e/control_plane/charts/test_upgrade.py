"""Releases over their life on a real API server: install, upgrade with changed CRDs, roll back, uninstall."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from noctaya_api import __version__
from noctaya_apiserver.world import World, runtime
from noctaya_charts.generated import CHARTS
from noctaya_helm.helm import Helm, HelmFault
from noctaya_helm.released import released_charts, upgrade_cases
from noctaya_kit import ApiClient, Object, until

CHART = CHARTS / "operator"
ALPHA, *_, NEWEST = released_charts("operator")
AFTER_ALPHA = upgrade_cases("operator")[1:]
"""The alpha's upgrade needs a flag, and has its own test."""
NEW_FIELDS = (
    ("LLMService", ("spec", "cache", "retain")),
    ("LLMService", ("spec", "endpoint", "coldStart", "heartbeats")),
    ("InferenceRuntime", ("spec", "container", "command")),
)
"""Fields that the alpha's CRDs did not have, so that its API server dropped them."""
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
OURS = ("llmservices.serving.noctaya.io", "inferenceruntimes.serving.noctaya.io")
SYSTEM = "noctaya-system"
MANAGER = f"/apis/apps/v1/namespaces/{SYSTEM}/deployments/noctaya-controller-manager"


class Release:
    """The release `noctaya` of one test."""

    def __init__(self, cluster: Helm) -> None:
        self._cluster = cluster

    def install(self, chart: Path = CHART, *flags: str, values: dict[str, Any] | None = None) -> str:
        flags = ("--namespace", SYSTEM, "--create-namespace", *flags)
        return self._cluster.run("install", "noctaya", chart, *flags, values=values or {})

    def upgrade(self, chart: Path = CHART, *flags: str, values: dict[str, Any] | None = None) -> str:
        return self._cluster.run("upgrade", "noctaya", chart, "-n", SYSTEM, *flags, values=values or {})

    def rollback(self, revision: int) -> str:
        return self._cluster.run("rollback", "noctaya", str(revision), "--namespace", SYSTEM)

    def uninstall(self) -> str:
        return self._cluster.run("uninstall", "noctaya", "--namespace", SYSTEM, "--ignore-not-found")


@pytest.fixture
def release(cluster: Helm, own_crds: tuple[str, ...]) -> Iterator[Release]:
    """For a cluster without anything of ours, which is left so."""
    release = Release(cluster)
    yield release
    release.uninstall()


@pytest.fixture
def world(api: ApiClient, request: pytest.FixtureRequest) -> World:
    """A namespace for services."""
    name = f"services-{abs(hash(request.node.name)) % 10**8}"
    api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return World(api, name)


def crd(api: ApiClient, name: str = OURS[0]) -> Object:
    found: Object = api.get(f"{CRDS}/{name}")
    return found


def knows(api: ApiClient, kind: str, path: tuple[str, ...]) -> bool:
    """Whether the CRD in the cluster has a field."""
    name = next(each for each in OURS if each.startswith(kind.lower()))
    schema = crd(api, name)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    for part in path:
        if part not in schema["properties"]:
            return False
        schema = schema["properties"][part]
    return True


def served(world: World) -> Object:
    """A service with a field that former CRDs drop."""
    world.api.wait_for_crds(OURS)
    world.api.apply(runtime())
    return world.create(cache={"retain": True}, resources={"accelerators": 0})


def next_chart(folder: Path) -> Path:
    """This chart with CRDs that have one more field."""
    chart = folder / "noctaya"
    shutil.copytree(CHART, chart)
    file = chart / "files" / "crds" / "serving.noctaya.io_llmservices.yaml"
    changed = yaml.load(file.read_text(), yaml.CSafeLoader)
    schema = changed["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    schema["properties"]["spec"]["properties"]["tomorrow"] = {"type": "string"}
    file.write_text(yaml.dump(changed, Dumper=yaml.CSafeDumper))
    return chart


@pytest.mark.parametrize("former", AFTER_ALPHA)
def test_the_former_release_is_upgraded_and_rolled_back_under_a_service_that_stays(
    release: Release, api: ApiClient, world: World, tmp_path: Path, former: Path
) -> None:
    release.install(former, values={"gateway": {"replicas": 2}})
    service, manager = served(world), api.get(MANAGER)

    release.upgrade(CHART, "--reset-then-reuse-values")
    (container,) = api.get(MANAGER)["spec"]["template"]["spec"]["containers"]
    assert "--gateway-replicas=2" in container["args"]

    release.upgrade(next_chart(tmp_path))
    assert knows(api, "LLMService", ("spec", "tomorrow"))
    until(lambda: world.change(tomorrow="x")["spec"].get("tomorrow"), what="the new field is kept")

    release.rollback(1)
    assert api.get(MANAGER)["spec"]["template"] == manager["spec"]["template"]
    assert api.get(MANAGER)["metadata"]["uid"] == manager["metadata"]["uid"]
    assert api.get(world.path())["metadata"]["uid"] == service["metadata"]["uid"]


@pytest.mark.parametrize("former", AFTER_ALPHA)
@pytest.mark.parametrize(
    "flag", ["--reuse-values", pytest.param("--reset-then-reuse-values", marks=pytest.mark.release)]
)
@pytest.mark.parametrize(
    "registry", [pytest.param("", marks=pytest.mark.release), "r.example.com/team"], ids=["loaded", "pushed"]
)
def test_an_upgraded_installation_runs_its_own_images(
    release: Release, api: ApiClient, flag: str, registry: str, former: Path
) -> None:
    values = {"image": {"registry": registry}} if registry else {}
    release.install(former, values=values)
    release.upgrade(CHART, flag)
    (manager,) = api.get(MANAGER)["spec"]["template"]["spec"]["containers"]
    flags = dict(argument.partition("=")[::2] for argument in manager["args"])
    images = [
        manager["image"],
        *(flags[f"--{name}-image"] for name in ("gateway", "aggregate-scaler", "prewarm")),
    ]
    assert {image.rpartition("/")[0] for image in images} == {registry or "noctaya.invalid/noctaya"}
    assert {image.rpartition(":")[2] for image in images} == {__version__}


def test_the_alpha_s_release_is_upgraded_in_place_once_its_crds_may_be_taken_over(
    release: Release, api: ApiClient, world: World
) -> None:
    release.install(ALPHA, values={"gateway": {"replicas": 2}})
    before, deployment = served(world), api.get(MANAGER)
    with pytest.raises(
        HelmFault, match=r"CustomResourceDefinition .* cannot be imported into the current release"
    ):
        release.upgrade()
    assert api.get(MANAGER)["metadata"]["generation"] == deployment["metadata"]["generation"]

    release.upgrade(CHART, "--take-ownership", "--reset-then-reuse-values")
    assert all(knows(api, kind, path) for kind, path in NEW_FIELDS)
    assert api.get(world.path())["metadata"]["uid"] == before["metadata"]["uid"]
    after = api.get(MANAGER)
    assert after["metadata"]["uid"] == deployment["metadata"]["uid"]
    (manager,) = after["spec"]["template"]["spec"]["containers"]
    assert manager["image"].endswith(f"/noctaya:{__version__}")
    assert "--gateway-replicas=2" in manager["args"]
    # From now on as any other release.
    release.upgrade()
    release.rollback(1)
    assert api.get(world.path())["metadata"]["uid"] == before["metadata"]["uid"]


def test_uninstalling_leaves_crds_and_services_and_installing_again_takes_them_up(
    release: Release, api: ApiClient, world: World
) -> None:
    release.install()
    before = served(world)
    said = release.uninstall()
    assert all(f"[CustomResourceDefinition] {name}" in said or name in said for name in OURS)
    until(lambda: api.find(MANAGER) is None, what="the operator is gone")
    assert api.get(world.path())["metadata"]["uid"] == before["metadata"]["uid"]
    roles = api.items("/apis/rbac.authorization.k8s.io/v1/clusterroles")
    bindings = api.items("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings")
    names = {each["metadata"]["name"] for each in (*roles, *bindings)}
    assert not {name for name in names if name.startswith("noctaya-")}

    release.install()
    assert api.get(world.path())["metadata"]["uid"] == before["metadata"]["uid"]


def test_crds_left_to_somebody_else_stay_as_they_are(
    release: Release, api: ApiClient, world: World, tmp_path: Path
) -> None:
    release.install(NEWEST)
    before = served(world)
    generation = crd(api)["metadata"]["generation"]
    release.upgrade(next_chart(tmp_path), values={"crds": {"install": False}})
    assert crd(api)["metadata"]["generation"] == generation
    assert api.get(world.path())["metadata"]["uid"] == before["metadata"]["uid"]


def test_who_has_edit_in_a_namespace_may_write_services_there_but_no_runtimes(
    release: Release, api: ApiClient, world: World
) -> None:
    release.install()
    served(world)
    review = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "edit"}
    # The controller that fills aggregated roles does not run here; what it would select is looked at instead.
    found = api.items(
        "/apis/rbac.authorization.k8s.io/v1/clusterroles",
        labelSelector="rbac.authorization.k8s.io/aggregate-to-edit=true,app.kubernetes.io/part-of=noctaya",
    )
    rules = [rule for each in found for rule in each["rules"]]
    api.create(
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "ClusterRole",
            "metadata": {"name": "as-edit-would-be"},
            "rules": rules,
        }
    )
    api.create(
        {
            "apiVersion": "rbac.authorization.k8s.io/v1",
            "kind": "RoleBinding",
            "metadata": {"name": "developer", "namespace": world.namespace},
            "roleRef": {**role, "name": "as-edit-would-be"},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "developer"}],
        }
    )

    def allowed(verb: str, resource: str, namespace: str) -> bool:
        asked = {"verb": verb, "group": "serving.noctaya.io", "resource": resource, "namespace": namespace}
        body = {"spec": {"user": "developer", "resourceAttributes": asked}}
        return bool(api.request("POST", review, body)["status"]["allowed"])

    until(lambda: allowed("create", "llmservices", world.namespace), what="the binding is known")
    assert allowed("delete", "llmservices", world.namespace)
    assert not allowed("create", "llmservices", "default")
    assert not allowed("create", "inferenceruntimes", world.namespace)


def test_the_right_to_read_secrets_outlasts_several_gateways_by_one_upgrade(
    release: Release, api: ApiClient
) -> None:
    release.install(values={"gateway": {"replicas": 2}})
    for verbs in ([["create"], ["get", "delete"]], [["create"]]):
        release.upgrade(values={"gateway": {"replicas": 1}})
        role = api.get("/apis/rbac.authorization.k8s.io/v1/clusterroles/noctaya-manager-role")
        assert [rule["verbs"] for rule in role["rules"] if "secrets" in rule["resources"]] == verbs
