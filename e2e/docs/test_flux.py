"""The guide's files for Flux, applied in their order under the other projects' own CRDs. Flux doesn't run."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from noctaya_apiserver import ControlPlane
from noctaya_apiserver.installed import installed_operator
from noctaya_apiserver.keda import keda_crds
from noctaya_apiserver.world import World, stand_ins
from noctaya_cli.doctor.setup_steps import KEDA_WITHOUT_METRICS
from noctaya_cli.main import app
from noctaya_engine.catalogue import VERSION
from noctaya_helm.helm import Helm
from noctaya_kit import Object, load_objects, path_of, until
from noctaya_kit.health import Health, kstatus
from noctaya_pages.commands import REPOSITORY, printed_commands
from noctaya_pages.stage import CRDS, Shell
from noctaya_parts import ensure, go_source
from typer.testing import CliRunner

pytestmark = [pytest.mark.timeout(600), pytest.mark.xdist_group("flux")]

FLUX = REPOSITORY / "examples/flux"
COPIED_TO = "./clusters/home/noctaya"
OWNER = "some-body"
FOREIGN_CRDS = (
    ("github.com/fluxcd/source-controller", "1.9.6", "config/crd/bases/*repositories.yaml"),
    ("github.com/fluxcd/kustomize-controller", "1.9.6", "config/crd/bases/*.yaml"),
    ("github.com/fluxcd/helm-controller", "1.6.0", "config/crd/bases/*.yaml"),
    ("sigs.k8s.io/node-feature-discovery", "0.19.0", "deployment/base/nfd-crds/nfd-api-crds.yaml"),
    ("sigs.k8s.io/gateway-api", "1.5.1", "config/crd/standard/*_httproutes.yaml"),
)
RUNTIME_CLASS = {
    "apiVersion": "node.k8s.io/v1",
    "kind": "RuntimeClass",
    "metadata": {"name": "nvidia"},
    "handler": "nvidia",
}


def objects_in(file: str) -> list[Object]:
    return list(yaml.safe_load_all((FLUX / file).read_text().replace("OWNER", OWNER)))


@pytest.fixture
def plane(tmp_path: Path) -> Iterator[ControlPlane]:
    """Start a cluster with Flux's, KEDA's and the other CRDs, and without Noctaya's."""
    files = [file for module, version, glob in FOREIGN_CRDS for file in go_source(module, version).glob(glob)]
    namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "flux-system"}}
    objects = [*load_objects(*files), *keda_crds(), namespace, RUNTIME_CLASS]
    with ControlPlane(tmp_path / "plane", objects=objects) as plane, stand_ins(plane):
        yield plane


def install_as_flux_does(plane: ControlPlane, folder: Path) -> None:
    """Install our chart as its HelmRelease says. Flux adds the artifact's digest to the chart's version."""
    source, release = (each["spec"] for each in objects_in("platform/noctaya.yaml"))
    helm = Helm(program=ensure("helm")["helm"], home=folder).at(plane.kubeconfig())
    version = f"{source['ref']['tag']}+0123456789ab"
    helm.run("package", REPOSITORY / "charts/operator", f"--version={version}", f"--destination={folder}")
    (chart,) = folder.glob("*.tgz")
    place = (f"--namespace={release['targetNamespace']}", "--create-namespace")
    helm.run("install", release["releaseName"], chart, *place, values=release["values"])
    plane.client().wait_for_crds(CRDS)


def test_the_files_apply_in_their_order_and_the_model_turns_healthy(
    plane: ControlPlane, tmp_path: Path
) -> None:
    api = plane.client()
    shell = Shell(tmp_path, kubeconfig=plane.kubeconfig())
    copy = Path(shutil.copytree(FLUX, tmp_path / COPIED_TO))
    platform, models = (tmp_path / each["spec"]["path"] for each in objects_in("order.yaml"))

    def apply(folder: Path) -> None:
        output = shell.run(f"kubectl apply --server-side --validate=strict -k {folder}")
        assert [line for line in output.splitlines() if not line.endswith(" serverside-applied")] == []

    apply(copy)
    apply(platform)
    install_as_flux_does(plane, tmp_path / "helm")
    (deployment,) = api.items("/apis/apps/v1/namespaces/noctaya-system/deployments")
    image = deployment["spec"]["template"]["spec"]["containers"][0]["image"]
    assert image == f"ghcr.io/{OWNER}/noctaya:{VERSION}"

    operator = installed_operator(plane, tmp_path, name="operator").start()
    try:
        apply(models)
        world = World(api, "models")
        applied = api.get(world.path())["spec"]
        commands = printed_commands("docs/guides/existing-cluster.md")
        (add_key,) = (command for command in commands if command.startswith("noctaya keys add"))
        assert "sk-" in shell.run(add_key)
        world.await_phase("ScaledToZero")
        assert api.get(world.path())["spec"] == applied, "Flux would undo a change"
        for obj in objects_in("models/chat.yaml"):
            until(lambda obj=obj: kstatus(api.get(path_of(obj))) is Health.CURRENT, what=obj["kind"])
    finally:
        operator.stop()

    engine = world.await_object("apps/v1/deployments", "chat")["spec"]["template"]["spec"]["containers"][0]
    (rule,) = objects_in("models/gpu-memory.yaml")[0]["spec"]["rules"]
    (declared,) = rule["extendedResources"]
    assert engine["resources"]["limits"].items() >= {"nvidia.com/gpu": "1", declared: "8Gi"}.items()
    (rule,) = objects_in("models/route.yaml")[0]["spec"]["rules"]
    (backend,) = rule["backendRefs"]
    ports = world.await_object("v1/services", backend["name"])["spec"]["ports"]
    assert backend["port"] in [port["port"] for port in ports]


def test_each_step_waits_for_the_one_before_it() -> None:
    platform, models = objects_in("order.yaml")
    assert platform["spec"]["wait"], "else the models would come before their CRDs"
    assert models["spec"]["dependsOn"] == [{"name": platform["metadata"]["name"]}]
    repository, keda = objects_in("platform/keda.yaml")
    artifact, noctaya = objects_in("platform/noctaya.yaml")
    assert noctaya["spec"]["dependsOn"] == [{"name": keda["metadata"]["name"]}]
    references = [keda["spec"]["chart"]["spec"]["sourceRef"], noctaya["spec"]["chartRef"]]
    sources = [{"kind": each["kind"], "name": each["metadata"]["name"]} for each in (repository, artifact)]
    assert references == sources


def test_the_chart_has_this_version() -> None:
    artifact, _ = objects_in("platform/noctaya.yaml")
    assert artifact["spec"]["ref"] == {"tag": VERSION}


def test_keda_gets_the_values_that_doctor_advises() -> None:
    def settings(values: Object, prefix: str = "") -> Iterator[str]:
        for name, value in values.items():
            if isinstance(value, dict):
                yield from settings(value, f"{prefix}{name}.")
            else:
                yield f"{prefix}{name}={str(value).lower()}"

    _, keda = objects_in("platform/keda.yaml")
    assert KEDA_WITHOUT_METRICS.endswith(f"--set {','.join(settings(keda['spec']['values']))}")


def test_the_model_validates_without_a_warning(tmp_path: Path) -> None:
    result = CliRunner().invoke(app, ["validate", str(FLUX / "models")], env={"HOME": str(tmp_path)})
    assert result.exit_code == 0, result.output
    assert "LLMService/chat: the engine serves chat" in result.output
    assert "warning" not in result.output


@pytest.mark.parametrize("file", ["flux/models/route.yaml", "many-models/gateway-api/route.yaml"])
def test_a_route_passes_both_apis_without_a_time_limit(file: str) -> None:
    (route,) = load_objects(REPOSITORY / "examples" / file)
    (rule,) = route["spec"]["rules"]
    assert [match["path"]["value"] for match in rule["matches"]] == ["/v1", "/api"]
    assert rule["timeouts"] == {"request": "0s"}
