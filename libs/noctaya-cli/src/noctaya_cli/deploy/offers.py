"""The runtimes that could serve a model, each with the nodes it would run on. Pure but for the examples."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from noctaya_api import names
from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api._shared.standby.plan import memory_flag
from noctaya_api.conditions import ConditionStatus
from noctaya_api.engine.families import FAMILIES
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family, SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.deploy.engine_args import without
from noctaya_cli.deploy.inventory import Inventory, named_runtime
from noctaya_cli.deploy.node_access import (
    access_notes,
    meets_options,
    resource_of,
    runtime_class,
    tolerations,
)
from noctaya_cli.deploy.ownership import ENV_LABEL
from noctaya_cli.deploy.request import DeployError, Request, short_digest
from noctaya_cli.manifests.runtimes import health_of, runtime_manifest
from noctaya_cli.models.devices.labels import INSTANCE_TYPE, NVIDIA_GPU
from noctaya_cli.models.nodes import VOLCANO_GPU, Accelerator, Node, vendor_of

STARTUP_SECONDS: Final = 1800
MAX_ASSUMED_DEVICES: Final = 8


@dataclass(frozen=True, kw_only=True)
class Offer:
    """A runtime and the nodes on which its Pods may land."""

    runtime: InferenceRuntime
    nodes: tuple[Node, ...]
    manifest: dict[str, Any] | None = None
    """Of a runtime that has yet to be created."""
    assumed: bool = False
    """Whether the only node is one that the user's options describe."""
    notes: tuple[str, ...] = ()
    """Sentences for the user on taints and runtime classes."""
    shares_memory: bool = False
    """Whether this model of a file can get a part of a device by its size."""

    @property
    def resource(self) -> str:
        """The accelerator's resource name or DeviceClass; empty on CPUs."""
        return resource_of(self.runtime)

    @property
    def method(self) -> SharingMethod | None:
        """What divides the runtime's devices by memory."""
        sharing = self.runtime.spec.accelerator.sharing
        return sharing.method if sharing else None

    @property
    def is_virtual(self) -> bool:
        """Whether an engine sees only its part, as if that were the whole device."""
        return self.method in {SharingMethod.HAMI, SharingMethod.VOLCANO}

    @property
    def words(self) -> tuple[str, ...]:
        """The runtime's command line."""
        return (*self.runtime.spec.container.command, *self.runtime.spec.container.args)

    @property
    def takes_flags(self) -> bool:
        """Whether a service's arguments reach the family's own program, and not a script or a wrapper."""
        family, command = self.runtime.spec.family, list(self.runtime.spec.container.command)
        if family is Family.CUSTOM:
            return False
        if command in ([], runtime_manifest(family)["spec"]["container"].get("command")):
            return True
        program, is_script = (
            FAMILIES[family].program,
            any(re.fullmatch("-[elux]*c", word) for word in command),
        )
        return not is_script and program is not None and program.search(" ".join(self.words)) is not None


def find_offers(request: Request, inventory: Inventory, families: Sequence[Family]) -> list[Offer]:
    """The cluster's runtimes of these families and those that could be made. Raises DeployError."""
    if request.runtime:
        offers = [_offer(_named_runtime(request, inventory, families), inventory.nodes, lenient=True)]
    else:
        offers = [
            _offer(runtime, inventory.nodes)
            for runtime in inventory.runtimes
            if runtime.spec.family in families
            and request.image in {"", runtime.spec.container.image}
            and _is_reusable(runtime)
            and meets_options(runtime, request)
            and not _lacking_variables(runtime, request)
            and (runtime.metadata.labels or {}).get(ENV_LABEL) in {None, short_digest(request.env, 16)}
        ]
        offers += [
            replace(_offer(InferenceRuntime.model_validate(manifest), inventory.nodes), manifest=manifest)
            for manifest in _new_runtimes(request, inventory, families)
        ]
    if request.standby:
        offers = [_for_standby(offer) for offer in offers if _allows_standby(offer, request)]
    # A pool that its autoscaler has emptied looks like nodes that may not be listed.
    hidden = "nodes" in inventory.unreadable
    if hidden or (request.accelerator_memory and not any(offer.resource and offer.nodes for offer in offers)):
        offers = [
            _with_assumed_node(offer, request) if hidden or offer.resource else offer for offer in offers
        ]
    return [
        replace(
            _with_notes(offer, request, inventory), shares_memory=_shares_memory(offer, request, inventory)
        )
        for offer in offers
        if offer.nodes
    ]


def nodes_left(offer: Offer, former: str, inventory: Inventory) -> list[str]:
    """The nodes that the runtime `former` reaches and the offer doesn't. One may have a service's weights."""
    runtime = next((each for each in inventory.runtimes if each.name == former), None)
    if runtime is None or offer.runtime.name == former:
        return []
    before = {node.name for node in _offer(runtime, inventory.nodes, lenient=True).nodes}
    return sorted(before - {node.name for node in offer.nodes})


def _shares_memory(offer: Offer, request: Request, inventory: Inventory) -> bool:
    if inventory.has_old_crds or not (request.from_file and offer.resource):
        return False
    if offer.manifest and not inventory.may_add_sharing:
        return False
    if request.standby:
        return offer.runtime.spec.accelerator.time_sliced
    # HAMi also divides devices of other vendors, whose annotations are not read.
    is_trusted = offer.assumed or offer.method is SharingMethod.HAMI
    methods = {node.accelerators[offer.resource].method for node in offer.nodes}
    return offer.method is not None and (is_trusted or methods == {offer.method})


def _with_notes(offer: Offer, request: Request, inventory: Inventory) -> Offer:
    nodes, new = () if offer.assumed else offer.nodes, offer.manifest is not None
    notes = [*access_notes(offer.runtime, request, inventory, nodes, new=new)]
    if request.keep_image and inventory.has_old_crds:
        notes.append("--keep-image has no effect until Noctaya's CRDs and operator are upgraded")
    elif request.keep_image and not offer.runtime.spec.keep_image:
        notes.append(
            "--keep-image changes no existing runtime: `kubectl patch inferenceruntime "
            f"""{offer.runtime.name} --type=merge -p '{{"spec":{{"keepImage":true}}}}'`"""
        )
    return replace(offer, notes=tuple(notes))


def _allows_standby(offer: Offer, request: Request) -> bool:
    """CPUs count only if they are asked for, since standby frees nothing there."""
    spec = offer.runtime.spec
    if request.runtime:
        return True  # the check of the service says what is wrong with it
    if spec.restricted or FAMILIES[spec.family].settings(CommandLine(offer.words)).devices > 1:
        return False
    return spec.accelerator.time_sliced if offer.resource else request.accelerators == 0


def _for_standby(offer: Offer) -> Offer:
    """The offer without nodes that give each Pod only a part of the memory."""
    nodes = (node for node in offer.nodes if not (offer.resource and node.accelerators[offer.resource].mps))
    return replace(offer, nodes=tuple(nodes))


def _named_runtime(request: Request, inventory: Inventory, families: Sequence[Family]) -> InferenceRuntime:
    runtime = named_runtime(request.runtime, inventory)
    if lacking := _lacking_variables(runtime, request):
        raise DeployError(
            f"the runtime {runtime.name} doesn't set {', '.join(lacking)} as `env` does; "
            "set that in its spec.container.env, or leave --runtime out"
        )
    if request.standby and not memory_flag(runtime.spec.family):
        raise DeployError(f"--standby needs vLLM or SGLang, but {runtime.name} runs {runtime.spec.family}")
    if runtime.spec.family not in {*families, Family.CUSTOM}:
        raise DeployError(
            f"{runtime.name} runs {runtime.spec.family}, but this model needs {' or '.join(families)}"
        )
    return runtime


def _lacking_variables(runtime: InferenceRuntime, request: Request) -> list[str]:
    own = {each.name: each.value or "" for each in runtime.spec.container.env}
    return [name for name, value in request.env.items() if own.get(name) != value]


def with_variables(spec: dict[str, Any], variables: Mapping[str, str]) -> dict[str, Any]:
    """A runtime's spec with these variables for its engine; a service can't set any."""
    if not variables:
        return spec
    env = [each for each in spec["container"].get("env", ()) if each["name"] not in variables]
    env += [{"name": name, "value": value} for name, value in sorted(variables.items())]
    return spec | {"container": spec["container"] | {"env": env}}


def _is_reusable(runtime: InferenceRuntime) -> bool:
    """Whether the runtime starts its family's own program on any service's model, with appended flags."""
    family, container = runtime.spec.family, runtime.spec.container
    if any(
        each.status is ConditionStatus.FALSE for each in (runtime.status.conditions if runtime.status else ())
    ):
        return False
    words = (*container.command, *container.args)
    if not Offer(runtime=runtime, nodes=()).takes_flags:
        return False
    if (model_option := FAMILIES[family].model_option).flags:
        return not CommandLine(words).has(model_option)
    return any(".Model." in text for text in (*words, *(entry.value or "" for entry in container.env)))


def _offer(runtime: InferenceRuntime, nodes: Sequence[Node], *, lenient: bool = False) -> Offer:
    offer, accelerator = Offer(runtime=runtime, nodes=()), runtime.spec.accelerator
    tolerated = [each.manifest() for each in accelerator.tolerations]
    if lenient and offer.resource:
        # Many clusters add this one to every Pod that asks for the resource.
        tolerated.append({"key": offer.resource, "operator": "Exists"})
    suitable = (
        node
        for node in nodes
        if (not offer.resource or offer.resource in node.accelerators)
        and accelerator.node_selector.items() <= node.labels.items()
        and not node.untolerated(tolerated)
    )
    return replace(offer, nodes=tuple(suitable))


def _with_assumed_node(offer: Offer, request: Request) -> Offer:
    count = min(request.accelerators or 1, MAX_ASSUMED_DEVICES)
    devices = {offer.resource: Accelerator(resource=offer.resource, count=count)} if offer.resource else {}
    return replace(offer, nodes=(Node(name="", accelerators=devices),), assumed=True)


def _new_runtimes(
    request: Request, inventory: Inventory, families: Sequence[Family]
) -> Iterator[dict[str, Any]]:
    """A runtime of each family for CPUs and for each kind of accelerator, where there is an image."""
    taken = {runtime.name for runtime in inventory.runtimes}
    assumed = f"{NVIDIA_GPU}.shared" if request.standby else NVIDIA_GPU
    hardware = _kinds(inventory.nodes) or [(Accelerator(resource=assumed, count=1), [])]
    labels = {"labels": {ENV_LABEL: short_digest(request.env, 16)}} if request.env else {}
    for family in families:
        for accelerator, nodes in (*hardware, (None, [])):
            if (spec := _new_spec(family, accelerator, request.image)) is None:
                continue
            spec = with_variables(spec, request.env)
            spec |= {"keepImage": True} if request.keep_image and not inventory.has_old_crds else {}
            resource = accelerator.resource if accelerator else ""
            if tolerated := tolerations(request, inventory, resource, nodes):
                spec.setdefault("accelerator", {})["tolerations"] = tolerated
            if class_name := runtime_class(request, inventory, resource, nodes):
                template = spec.setdefault("podTemplate", {})
                template.setdefault("spec", {})["runtimeClassName"] = class_name
            if request.standby and request.image:
                # The supervisor takes the place of an entrypoint that only the image knows.
                spec["container"].setdefault("command", list(FAMILIES[family].command))
            kind = (accelerator.product or accelerator.resource) if accelerator else "cpu"
            kind += f" {accelerator.selector.get(INSTANCE_TYPE, '')}" if accelerator else ""
            name = "-".join(re.findall("[a-z0-9]+", f"{family} {kind.lower().replace('.com/', ' ')}"))
            name = name[:54].rstrip("-")
            if name in taken or request.image or request.toleration or request.runtime_class or request.env:
                name += f"-{short_digest(spec, 6)}"
            if name not in taken:
                yield {
                    "apiVersion": names.API_VERSION,
                    "kind": "InferenceRuntime",
                    "metadata": {"name": name, **labels},
                    "spec": spec,
                }


def _kinds(nodes: Sequence[Node]) -> list[tuple[Accelerator, list[Node]]]:
    """Each kind of accelerator with its nodes. Instance types tell those apart that no product label does."""
    found = [
        (each, node) for node in nodes for each in node.accelerators.values() if vendor_of(each.resource)
    ]
    # A device plugin and a DRA driver on one node would hand out the same devices twice.
    with_plugin = {node.name for each, node in found if not each.claimed}
    found = [(each, node) for each, node in found if not (each.claimed and node.name in with_plugin)]
    products = Counter(resource for resource, _ in {(each.resource, each.product) for each, _ in found})
    kinds: dict[tuple[str, ...], tuple[Accelerator, list[Node]]] = {}
    for each, node in found:
        selector = each.selector
        if each.product and not selector and products[each.resource] > 1 and INSTANCE_TYPE in node.labels:
            selector = {INSTANCE_TYPE: node.labels[INSTANCE_TYPE]}
        key = (each.resource, each.product, *selector.values())
        kinds.setdefault(key, (replace(each, selector=selector), []))[1].append(node)
    return [*kinds.values()]


def _new_spec(family: Family, accelerator: Accelerator | None, image: str) -> dict[str, Any] | None:
    """The family's example, adapted to the hardware; None if no image is known to run there."""
    spec: dict[str, Any] = runtime_manifest(family)["spec"]
    container, vendor = spec["container"], vendor_of(accelerator.resource) if accelerator else Vendor.CPU
    if vendor is Vendor.ASCEND:
        return None  # its images start differently
    if image:
        container["image"] = image
    elif vendor is Vendor.NVIDIA and (tag := FAMILIES[family].nvidia_tag) is not None:
        container["image"] = FAMILIES[family].image_variant(container["image"], tag)
    elif vendor != spec["vendor"]:
        return None
    # Each service sets its own context, and another image may not know the example's word for the longest.
    if FAMILIES[family].settings(CommandLine(args := container.get("args", []))).auto_context:
        container["args"] = list(without(args, FAMILIES[family].sizing.context.flags))
    spec["vendor"] = str(vendor)
    spec.pop("accelerator", None)
    if accelerator is not None:
        spec["accelerator"] = _accelerator_spec(accelerator)
    spec["health"] = health_of(family, start_seconds=STARTUP_SECONDS, example_image=not image)
    return spec


def _accelerator_spec(accelerator: Accelerator) -> dict[str, Any]:
    method = {"method": str(accelerator.method)} if accelerator.method else {}
    spec = {
        "deviceClassName" if accelerator.claimed else "resourceName": accelerator.resource,
        "nodeSelector": dict(accelerator.selector),
        "sharing": {"timeSliced": True} if accelerator.shares > 1 else method,
        "scheduler": {"name": "volcano"} if accelerator.resource == VOLCANO_GPU else {},
    }
    return {name: value for name, value in spec.items() if value}
