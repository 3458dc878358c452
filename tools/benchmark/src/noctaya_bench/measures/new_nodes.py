"""C6: from a new node to a token, when the download and the image's pull take equally long."""

import time
from typing import Final

from noctaya_cluster import Cluster
from noctaya_kit import Object
from noctaya_scenarios.delivery import CACHE, MIB, model
from noctaya_scenarios.hub import Hub
from noctaya_scenarios.lab import open_lab
from noctaya_scenarios.manifests import STUB_IMAGE, service_spec
from noctaya_scenarios.rented import RentedPool
from noctaya_scenarios.scene import Scene
from noctaya_scenarios.slow_registry import slow_registry

from ..figures import written
from ..lab import Lab, say
from .cold_starts import start_cluster

TARGET: Final = 0.6
CACHES: Final[dict[str, Object]] = {
    "the download's Job": CACHE,
    "`PerReplica`": {"strategy": "PerReplica", "size": "1Gi"},
}


def measure(lab: Lab) -> None:
    cluster, each = start_cluster(lab), lab.pick(quick=30, full=90)
    opened = lab.stack.enter_context(open_lab(cluster, report=say))
    lab.versions["Kubernetes"] = opened.api.get("/version")["gitVersion"].removeprefix("v")
    for name, cache in CACHES.items():
        with opened.scene("bench") as scene:
            seconds = first_token(cluster, scene, cache, each)
        target = f"with {name}, at most {TARGET} of download and pull together"
        lab.at_most(target, seconds / (2 * each), TARGET, "x", f"{written(seconds)} s")
    with opened.scene("bench") as scene:
        block_pull(scene)
        seconds = first_token(cluster, scene, CACHE, each)
    lab.finding.note("with one after the other", f"{written(seconds / (2 * each))} x ({written(seconds)} s)")


def block_pull(scene: Scene) -> None:
    """Take the name of the Job that would pull the image during the download."""
    pod = {"restartPolicy": "Never", "containers": [{"name": "unused", "image": STUB_IMAGE}]}
    scene.apply("batch/v1", "Job", "chat-image", spec={"suspend": True, "template": {"spec": pod}})


def first_token(cluster: Cluster, scene: Scene, cache: Object, each: int) -> float:
    """Return the seconds from a ready node to a token. Hub and registry take `each` seconds."""
    pool, hub = RentedPool(cluster, scene), Hub(scene)
    hub.repository("org/model", model(MIB))
    source = {"source": {"uri": "hf://org/model", "endpoint": hub.endpoint}}
    with slow_registry(cluster, seconds=each) as image:
        runtime, scaling = pool.runtime(image=image.reference), {"activationTimeout": "20m"}
        scene.create(**service_spec(runtime, model=source, cache=cache, scaling=scaling))
        held = scene.await_reach().stream(tokens=1)
        pool.announce_node("backend" if cache["strategy"] == "PerReplica" else "download")
        hub.fault(route="cdn", effect={"bytes_per_second": MIB / each})
        with pool.node():
            ready = time.monotonic()
            held.await_tokens(within=1200)
            return time.monotonic() - ready
