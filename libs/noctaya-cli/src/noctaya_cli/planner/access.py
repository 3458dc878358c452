"""What an engine's Pods need to reach their accelerators: tolerations and a runtime class."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.models.settings.selector import parse_toleration
from noctaya_cli.nodes.offers import HOSTNAME, Pool, vendor_of
from noctaya_cli.planner.spec import NO_RUNTIME_CLASS, ModelSpec
from noctaya_cli.planner.target import Engine, Target, value_at

NVIDIA_CLASS: Final = "nvidia"
_GPU_TAINT: Final = re.compile(r"(nvidia|amd)\.com/.*|sku=gpu")
"""Taints that only keep Pods without accelerators away. Others reserve a node for a purpose."""
_AKS_LABEL: Final = "kubernetes.azure.com/cluster"
_AKS_TAINT: Final = {"key": "sku", "value": "gpu"}
"""What Azure's guide puts on a GPU pool."""
_STATE_TAINT: Final = re.compile(r"node\.(cloudprovider\.)?kubernetes\.io/.*|ToBeDeleted.*|karpenter\.sh/.*")
"""Taints of a node that is starting, failing or leaving, which no Pod should tolerate."""


def tolerations(
    spec: ModelSpec, target: Target, resource: str, nodes: Sequence[Pool]
) -> list[dict[str, str]]:
    """Those of a new runtime: for the GPU taints of its nodes, or the usual ones of an empty pool.

    A NodePool's taints are all tolerated, since it has none that mean trouble.
    """
    taints = [taint for node in nodes for taint in node.taints]
    if resource and (target.pools or spec.node_selector) and not nodes:
        taints = [{"key": resource.removesuffix(".shared")}]
        taints += [_AKS_TAINT] if any(_AKS_LABEL in node.labels for node in target.pools) else []
    keys = {str(taint.get("key")) for taint in taints if _GPU_TAINT.fullmatch(_taint_text(taint))}
    usual = [{"key": key, "operator": "Exists"} for key in sorted(keys)]
    own = dict.fromkeys(text for node in nodes if node.is_coming for text in reserving_taints(node))
    for each in (*map(parse_toleration, own), *asked_tolerations(spec)):
        if each not in usual:
            usual.append(each)
    return usual


def reserving_taints(pool: Pool) -> list[str]:
    """List the taints that reserve a pool for a purpose, as KEY=VALUE."""
    texts = map(_taint_text, pool.taints)
    return [text for text in texts if not (_GPU_TAINT.fullmatch(text) or _STATE_TAINT.fullmatch(text))]


def runtime_class(spec: ModelSpec, target: Target, resource: str, nodes: Sequence[Pool]) -> str:
    """That of a new runtime; empty for the nodes' default."""
    if spec.runtime_class:
        return "" if spec.runtime_class == NO_RUNTIME_CLASS else spec.runtime_class
    if not _needs_class(resource, nodes or target.pools):
        return ""
    if target.runtime_classes is None:  # k3s makes this class itself
        return NVIDIA_CLASS if any(node.distribution == "k3s" for node in nodes or target.pools) else ""
    return NVIDIA_CLASS if NVIDIA_CLASS in target.runtime_classes else ""


def access_notes(engine: Engine, spec: ModelSpec, target: Target) -> Iterator[str]:
    """Say what may keep an engine's Pods from their accelerators."""
    runtime, resource, new = engine.runtime, engine.resource, engine.manifest is not None
    nodes = () if engine.assumed else engine.pools
    if not resource:
        yield from taint_advice(spec, target) if spec.accelerators != 0 else ()
        return

    def remedy(option: str, field: str) -> str:
        return f"set the runtime's spec.{field}" if spec.runtime else f"give {option}"

    own = runtime.spec.accelerator
    reserved = sorted({text for node in nodes if node.is_coming for text in reserving_taints(node)})
    if reserved and not (spec.node_selector or spec.toleration or spec.runtime):
        yield (
            f"the model's NodePool is reserved by the taint {', '.join(reserved)}, which its runtime "
            f"tolerates; to use another pool, give {spec.option('nodeSelector')}"
        )
    if new and not spec.node_selector and (host := own.node_selector.get(HOSTNAME)):
        yield (
            f"no label marks the nodes with this {resource}, so the new runtime keeps downloads and engines "
            f"on {host}; to use others, change its spec.accelerator.nodeSelector"
        )
    if own.device_class_name and not own.node_labels and len(nodes) < len(target.pools):
        yield (
            f"the weights may be downloaded to a node without {resource}; if the model doesn't start, set "
            f"spec.accelerator.nodeSelector of the runtime {runtime.name}"
        )
    if not nodes:
        yield from (advice := list(taint_advice(spec, target)))
        if not (advice or spec.toleration):
            keys = " and ".join(each.key or "any" for each in runtime.spec.accelerator.tolerations)
            yield (
                f"the runtime {runtime.name} tolerates {f'the taint {keys}' if keys else 'no taint'}; if the "
                f"GPU nodes have another, {remedy('--toleration KEY=VALUE', 'accelerator.tolerations')}"
            )
    if spec.runtime_class or not (needy := _needs_class(resource, nodes or target.pools)):
        return
    if not class_of(runtime):
        missing = target.runtime_classes is not None and NVIDIA_CLASS not in target.runtime_classes
        yield (
            f"the runtime {runtime.name} names no runtime class, and on {needy} an engine then sees no GPU "
            "unless NVIDIA's container runtime is the default; if it isn't, "
            f"{f'create the RuntimeClass {NVIDIA_CLASS} and ' if missing else ''}"
            f"{remedy(f'--runtime-class {NVIDIA_CLASS}', 'podTemplate.spec.runtimeClassName')}"
        )
    elif new:
        yield (
            f"on {needy} the new runtime gets the runtime class {NVIDIA_CLASS}; if the operator has "
            f"podTemplates.allow=none, give --runtime-class {NO_RUNTIME_CLASS}"
        )
        if not runtime.spec.accelerator.node_labels and len(nodes) < len(target.pools):
            yield (
                "the download has that class too, and no label keeps it on a GPU node; if it doesn't start, "
                "set the runtime's spec.accelerator.nodeSelector"
            )


def taint_advice(spec: ModelSpec, target: Target) -> Iterator[str]:
    """The options that would open the first node whose accelerators are reserved by a taint."""
    for node in (each for each in target.pools if each.matches(spec.selector)):
        resource = next(filter(vendor_of, node.accelerators), "")
        keys = node.untolerated(tolerations(spec, target, resource, [node]))
        if resource and keys and not spec.runtime and not any(map(_STATE_TAINT.fullmatch, keys)):
            taints = dict.fromkeys(_taint_text(taint) for taint in node.taints if taint.get("key") in keys)
            options = " ".join(f"--toleration {taint}" for taint in taints)
            yield f"a taint reserves the {resource} of node {node.name}; to use it, give {options}"
            return


def _needs_class(resource: str, nodes: Sequence[Pool]) -> str:
    """The distribution of nodes whose default container runtime gives no access to NVIDIA's GPUs."""
    # The devices of a DeviceClass, whose name has no slash, reach any container runtime through CDI.
    if vendor_of(resource) is not Vendor.NVIDIA or "/" not in resource:
        return ""
    return next((node.distribution for node in nodes if node.needs_nvidia_class), "")


def class_of(runtime: InferenceRuntime) -> str:
    """Name the runtime class of a runtime's Pods; empty for the nodes' default."""
    template = runtime.spec.model_dump(mode="json", by_alias=True).get("podTemplate") or {}
    return value_at(template, "spec.runtimeClassName", "")


def asked_tolerations(spec: ModelSpec) -> list[dict[str, str]]:
    """List the tolerations of --toleration."""
    return [parse_toleration(text) for text in spec.toleration.split(",") if text]


def _taint_text(taint: Mapping[str, Any]) -> str:
    return f"{taint.get('key')}={taint['value']}" if taint.get("value") else str(taint.get("key"))
