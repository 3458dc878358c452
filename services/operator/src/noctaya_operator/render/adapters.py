"""The record of a service's adapters, and what they add to the engine's Pod."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Final

from noctaya_api import names
from noctaya_api.messages.adapters import AdapterOrder, Location, WantedAdapter
from noctaya_api.v1alpha1.llmservice_delivery import InlineSource

from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.pods import template_of
from noctaya_operator.plan.adapter_record import RECORD_KEY, AdapterRecord, decode_record
from noctaya_operator.plan.adapters import OWN_DIRECTORY
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.hashes import short_hash
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render import security
from noctaya_operator.render.agent_containers import reaches_hub
from noctaya_operator.render.metadata import backend_selector, manifest
from noctaya_operator.render.pod_parts import (
    CACHE_VOLUME,
    agent_container,
    env_list,
    non_empty,
    own_resources,
    volume_mount,
)

_OWN_VOLUME: Final = "noctaya-adapters"
_SCRATCH: Final = "noctaya-adapters-tmp"
_CLAIM_VOLUME: Final = "adapter-claim-"
_ORDERS: Final = "noctaya-adapter-orders"
_ORDERS_DIR: Final = "/var/run/noctaya/adapter-orders"
_SECRETS_DIR: Final = "/var/run/noctaya/adapter-secrets"
_CLAIMS_DIR: Final = "/var/run/noctaya/adapter-claims"
_RETRY_LIMIT: Final = "20s"
"""Other adapters wait for one whose source is down. The operator tries again later."""

Mount = tuple[Object, Object]
"""A volume, and its entry in a container."""


def render_adapter_record(plan: FrontendPlan, record: AdapterRecord) -> Object:
    """Render the ConfigMap with the record, and with the list of folders for each kind of replica."""
    text = record.text
    data = {RECORD_KEY: text, **_orders(text)}
    return manifest(plan.names.adapter_record, labels=backend_selector(plan), data=data)


@lru_cache(maxsize=32)
def _orders(text: str) -> Mapping[str, str]:
    record = decode_record(text)
    orders = {}
    for name, launch in record.launches.items():
        base = record.bases[launch.base]
        wanted = tuple(
            WantedAdapter(name=each.name, source=location_of(each.source, each.commit), digest=each.digest)
            for each in record.versions_of(launch)
        )
        orders[name] = AdapterOrder(engine=base.family, base_name=base.model_name, adapters=wanted).packed()
    return orders


def with_adapters(pod: Object, plan: ServicePlan) -> Object:
    """Add the step that looks for the folders in the cache, or fetches them. It fails if one is missing."""
    adapters = plan.adapters
    if adapters is None or adapters.launch is None:
        return pod
    (serving,) = pod["containers"]
    args = ["--root", adapters.directory, "--order", f"{_ORDERS_DIR}/{adapters.launch.id}", "--strict"]
    orders = {"name": _ORDERS, "configMap": {"name": plan.names.adapter_record.key.name}}
    mounts: list[Mount] = [(orders, volume_mount(_ORDERS, _ORDERS_DIR))]
    if adapters.base.cache:
        step = adapter_agent(plan, [*args, "--offline"], mounts) | {"resources": own_resources("helper")}
        step["volumeMounts"].append(volume_mount(CACHE_VOLUME, names.CACHE_MOUNT))
    else:
        mounts += [own_volume(), *source_mounts(version.source for version in adapters.versions)]
        step = adapter_agent(plan, args, mounts) | {"env": download_env(plan)}
        serving = serving | {
            "volumeMounts": [*serving["volumeMounts"], volume_mount(_OWN_VOLUME, OWN_DIRECTORY)]
        }
    step["name"] = names.CONTAINER_ADAPTERS
    step["securityContext"] = security.OUR_USER | security.RESTRICTED_CONTAINER
    pod = pod | {
        "initContainers": [*pod.get("initContainers", ()), step],
        "containers": [serving],
        "volumes": [*pod["volumes"], *(volume for volume, _ in mounts)],
    }
    return with_one_volume_per_claim(pod)


def fetches_adapters(deployment: Object) -> bool:
    """Tell whether the Pods of a Deployment fetch their own copies."""
    return any(volume["name"] == _OWN_VOLUME for volume in template_of(deployment)["spec"].get("volumes", ()))


def checks_on_any_node(job: Object) -> bool:
    """Tell whether this is an adapters' Job that mounts neither a cache nor a claim."""
    volumes = template_of(job)["spec"].get("volumes", ())
    return fetches_adapters(job) and not any("persistentVolumeClaim" in volume for volume in volumes)


def adapter_agent(plan: FrontendPlan, args: Iterable[str], mounts: Iterable[Mount]) -> Object:
    """Render a container that runs the agent's `adapters`."""
    container = agent_container(plan, names.CONTAINER_PREWARM, ["adapters", *args], own_resources("transfer"))
    return container | {"volumeMounts": [mount for _, mount in mounts]}


def download_env(plan: ServicePlan) -> list[Object]:
    """List the variables of an agent that asks sources. The base's own mirror is not an adapter's."""
    stated = {variable.name for variable in plan.runtime.spec.container.env}
    inherited = [dict(entry) for entry in filter(reaches_hub, plan.serving.env) if entry["name"] in stated]
    return [*env_list({names.ENV_PREWARM_RETRY_LIMIT: _RETRY_LIMIT}), *inherited]


def own_volume() -> Mount:
    """Render the volume for folders that go with their Pod."""
    return {"name": _OWN_VOLUME, "emptyDir": {}}, volume_mount(_OWN_VOLUME, OWN_DIRECTORY, read_only=False)


def source_mounts(sources: Iterable[InlineSource]) -> Iterator[Mount]:
    """Yield what the agent needs to read these sources."""
    sources = list(sources)
    yield {"name": _SCRATCH, "emptyDir": {}}, volume_mount(_SCRATCH, "/tmp", read_only=False)  # noqa: S108
    for secret in sorted({source.secret_ref.name for source in sources if source.secret_ref}):
        name = f"adapter-secret-{short_hash(secret)}"
        # A missing Secret must fail its own adapters, and not the Pod.
        volume = {"secretName": secret, "optional": True, "defaultMode": security.GUEST_SECRET_MODE}
        yield {"name": name, "secret": volume}, volume_mount(name, f"{_SECRETS_DIR}/{secret}")
    for claim in sorted({source.parsed().claim for source in sources} - {""}):
        name = f"{_CLAIM_VOLUME}{short_hash(claim)}"
        volume = {"claimName": claim, "readOnly": True}
        yield {"name": name, "persistentVolumeClaim": volume}, volume_mount(name, f"{_CLAIMS_DIR}/{claim}")


def with_one_volume_per_claim(pod: Object) -> Object:
    """Let a source use the volume that its claim has already. A kubelet waits in vain for a second one."""
    first: dict[str, str] = {}
    renamed = {}
    for volume in pod["volumes"]:
        if claim := volume.get("persistentVolumeClaim"):
            first.setdefault(claim["claimName"], volume["name"])
            if volume["name"].startswith(_CLAIM_VOLUME):
                renamed[volume["name"]] = first[claim["claimName"]]

    def shared(entry: Object) -> Object:
        return entry | {"name": renamed.get(entry["name"], entry["name"])}

    pod = pod | {"volumes": [volume for volume in pod["volumes"] if shared(volume) == volume]}
    for kind in pod.keys() & {"initContainers", "containers"}:
        pod[kind] = [
            each | non_empty(volumeMounts=list(map(shared, each.get("volumeMounts", ()))))
            for each in pod[kind]
        ]
    return pod


def location_of(source: InlineSource, commit: str = "") -> Location:
    """Say where a container with `source_mounts` finds a source."""
    parsed = source.parsed()
    if parsed.claim:
        return Location(uri=f"{_CLAIMS_DIR}/{parsed.claim}/{parsed.subpath}".removesuffix("/"))
    secret = f"{_SECRETS_DIR}/{source.secret_ref.name}" if source.secret_ref else ""
    return Location(
        uri=parsed.canonical_uri,
        include=source.file_filter.include,
        exclude=source.file_filter.exclude,
        endpoint=parsed.endpoint,
        region=source.region or "",
        secret_dir=secret,
        ca_file=f"{secret}/{names.MODEL_CA_KEY}" if secret else "",
        commit=commit,
    )
