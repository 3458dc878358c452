"""What `cache.strategy: PerReplica` adds to an engine's Pod. See docs/decisions/0066.

The kubelet starts init containers in order, and pulls each image when its turn comes. So the download is a
sidecar, the next step runs in the engine's image and ends at once, and the last step waits for the weights.
"""

from __future__ import annotations

import math
from typing import Final

from noctaya_api import names
from noctaya_api.quantity import canonical_quantity, parse_quantity

from noctaya_operator.kube.objects import Object, labels_of
from noctaya_operator.plan.cache import Cache
from noctaya_operator.plan.prewarm import SIDECAR_ARG, Prewarm
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.agent_containers import STAGING, agent, pull_containers, secret_volumes
from noctaya_operator.render.image_holder import install_and_run
from noctaya_operator.render.pod_parts import cache_volume, env_list, non_empty, own_resources

_SCRATCH: Final = "prewarm-tmp"


def with_download(pod: Object, plan: ServicePlan, prewarm: Prewarm, cache: Cache) -> Object:
    """Add the download to a Pod that waits for its weights. Only the agent mounts the credentials."""
    steps = [_sidecar(plan, prewarm), *_engine_image_pull(plan)]
    volumes = [*pod["volumes"], {"name": _SCRATCH, "emptyDir": {}}, *secret_volumes(prewarm)]
    copies = 1
    if prewarm.staged:
        steps = [*pull_containers(plan, prewarm.secret, follow=False), *steps]
        volumes.append(cache_volume(cache) | {"name": STAGING})
        copies = 2
    (serving,) = pod["containers"]
    if not cache.storage_class:
        # The scheduler and node autoscalers choose a node whose disk has room by this request alone.
        disk = canonical_quantity(f"{math.ceil(copies * parse_quantity(cache.size) / 2**20)}Mi")
        requests = serving.get("resources", {}).get("requests", {}) | {"ephemeral-storage": disk}
        serving = serving | {"resources": serving.get("resources", {}) | {"requests": requests}}
    context = security.OUR_USER | security.RESTRICTED_CONTAINER
    return pod | {
        "initContainers": [*(step | {"securityContext": context} for step in steps), *pod["initContainers"]],
        "containers": [serving],
        "volumes": [_with_claim_labels(volume, plan) for volume in volumes],
    }


def _with_claim_labels(volume: Object, plan: ServicePlan) -> Object:
    """Label a replica's own claim, so that the operator finds it after a restore."""
    if "ephemeral" not in volume:
        return volume
    labels = {names.LABEL_MANAGED_BY: names.MANAGED_BY, names.LABEL_REPLICA_CACHE: plan.names.service}
    claim = volume["ephemeral"]["volumeClaimTemplate"] | {"metadata": {"labels": labels}}
    return volume | {"ephemeral": {"volumeClaimTemplate": claim}}


def restore_no_claim_labels(pod: Object, running: Object) -> None:
    """Leave out our labels of the replica's claims, if the running Pods lack them."""
    former = _claims(running)
    for name, claim in _claims(pod).items():
        if names.LABEL_REPLICA_CACHE not in labels_of(claim):
            continue
        ours = {names.LABEL_MANAGED_BY, names.LABEL_REPLICA_CACHE}
        metadata = claim.pop("metadata")
        labels = {key: value for key, value in metadata.pop("labels").items() if key not in ours}
        labels |= {key: value for key, value in labels_of(former.get(name, {})).items() if key in ours}
        claim.update(non_empty(metadata=metadata | non_empty(labels=labels)))


def _claims(pod: Object) -> dict[str, Object]:
    volumes = [volume for volume in pod.get("volumes") or () if volume.get("ephemeral")]
    return {volume["name"]: volume["ephemeral"].get("volumeClaimTemplate") or {} for volume in volumes}


def _sidecar(plan: ServicePlan, prewarm: Prewarm) -> Object:
    container = agent(plan, prewarm, scratch=_SCRATCH)
    # The Job's port may be the engine's, and the agent answers only until it is done.
    del container["ports"], container["livenessProbe"]
    address = env_list({names.ENV_PREWARM_LISTEN_ADDR: f":{names.REPLICA_DOWNLOAD_PORT}"})
    return container | {
        "restartPolicy": "Always",
        "args": [*container["args"], SIDECAR_ARG],
        "env": [*container["env"], *address],
    }


def _engine_image_pull(plan: ServicePlan) -> list[Object]:
    """Render two steps: one writes a program that exits, and one runs it in the engine's image."""
    install, pull = install_and_run(plan, volume=_SCRATCH, file="exit", exits=True)
    pull["imagePullPolicy"] = "IfNotPresent"
    return [
        {"name": names.CONTAINER_INSTALL_EXIT, **install, "resources": own_resources("helper")},
        {"name": names.CONTAINER_PULL_ENGINE, **pull, "resources": own_resources("helper")},
    ]
