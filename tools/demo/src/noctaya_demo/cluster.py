"""The demo on a Kubernetes with KEDA: images, chart, weights on a claim, and the quickstart as it is."""

import subprocess
import tempfile
from argparse import Namespace
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path

import noctaya_parts
from noctaya_cluster import Cluster, ClusterError, Kubectl, choose_provider
from noctaya_engine import images
from noctaya_kit import Child, until
from noctaya_parts.commands import probe, tail
from noctaya_small_models.weights import MODEL, ensure_weights, folder_of, models_directory

from noctaya_demo.failure import explain, explained
from noctaya_demo.story import SERVICE, say, stay, step, wake_and_sleep

NAMESPACE = "noctaya-demo"
SYSTEM = "noctaya-system"
MODEL_IMAGE = "llamacpp-server"
IMAGES = ("operator", "gateway", "aggregate-scaler", MODEL_IMAGE)
HERE = f"--namespace={NAMESPACE}"
ENGINES = f"--selector=serving.noctaya.io/llmservice={SERVICE}"
FAILURES = (ClusterError, subprocess.CalledProcessError)
FOLDER = folder_of(MODEL)
RECEIVE = f"""
import os, shutil, sys
os.makedirs("/models/{FOLDER}", exist_ok=True)
with open("/models/{FOLDER}/model.gguf", "wb") as file:
    shutil.copyfileobj(sys.stdin.buffer, file)
"""
LOADER = Path(__file__).with_name("loader.yaml").read_text()


def show(manifests: Path, options: Namespace) -> None:
    """Install Noctaya, run the steps, and remove whatever this created."""
    with ExitStack() as undo:
        ensure_weights(models_directory())
        cluster = choose_provider(options.cluster or None, confirmed=options.yes_use_this_cluster)
        start_cluster(cluster, undo)
        built = images.ensure(*IMAGES, report=print)
        cluster.load_image(*(image.tar for image in built.values()))
        with explained(partial(keep_logs, cluster)):
            run_steps(cluster, undo, manifests, options, image=built[MODEL_IMAGE].reference)


def run_steps(cluster: Cluster, undo: ExitStack, manifests: Path, options: Namespace, *, image: str) -> None:
    kubectl = cluster.kubectl
    install(cluster, undo)
    with step("apply"):
        kubectl.run("create", "namespace", NAMESPACE)
        undo.callback(kubectl.run, "delete", "namespace", NAMESPACE)
        objects = (HERE, f"--filename={manifests}", "--ignore-not-found")
        if not kubectl.run("get", *objects, "--output=name"):  # a runtime that was there before stays
            undo.callback(kubectl.run, "delete", *objects)
        fill_claim(kubectl, image=image)
        kubectl.run("apply", HERE, f"--filename={manifests}")
        for state in ("jsonpath={.status.phase}=ScaledToZero", "condition=AutoscalingReady"):
            kubectl.run("wait", HERE, f"--for={state}", f"llmservice/{SERVICE}", "--timeout=180s")
        say(f"{manifests} as it is, on {cluster.name}")
    folder = undo.enter_context(tempfile.TemporaryDirectory(prefix="noctaya-demo-"))
    forward = [*kubectl.prefix, "port-forward", HERE, f"service/{SERVICE}", f"{options.port or ''}:80"]
    service = Child("kubectl port-forward", forward, log=Path(folder, "log"))
    undo.callback(service.stop)

    def url() -> str:
        service.check_running()
        _, found, rest = service.output().partition("Forwarding from ")
        return f"http://{rest.split()[0]}/v1" if found and "\n" in rest else ""

    address = until(url, what="kubectl port-forward listens", seen=service.last_words)

    def running() -> set[str]:
        return {SERVICE} if kubectl.run("get", "pods", HERE, ENGINES, "--output=name") else set()

    wake_and_sleep(address, running, names=[SERVICE])
    if options.keep:
        print(f"\n  export KUBECONFIG={cluster.kubeconfig}")
        print(f"  kubectl --namespace {NAMESPACE} get llmservices,pods")
        stay(address, service, place=place_of(cluster))


def place_of(cluster: Cluster) -> list[str]:
    """Return the options with which `noctaya` finds the demo's service."""
    return [f"--kubeconfig={cluster.kubeconfig}", HERE]


def keep_logs(cluster: Cluster, folder: Path) -> str:
    """Save the cluster's objects, Events and logs, and return what most likely tells the cause."""
    # First, because the engine's Pod goes soon after the last request.
    engine = probe(*cluster.kubectl.prefix, "logs", HERE, ENGINES, "--all-containers", "--tail=-1")
    (folder / "engine.log").write_text(engine)
    pods = probe(*cluster.kubectl.prefix, "get", "pods", HERE)
    causes = [explain(SERVICE, place_of(cluster)).strip(), pods]
    if engine:
        causes.append(f"The engine's log ends with:\n{tail(engine, 10)}")
    with suppress(ClusterError):  # the cluster itself may be what has failed
        cluster.diagnostics(folder, namespaces=(NAMESPACE,))
    return "\n\n".join(filter(None, causes))


def start_cluster(cluster: Cluster, undo: ExitStack) -> None:
    try:
        was_up = bool(cluster.status())
    except ClusterError:
        was_up = False
    cluster.start()
    if not was_up:
        undo.callback(cluster.stop)


def install(cluster: Cluster, undo: ExitStack) -> None:
    """Install the operator's chart, unless it is there."""
    helm = [str(noctaya_parts.ensure("helm")["helm"]), f"--kubeconfig={cluster.kubeconfig}"]
    release = ("noctaya", f"--namespace={SYSTEM}")
    if subprocess.run([*helm, "status", *release], capture_output=True, check=False).returncode == 0:
        return
    list_crds = ("get", "customresourcedefinitions", "--output=name")
    before = cluster.kubectl.run(*list_crds).split()
    had_namespace = bool(cluster.kubectl.run("get", "namespace", SYSTEM, "--ignore-not-found").strip())

    @undo.callback
    def delete_new_crds() -> None:  # helm leaves them
        for name in cluster.kubectl.run(*list_crds).split():
            if "noctaya.io" in name and name not in before:
                cluster.kubectl.run("delete", name)

    @undo.callback
    def uninstall() -> None:
        subprocess.check_output([*helm, "uninstall", *release, "--wait"])
        if not had_namespace:
            cluster.kubectl.run("delete", "namespace", SYSTEM)

    subprocess.check_output([*helm, "install", *release, "charts/operator", "--create-namespace", "--wait"])


def fill_claim(kubectl: Kubectl, *, image: str) -> None:
    """Bring the weights through a Pod that mounts the claim: works with any cluster and storage."""
    kubectl.run("apply", HERE, "--filename=-", stdin=LOADER.replace("IMAGE", image))
    kubectl.run("wait", HERE, "--for=condition=Ready", "pod/loader", "--timeout=180s")
    receive = [*kubectl.prefix, "exec", HERE, "--stdin", "loader", "--", "python3", "-c", RECEIVE]
    with (models_directory() / FOLDER / "model.gguf").open("rb") as file:
        subprocess.run(receive, stdin=file, check=True)
    kubectl.run("delete", HERE, "pod/loader", "--grace-period=1")
