"""The engines that could serve a model: the runtimes that exist, and those that could be made."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import ConditionStatus
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family, SharingMethod
from noctaya_api.v1alpha1.vendor import Vendor
from noctaya_core.engine.description import Build
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine
from noctaya_core.standby.plan import memory_flag

from noctaya_cli.errors import OptionError
from noctaya_cli.machine.builds import build_problems, usable_cards
from noctaya_cli.manifests.runtimes import health_of, installed_runtime, runtime_manifest
from noctaya_cli.models.settings.selector import Selector, lists_in, values_of
from noctaya_cli.nodes.autoscaling import late_labels
from noctaya_cli.nodes.labels import NVIDIA_GPU
from noctaya_cli.nodes.node_pools import described_node
from noctaya_cli.nodes.offers import VOLCANO_GPU, Accelerator, Pool, tolerates, vendor_of
from noctaya_cli.nodes.shared_card import is_declared
from noctaya_cli.planner.absent import with_absent_nodes
from noctaya_cli.planner.access import (
    access_notes,
    asked_tolerations,
    class_of,
    reserving_taints,
    runtime_class,
    tolerations,
)
from noctaya_cli.planner.arguments import without
from noctaya_cli.planner.ascend import ascend_arguments, check_image, suits_hardware
from noctaya_cli.planner.drivers import library_variables
from noctaya_cli.planner.families import either
from noctaya_cli.planner.gpu_lists import (
    alternatives,
    check_lists,
    kinds_for,
    unseen_notes,
)
from noctaya_cli.planner.images import default_image
from noctaya_cli.planner.integrated import is_render_node, with_render_node, without_unasked_gpus
from noctaya_cli.planner.kinds import runtime_name
from noctaya_cli.planner.namespace_rules import admitted_engines
from noctaya_cli.planner.rented import blocking_labels
from noctaya_cli.planner.schedulers import asked_scheduler, has_scheduler
from noctaya_cli.planner.shared_cards import shared_kinds, with_one_way_of_sharing, with_shared_card
from noctaya_cli.planner.spec import NO_RUNTIME_CLASS, ModelSpec, short_digest
from noctaya_cli.planner.target import START_SECONDS, Engine, Object, Target, image_engine
from noctaya_cli.shipped import shipped
from noctaya_cli.text.notes import note, warning

ENV_LABEL: Final = f"{names.GROUP}/deployed-env"
"""On a runtime with a model's own variables: their digest, so that no other model gets them."""
SELECTOR_LABEL: Final = f"{names.GROUP}/deployed-selector"
"""On a runtime for the nodes that a user named: their labels' digest, so that no other model lands there."""
SCHEDULER_LABEL: Final = f"{names.GROUP}/deployed-scheduler"
"""On a runtime for a scheduler or queue that a user named: their digest, so that no other model joins it."""


def installed_engine(family: Family, build: Build, pool: Pool, environment: Collection[str]) -> Engine:
    """Describe a program of this machine as the family's example runtime, in the machine's one pool."""
    manifest = installed_runtime(family, build)
    cards = usable_cards(family, build, pool.cards)
    vendor = next((each.vendor for each in cards), Vendor.CPU)
    fields = manifest["spec"]
    fields["vendor"] = vendor
    fields["accelerator"] = {"resourceName": f"local/{vendor}"}
    fields["health"] = health_of(family, start_seconds=START_SECONDS, example_image=False)
    # The user's variables win over the example's settings, but not over what its script needs to know.
    variables = fields["container"].get("env", [])
    if cards and vendor is Vendor.CPU:  # Apple's GPU, which the runtime's vendor doesn't show
        more = FAMILIES[family].accelerator_env
        variables = [*variables, *({"name": name, "value": value} for name, value in more.items())]
    fields["container"]["env"] = [
        each for each in variables if each["name"] not in environment or "{{" in each["value"]
    ]
    return Engine(
        runtime=InferenceRuntime.model_validate(manifest),
        build=build,
        manifest=manifest,
        pools=(pool,),
        notes=tuple(warning(each.code, str(each)) for each in build_problems(family, build, pool.cards)),
    )


def find_engines(
    spec: ModelSpec, target: Target, families: Sequence[Family], former: str = ""
) -> list[Engine]:
    """List a cluster's engines of these families, and those that could be made. Raises OptionError.

    `former` names the model's runtime until now.
    """
    check_lists(spec, target)
    if spec.runtime:
        engines = [_with_pools(_named_engine(spec, target, families), target, lenient=True)]
    else:
        existing = (each for each in target.engines if each.family in families and _is_reusable(each, spec))
        manifests = _new_runtimes(spec, target, families)
        new = (image_engine(InferenceRuntime.model_validate(each), each) for each in manifests)
        engines = [_with_pools(each, target) for each in admitted_engines((*existing, *new), target)]
        check_image(spec, engines)
        engines = [each for each in engines if each.runtime.name == former or not _lacks_code(each, spec)]
        # A model that may be running is not moved unasked, and a group of a fixed size keeps its runtimes.
        engines = [
            each
            for each in engines
            if spec.node_selector
            or not blocking_labels(each, target)
            or any(each.runtime.name == former or not pool.scales for pool in each.pools)
        ]
    if spec.standby:
        engines = [_for_standby(each) for each in engines if _allows_standby(each, spec)]
    before = target.engine(former)
    engines = without_unasked_gpus(engines, spec, before)
    engines = with_one_way_of_sharing(engines, spec, target, before)
    engines = with_absent_nodes(engines, spec, target, former)
    return [
        replace(_with_notes(each, spec, target), shares_memory=_shares_memory(each, spec, target))
        for each in engines
        if each.pools
    ]


def may_share_memory(spec: ModelSpec, target: Target) -> bool:
    """Tell before a model is looked up whether it may get a part of a cluster's accelerator by its size."""
    devices = (each for pool in target.pools for each in pool.accelerators.values())
    return (
        bool(spec.standby)
        or target.has_declared_cards
        or any(each.method for each in target.engines)
        or any(each.method for each in devices)
    )


def nodes_left(engine: Engine, former: str, target: Target) -> list[str]:
    """List the nodes that the runtime `former` reaches and the engine doesn't. One may have the weights."""
    before = placed_engine(former, target)
    if before is None or engine.runtime.name == former:
        return []
    reached = {pool.name for pool in before.pools}
    return sorted(reached - {pool.name for pool in engine.pools})


def placed_engine(name: str, target: Target) -> Engine | None:
    """Find the engine of a cluster's runtime, with the pools in which its Pods may land."""
    return _with_pools(engine, target, lenient=True) if (engine := target.engine(name)) else None


def require_runtimes(target: Target) -> None:
    """Raise OptionError, with the role to ask for, if the user may not list the runtimes."""
    if reason := target.unreadable.get("runtimes"):
        raise OptionError(
            f"the cluster's runtimes can't be read: {reason}\n"
            "no role in a namespace grants that; ask an administrator for the read-only ClusterRole "
            f"noctaya-planner ({shipped('examples/security/roles')}):\n"
            "  kubectl create clusterrolebinding USER-planner --clusterrole=noctaya-planner --user=USER\n"
            "and for an InferenceRuntime, if the cluster has none for your model"
        )


def named_engine(name: str, target: Target) -> Engine:
    """Find the engine of --runtime. Raises OptionError."""
    if not target.has_cluster:
        raise OptionError(f"the runtime {name} can't be read: {target.unreadable['runtimes']}")
    require_runtimes(target)
    if (engine := target.engine(name)) is None:
        known = ", ".join(sorted(each.runtime.name for each in target.engines))
        raise OptionError(f"there is no InferenceRuntime {name}" + (f"; there is {known}" if known else ""))
    return engine


def _named_engine(spec: ModelSpec, target: Target, families: Sequence[Family]) -> Engine:
    engine, name = named_engine(spec.runtime, target), spec.runtime
    if lacking := _lacking_variables(engine.runtime, spec):
        raise OptionError(
            f"the runtime {name} doesn't set {', '.join(lacking)} as `env` does; "
            "set that in its spec.container.env, or leave --runtime out"
        )
    if not _has_selector(engine.runtime, spec):
        raise OptionError(f"the runtime {name} doesn't select {spec.node_selector}; leave --runtime out")
    if not has_scheduler(engine.runtime, spec):
        raise OptionError(f"the runtime {name} has another scheduler or queue; leave --runtime out")
    if spec.standby and not memory_flag(engine.family):
        raise OptionError(f"{spec.option('standby')} needs vLLM or SGLang, but {name} runs {engine.family}")
    if engine.family not in {*families, Family.CUSTOM}:
        raise OptionError(f"{name} runs {engine.family}, but this model needs {either(families, target)}")
    return engine


def suits_options(engine: Engine, spec: ModelSpec) -> bool:
    """Tell whether a runtime has the image, the tolerations and the runtime class that were asked for."""
    image = engine.runtime.spec.container.image
    if spec.image_registry and not spec.image and not image.startswith(f"{spec.image_registry}/"):
        return False
    return spec.image in {"", image} and meets_options(engine.runtime, spec)


def _is_reusable(engine: Engine, spec: ModelSpec) -> bool:
    """Tell whether a runtime suits the options, and starts its family's program on any service's model."""
    runtime, container = engine.runtime, engine.runtime.spec.container
    conditions = runtime.status.conditions if runtime.status else ()
    is_suitable = (
        suits_options(engine, spec)
        and engine.takes_flags
        and not any(each.status is ConditionStatus.FALSE for each in conditions)
        and not _lacking_variables(runtime, spec)
        and all(
            (runtime.metadata.labels or {}).get(label) in {None, short_digest(value, 16)}
            for label, value in _own_settings(spec, engine.family).items()
        )
    )
    if (model_option := engine.traits.model_option).flags:
        return is_suitable and not CommandLine(engine.words).has(model_option)
    texts = (*engine.words, *(entry.value or "" for entry in container.env))
    return is_suitable and any(".Model." in text for text in texts)


def _lacks_code(engine: Engine, spec: ModelSpec) -> bool:
    """Tell whether a runtime has its vendor's usual image, although all of its GPUs need another."""
    fields = engine.runtime.spec
    if spec.image or not (engine.resource and engine.pools):
        return False
    usual = default_image(engine.family, fields.vendor, spec.image_registry)
    devices = (pool.accelerators[engine.resource] for pool in engine.pools)
    needed = {default_image(engine.family, fields.vendor, spec.image_registry, each) for each in devices}
    return fields.container.image == usual and usual not in needed


def _with_pools(engine: Engine, target: Target, *, lenient: bool = False) -> Engine:
    """Give an engine the pools in which its Pods may land."""
    accelerator, resource = engine.runtime.spec.accelerator, engine.resource
    tolerated = [each.manifest() for each in accelerator.tolerations]
    if lenient and resource:
        # Many clusters add this one to every Pod that asks for the resource.
        tolerated.append({"key": resource, "operator": "Exists"})
    suitable = (
        pool
        for pool in target.pools
        if _has_devices_for(pool, engine)
        and pool.matches(accelerator.node_labels)
        and not pool.untolerated(tolerated)
    )
    return replace(engine, pools=tuple(_as_seen_by(engine, pool) for pool in suitable))


def _as_seen_by(engine: Engine, pool: Pool) -> Pool:
    """Complete a pool's accelerator with what only the runtime tells."""
    if engine.is_counted:
        return with_shared_card(pool, engine.resource)
    return with_render_node(pool, engine.resource) if is_render_node(engine) else pool


def _has_devices_for(pool: Pool, engine: Engine) -> bool:
    """Tell whether a pool has an engine's accelerators. No GPU is rented unasked for an engine on CPUs."""
    if engine.is_counted:
        return is_declared(pool, engine.resource)
    if engine.resource:
        return engine.resource in pool.accelerators
    return bool(engine.runtime.spec.accelerator.node_labels) or not (pool.is_coming and pool.accelerators)


def _with_notes(engine: Engine, spec: ModelSpec, target: Target) -> Engine:
    notes = [*engine.notes, *(note("access", text) for text in access_notes(engine, spec, target))]
    notes += unseen_notes(engine)
    if target.is_restricted and engine.manifest:
        notes.append(
            note("rules", "the namespace enforces Pod Security restricted, so the engine runs without root")
        )
    if spec.keep_image and (target.has_old_crds or not engine.runtime.spec.keep_image):
        text = "--keep-image has no effect until Noctaya's CRDs and operator are upgraded"
        if not target.has_old_crds:
            text = (
                "--keep-image changes no existing runtime: `kubectl patch inferenceruntime "
                f"""{engine.runtime.name} --type=merge -p '{{"spec":{{"keepImage":true}}}}'`"""
            )
        notes.append(note("keep-image", text))
    return replace(engine, notes=tuple(notes))


def _allows_standby(engine: Engine, spec: ModelSpec) -> bool:
    """CPUs count only if they are asked for, since standby frees nothing there."""
    if spec.runtime:
        return True  # the check of the service says what is wrong with it
    if engine.runtime.spec.restricted or engine.traits.settings(CommandLine(engine.words)).devices > 1:
        return False
    return engine.runtime.spec.accelerator.time_sliced if engine.resource else spec.accelerators == 0


def _shares_memory(engine: Engine, spec: ModelSpec, target: Target) -> bool:
    if engine.is_counted:
        return True
    if target.has_old_crds or not (spec.from_file and engine.resource):
        return False
    if engine.manifest and not target.may_add_sharing:
        return False
    if spec.standby:
        return engine.runtime.spec.accelerator.time_sliced
    sharing = engine.runtime.spec.accelerator.sharing
    if sharing is None or sharing.method is None:
        return False
    # A runtime may know more than the nodes show: HAMi under other names, or an unusual memory factor.
    is_trusted = engine.assumed or sharing.method is SharingMethod.HAMI or bool(sharing.memory_factor)
    devices = (node.accelerators[engine.resource] for node in engine.pools)
    return is_trusted or all(each.method is sharing.method and each.memory_factor == 1 for each in devices)


def _for_standby(engine: Engine) -> Engine:
    """The engine without nodes that give each Pod only a part of the memory."""
    nodes = (
        node for node in engine.pools if not (engine.resource and node.accelerators[engine.resource].mps)
    )
    return replace(engine, pools=tuple(nodes))


def _variables(spec: ModelSpec, family: Family) -> Mapping[str, str]:
    """Return the variables that a model's runtime must have. Ollama has no flag for `concurrency`."""
    slots = FAMILIES[family].sizing.max_sequences
    if spec.concurrency and slots.variable and not slots.flags:
        return {slots.variable: str(spec.concurrency), **spec.env}
    return spec.env


def _own_settings(spec: ModelSpec, family: Family) -> dict[str, Mapping[str, str | list[str]]]:
    """Return what a model's runtime must not pass on to other models, by the label that marks it."""
    return {
        ENV_LABEL: _variables(spec, family),
        SELECTOR_LABEL: spec.selector,
        SCHEDULER_LABEL: asked_scheduler(spec),
    }


def _lacking_variables(runtime: InferenceRuntime, spec: ModelSpec) -> list[str]:
    own = {each.name: each.value or "" for each in runtime.spec.container.env}
    return [name for name, value in _variables(spec, runtime.spec.family).items() if own.get(name) != value]


def with_variables(fields: Object, variables: Mapping[str, str]) -> Object:
    """Give a runtime's spec these variables for its engine; a service can't set any."""
    if not variables:
        return fields
    env = [each for each in fields["container"].get("env", ()) if each["name"] not in variables]
    env += [{"name": name, "value": value} for name, value in sorted(variables.items())]
    return fields | {"container": fields["container"] | {"env": env}}


def _new_runtimes(spec: ModelSpec, target: Target, families: Sequence[Family]) -> Iterator[Object]:
    """A runtime of each family for CPUs and for each kind of accelerator, where there is an image."""
    taken = {each.runtime.name for each in target.engines}
    assumed = f"{NVIDIA_GPU}.shared" if spec.standby else NVIDIA_GPU
    selector = spec.selector
    named = [pool for pool in target.pools if pool.matches(selector)]
    absent = replace(described_node(_single_values(selector), assumed).accelerators[assumed], selector={})
    hardware = kinds_for(selector, _without_reserved(named, selector)) or [(absent, [])]
    for_cpus = named if selector and all(pool.taints for pool in named) else []
    for family in families:
        own = _own_settings(spec, family)
        digests = {key: short_digest(value, 16) for key, value in own.items() if value}
        labels = {"labels": digests} if digests else {}
        for accelerator, nodes in (*hardware, *shared_kinds(hardware, target), (None, for_cpus)):
            if (fields := _new_spec(family, accelerator, spec.image, spec.image_registry)) is None:
                continue
            # A model that can run on CPUs stays there if AMD's labeller doesn't state the cards' memory.
            is_unsized = accelerator and not (accelerator.memory or spec.accelerator_memory or spec.image)
            is_declared_card = accelerator and accelerator.method is SharingMethod.EXTENDED_RESOURCE
            may_stay = fields["vendor"] == Vendor.AMD and FAMILIES[family].splits_layers
            if is_unsized and may_stay and not is_declared_card:
                continue
            fields = with_variables(fields, _variables(spec, family))
            fields |= {"keepImage": True} if spec.keep_image and not target.has_old_crds else {}
            resource = accelerator.resource if accelerator else ""
            if selector:
                card = accelerator.selector if accelerator else {}
                # The user's pool may scale although nothing on its nodes says so.
                card = {} if len(hardware) == 1 and late_labels(card) else card
                fields["accelerator"] = _with_selector(fields.get("accelerator", {}), {**card, **selector})
            if scheduler := own[SCHEDULER_LABEL]:
                fields.setdefault("accelerator", {})["scheduler"] = scheduler
            if tolerated := tolerations(spec, target, resource, nodes):
                fields.setdefault("accelerator", {})["tolerations"] = tolerated
            if class_name := runtime_class(spec, target, resource, nodes):
                template = fields.setdefault("podTemplate", {})
                template.setdefault("spec", {})["runtimeClassName"] = class_name
            if spec.standby and spec.image:
                # The supervisor takes the place of an entrypoint that only the image knows.
                fields["container"].setdefault("command", list(FAMILIES[family].command))
            name = runtime_name(family, accelerator)
            if (
                name in taken
                or spec.image
                or spec.image_registry
                or spec.toleration
                or spec.runtime_class
                or digests
            ):
                name += f"-{short_digest([fields, selector] if selector else fields, 6)}"
            if name not in taken:
                yield {
                    "apiVersion": names.API_VERSION,
                    "kind": "InferenceRuntime",
                    "metadata": {"name": name, **labels},
                    "spec": fields,
                }


def _single_values(selector: Selector) -> dict[str, str]:
    return {key: value for key, value in selector.items() if isinstance(value, str)}


def _with_selector(accelerator: Object, selector: Selector) -> Object:
    fields = accelerator | {"nodeSelector": _single_values(selector), "nodeSelectorIn": lists_in(selector)}
    return {name: value for name, value in fields.items() if value}


def _without_reserved(pools: list[Pool], selector: Selector) -> list[Pool]:
    """Leave out reserved NodePools that a list doesn't need, since its runtime would tolerate them all."""
    if not (listed := alternatives(selector).values()):
        return pools
    free = [pool for pool in pools if pool.accelerators and not reserving_taints(pool)]
    lacking = [each for each in listed if not any(pool.matches(each) for pool in free)]
    return [pool for pool in pools if not pool.is_coming or pool in free or any(map(pool.matches, lacking))]


def _new_spec(family: Family, accelerator: Accelerator | None, image: str, registry: str) -> Object | None:
    """The family's example, adapted to the hardware; None if no image is known to run there."""
    fields: Object = runtime_manifest(family)["spec"]
    container, vendor = fields["container"], vendor_of(accelerator.resource) if accelerator else Vendor.CPU
    resource = accelerator.resource if accelerator else ""
    if not suits_hardware(family, image, resource):
        return None
    container["image"] = image or default_image(family, vendor, registry, accelerator)
    if not container["image"]:
        return None
    fields = with_variables(fields, library_variables(container["image"]))
    container = fields["container"]
    # Each service sets its own context, and another image may not know the example's word for the longest.
    if FAMILIES[family].settings(CommandLine(args := container.get("args", []))).auto_context:
        container["args"] = list(without(args, FAMILIES[family].sizing.context.flags))
    if vendor is Vendor.ASCEND:
        container["args"] = ascend_arguments(container["args"], resource)
    fields["vendor"] = str(vendor)
    fields.pop("accelerator", None)
    if accelerator is not None:
        fields["accelerator"] = _accelerator_spec(accelerator)
    fields["health"] = health_of(family, start_seconds=START_SECONDS, example_image=not image)
    return fields


def _accelerator_spec(accelerator: Accelerator) -> Object:
    method: Object = {"method": str(accelerator.method)} if accelerator.method else {}
    if accelerator.memory_factor > 1:
        method["memoryFactor"] = accelerator.memory_factor
    fields = {
        "deviceClassName" if accelerator.claimed else "resourceName": accelerator.resource,
        "nodeSelector": dict(accelerator.selector),
        "sharing": {"timeSliced": True} if accelerator.shares > 1 else method,
        "scheduler": {"name": "volcano"} if accelerator.resource == VOLCANO_GPU else {},
    }
    return {name: value for name, value in fields.items() if value}


def meets_options(runtime: InferenceRuntime, spec: ModelSpec) -> bool:
    """Whether a runtime has the nodes, scheduler, tolerations and runtime class that were asked for."""
    own = [each.manifest() for each in runtime.spec.accelerator.tolerations]
    return (
        _has_selector(runtime, spec)
        and has_scheduler(runtime, spec)
        and spec.runtime_class in {"", class_of(runtime) or NO_RUNTIME_CLASS}
        and all(any(tolerates(each, asked) for each in own) for asked in asked_tolerations(spec))
    )


def _has_selector(runtime: InferenceRuntime, spec: ModelSpec) -> bool:
    own = runtime.spec.accelerator.node_labels
    return all(
        set(values_of(own.get(key, []))) == set(values_of(each)) for key, each in spec.selector.items()
    )
