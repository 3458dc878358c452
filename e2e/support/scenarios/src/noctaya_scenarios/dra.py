"""A fake GPU of 24 GiB that Pods get through dynamic resource allocation (DRA)."""

import secrets
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx
from noctaya_cluster import Cluster
from noctaya_engine.catalogue import IMAGES
from noctaya_kit import Object, Refused, path_of
from noctaya_kit.repetition import repeating

from noctaya_scenarios.manifests import STUB_IMAGE, render
from noctaya_scenarios.scene import READY_SECONDS, WAKE_SECONDS, ZERO_SECONDS, Scene

API: Final = "/apis/resource.k8s.io/v1"
DRIVER_POD: Final = "dra-driver"
LONGEST_SOCKET_PATH: Final = 107


@dataclass(frozen=True)
class DraDevice:
    scene: Scene
    driver: str
    """Also the name of the DeviceClass and of the ResourceSlice."""
    node: str
    shared: bool

    def runtime(self, **spec: Any) -> str:
        """Apply a runtime whose engines claim the device. Returns its name."""
        sharing = {"method": "DRA"} if self.shared else None
        accelerator = {"resourceName": None, "deviceClassName": self.driver, "sharing": sharing}
        return self.scene.runtime(vllm=True, spec={"accelerator": accelerator, **spec})

    def submit_job(self, name: str, memory: str, *, ram: str = "1Mi") -> None:
        """Create a Job that claims so much of the device's memory, and wait for the scheduler's verdict."""
        values = {"namespace": self.scene.namespace, "driver": self.driver, "image": STUB_IMAGE}
        self.scene.api.apply_all(render("dra_job", name=name, memory=memory, ram=ram, **values))
        self.scene.until(
            lambda: any(pod["status"].get("conditions") for pod in self.scene.pods("job", name)),
            within=READY_SECONDS,
            what=f"the scheduler has tried Job {name}",
        )

    def job_runs(self, name: str) -> bool:
        return bool(self.scene.ready_pods("job", name))

    def await_job(self, name: str) -> None:
        self.scene.until(lambda: self.job_runs(name), within=WAKE_SECONDS, what=f"Job {name} runs")

    def delete_job(self, name: str) -> None:
        path = f"/apis/batch/v1/namespaces/{self.scene.namespace}/jobs/{name}"
        self.scene.api.delete(path, propagation="Background")

    def allocated(self) -> list[str]:
        """The memory that the scheduler has given to each claim of a shared device, sorted as text."""
        claims = self.scene.api.items(f"{API}/namespaces/{self.scene.namespace}/resourceclaims")
        allocations = filter(None, (claim["status"].get("allocation") for claim in claims))
        return sorted(each["devices"]["results"][0]["consumedCapacity"]["memory"] for each in allocations)


@contextmanager
def dra_device(cluster: Cluster, scene: Scene, *, shared: bool = True) -> Iterator[DraDevice]:
    """Run a driver that no other scenario uses. Claims divide a `shared` device by memory.

    The end of the block deletes the scene's services and Jobs.
    """
    key, node = secrets.token_hex(3), cluster.nodes[0]
    driver, registry = f"gpu-{key}.noctaya.io", cluster.kubelet_folder(node) / "plugins_registry"
    assert len(bytes(registry / key)) <= LONGEST_SOCKET_PATH, "set NOCTAYA_CLUSTER_STATE to a shorter path"
    pod, device_class, devices = render(
        "dra_driver",
        driver=driver,
        node=node,
        shared=shared,
        selector=f"device.driver == '{driver}' && device.attributes['{driver}'].type == 'gpu'",
        image=IMAGES["aggregate-scaler"].reference,
        script=Path(__file__).with_name("dra_plugin.py").read_text(),
        registry=str(registry),
        socket=f"/registry/{key}",
    )
    scene.run_pod(DRIVER_POD, pod)
    scene.until(
        lambda: "registered" in scene.kubectl("logs", DRIVER_POD).splitlines(),
        within=READY_SECONDS,
        what="the kubelet has registered the driver",
    )
    with ExitStack() as stack:
        for obj in (device_class, devices):
            scene.api.apply(obj)
            stack.callback(scene.api.delete, path_of(obj))
        stack.enter_context(repeating(lambda: _publish(scene, devices), pause=2))
        yield DraDevice(scene, driver, node, shared)
        # After a failure they stay for the report.
        _release_claims(scene)


def _publish(scene: Scene, devices: Object) -> None:
    """A kubelet that starts deletes its node's ResourceSlices."""
    with suppress(Refused, httpx.TransportError):  # another scenario may have paused the API server
        scene.api.apply(devices)


def _release_claims(scene: Scene) -> None:
    """A kubelet can't finish a Pod whose driver is gone, so those Pods end first."""
    scene.kubectl("delete", "llmservices,jobs", "--all", "--wait=false")
    claims = f"{API}/namespaces/{scene.namespace}/resourceclaims"
    scene.until(lambda: not scene.api.items(claims), within=ZERO_SECONDS, what="no claims")
