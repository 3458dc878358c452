"""Faults to inject. Those that are context managers last until the end of the block."""

import signal
import time
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from typing import Final

from noctaya_kit import ApiClient, path_of, until
from noctaya_kit.repetition import repeating

from noctaya_scenarios.lab import Lab
from noctaya_scenarios.processes import processes_of
from noctaya_scenarios.reach import Reach
from noctaya_scenarios.scene import BARE_POD_LABEL, Scene, holds

KEDA_PODS: Final = "/api/v1/namespaces/keda/pods"


def kill_containers(reach: Reach, *pods: str) -> None:
    for process in [process for pod in pods for process in processes_of(reach, pod)]:
        process.send(signal.SIGKILL)


@contextmanager
def stopped(reach: Reach, *pods: str) -> Iterator[None]:
    """The Pods keep their connections open but don't answer."""
    with ExitStack() as undo:
        for process in [process for pod in pods for process in processes_of(reach, pod)]:
            undo.callback(process.send, signal.SIGCONT)
            process.send(signal.SIGSTOP)
        yield


def silent_dns(lab: Lab) -> AbstractContextManager[None]:
    if pods := lab.api.items("/api/v1/namespaces/kube-system/pods", labelSelector="k8s-app=kube-dns"):
        return stopped(lab.reach, *(pod["metadata"]["name"] for pod in pods))
    return lab.cluster.pause_component("coredns")


def slow_dns(lab: Lab) -> AbstractContextManager[object]:
    def delay_answers() -> None:
        with silent_dns(lab):
            time.sleep(0.8)

    return repeating(delay_answers, pause=0.2)


@contextmanager
def parted(reach: Reach, pod: str, addresses: Sequence[str]) -> Iterator[None]:
    """Drop all packets between a Pod and these addresses, on open connections too."""
    iptables = partial(processes_of(reach, pod)[0].run_in_network, "iptables", "-w")
    with ExitStack() as undo:
        for address in addresses:
            for rule in (["INPUT", "-s", address], ["OUTPUT", "-d", address]):
                iptables("-I", *rule, "-j", "DROP")
                undo.callback(iptables, "-D", *rule, "-j", "DROP")
        yield


@contextmanager
def no_new_pods(scene: Scene) -> Iterator[None]:
    quota = path_of(scene.apply("v1", "ResourceQuota", "no-new-pods", spec={"hard": {"pods": "0"}}))
    try:
        # Kubernetes enforces a quota once its status shows the usage.
        scene.until(lambda: scene.api.get(quota).get("status", {}).get("used"), within=90, what="the quota")
        yield
    finally:
        scene.api.delete(quota)


@contextmanager
def cordoned(lab: Lab, node: str) -> Iterator[None]:
    try:
        lab.kubectl("cordon", node)
        yield
    finally:
        lab.kubectl("uncordon", node)


@contextmanager
def drained(lab: Lab, node: str) -> Iterator[None]:
    """Bare Pods stay: they belong to scenarios that wait for their turn, and would not come back."""
    kept = "--ignore-daemonsets", f"--pod-selector=!{BARE_POD_LABEL}"
    try:
        lab.kubectl("drain", node, *kept, "--delete-emptydir-data", "--timeout=180s")
        yield
    finally:
        lab.kubectl("uncordon", node)


def kill_keda(api: ApiClient) -> None:
    deleted = api.request("DELETE", KEDA_PODS, {"gracePeriodSeconds": 0})
    assert deleted["items"], "KEDA has no Pods"


def await_keda(api: ApiClient) -> None:
    path = "/apis/apps/v1/namespaces/keda/deployments"
    until(lambda: all(holds(part["status"], "Available") for part in api.items(path)), what="KEDA available")
