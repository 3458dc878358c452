"""Merges Pod templates into rendered Deployments and Jobs, and fits them to a namespace's LimitRanges."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any, Final

from noctaya_api import names
from noctaya_api.quantity import parse_quantity
from noctaya_core.cluster.limit_ranges import Bounds
from noctaya_core.pod_template.engine import Layer
from noctaya_core.pod_template.merge import container_of, merge_templates
from noctaya_core.pod_template.refusals import OWN_INIT_CONTAINERS
from noctaya_core.pod_template.shape import PATCH

from noctaya_operator.defaults import PodTemplates
from noctaya_operator.kube.objects import Object, annotations_of
from noctaya_operator.kube.pods import containers_of, devices_of
from noctaya_operator.plan.prewarm import has_download, only_resolves
from noctaya_operator.render.adapters import checks_on_any_node, fetches_adapters
from noctaya_operator.render.agent_containers import reaches_hub
from noctaya_operator.render.backend import REPLACE
from noctaya_operator.render.pod_parts import has_own_resources
from noctaya_operator.render.registry_network import with_registry_network

_INHERITED: Final = (
    "nodeSelector",
    "nodeName",
    "tolerations",
    "schedulerName",
    "priorityClassName",
    "runtimeClassName",
    "serviceAccountName",
    "imagePullSecrets",
    "dnsPolicy",
    "dnsConfig",
    "hostAliases",
)
"""Placement and identity: the prewarm Job has to write the weights where the engine reads them."""
_NODE_CHOICE: Final = ("nodeSelector", "nodeName", "affinity", "tolerations", "runtimeClassName")
"""What a Job that writes no weights does not inherit."""
_OF_THE_AGENT: Final = ("env", "envFrom", "resources", "volumeMounts")


def with_pod_templates(obj: Object, templates: PodTemplates) -> Object:
    """The object with the templates for its kind of Pod; the same object when there are none."""
    if "template" not in obj.get("spec", ()):
        return obj
    return within_limits(with_registry_network(_with_layers(obj, templates)), templates.bounds)


def within_limits(workload: Object, all_bounds: Sequence[Bounds]) -> Object:
    """Fit a Deployment or a Job. Amounts that a user chose stay, and admission judges them."""
    if not all_bounds:
        return workload
    fitted = deepcopy(workload)
    pod = fitted["spec"]["template"]["spec"]
    for container in filter(has_own_resources, containers_of(pod)):
        requests, limits = container["resources"]["requests"], container["resources"]["limits"]
        for bounds in all_bounds:
            name = bounds.resource
            request, limit = parse_quantity(requests[name]), parse_quantity(limits[name])
            # A refusal names the rule, while a container that is killed for its memory would not.
            if name != "memory" or request <= bounds.most:
                requests[name], limits[name] = map(bounds.text, bounds.nearest(request, limit))
    return fitted


def _with_layers(obj: Object, templates: PodTemplates) -> Object:
    match obj["spec"]["template"]["spec"]["containers"][0]["name"]:
        case names.CONTAINER_GATEWAY:
            return _merged(obj, templates.gateway)
        case names.CONTAINER_SCALER:
            return _merged(obj, templates.scaler)
        case names.CONTAINER_PREWARM:
            inherited = [Layer(layer.source, _for_prewarm(layer.template)) for layer in templates.engine]
            if only_resolves(obj) or checks_on_any_node(obj):
                inherited = list(map(_on_any_node, inherited))
            steps = obj["spec"]["template"]["spec"].get("initContainers", ())
            if any(step["name"] == names.CONTAINER_ADAPTERS for step in steps):
                obj = _merged(obj, _for_sidecar(templates, names.CONTAINER_ADAPTERS))
            return _merged(_merged(obj, templates.prewarm), inherited)
    if has_download(obj):
        obj = _merged(obj, _for_sidecar(templates, names.CONTAINER_PREWARM))
    if fetches_adapters(obj):
        obj = _merged(obj, _for_sidecar(templates, names.CONTAINER_ADAPTERS))
    return _engine(obj, templates.engine) if templates.engine else obj


def _engine(deployment: Object, layers: Sequence[Layer]) -> Object:
    accelerators = devices_of(deployment["spec"]["template"]["spec"])
    merged = _merged(deployment, layers)
    template = merged["spec"]["template"]
    other_devices = devices_of(template["spec"]) != accelerators
    if other_devices:
        annotations = template["metadata"].setdefault("annotations", {})
        claimed = annotations_of(deployment["spec"]["template"]).get(names.ANNOTATION_ACCELERATOR)
        annotations[names.ANNOTATION_ACCELERATOR] = claimed or next(iter(accelerators), "")
    if _hides_lack_of_room(template["spec"]):
        merged["spec"]["strategy"] = {"type": "RollingUpdate", "rollingUpdate": dict(REPLACE)}
    return merged


def _hides_lack_of_room(pod: Object) -> bool:
    """Whether a second Pod would get a node although the first has its devices, so that it can't start."""
    shared_claim = any(claim.get("resourceClaimName") for claim in pod.get("resourceClaims") or ())
    return shared_claim or bool(pod.get("nodeName") and devices_of(pod))


def _merged(obj: Object, layers: Sequence[Layer]) -> Object:
    if not layers:
        return obj
    template = merge_templates(obj["spec"]["template"], (layer.template for layer in layers))
    pod = template["spec"]
    adjusted = pod.pop("initContainers", ())
    if present := [item for item in adjusted if "image" in item or item["name"] not in OWN_INIT_CONTAINERS]:
        pod["initContainers"] = present
    if "serviceAccountName" in pod:
        # The API server fills either field from the other, so only an owner of both can remove them.
        pod["serviceAccount"] = pod["serviceAccountName"]
    annotations = dict(annotations_of(obj))
    sources = (annotations.get(names.ANNOTATION_POD_TEMPLATES), *(layer.source for layer in layers))
    annotations[names.ANNOTATION_POD_TEMPLATES] = ", ".join(filter(None, sources))
    return {
        **obj,
        "metadata": {**obj["metadata"], "annotations": annotations},
        "spec": {**obj["spec"], "template": template},
    }


def _for_prewarm(template: Mapping[str, Any]) -> Object:
    """The part of an engine's template that its prewarm Job takes over."""
    engine = template.get("spec", {})
    pod = {field: engine[field] for field in _INHERITED if field in engine}
    if affinity := _part(engine.get("affinity", {}), "nodeAffinity"):
        pod["affinity"] = affinity
    context = engine.get("securityContext") or {}
    if groups := {name: context[name] for name in ("fsGroup", "supplementalGroups") if name in context}:
        pod["securityContext"] = groups
    variables = container_of(template, names.CONTAINER_SERVING).get("env", ())
    pod["containers"] = [{"name": names.CONTAINER_PREWARM, "env": list(filter(reaches_hub, variables))}]
    return {"spec": pod}


def _on_any_node(layer: Layer) -> Layer:
    pod = {field: value for field, value in layer.template["spec"].items() if field not in _NODE_CHOICE}
    return Layer(layer.source, {"spec": pod})


def _for_sidecar(templates: PodTemplates, name: str) -> list[Layer]:
    """Give a replica's download what the templates give the Job's container, with the volumes it mounts."""
    inherited = (Layer(layer.source, _for_prewarm(layer.template)) for layer in templates.engine)
    layers = []
    for source, template in ((each.source, each.template) for each in (*templates.prewarm, *inherited)):
        container = container_of(template, names.CONTAINER_PREWARM)
        given = {field: container[field] for field in _OF_THE_AGENT if container.get(field)}
        mounted = {mount.get("name") for mount in given.get("volumeMounts", ())}
        volumes = [each for each in template.get("spec", {}).get("volumes") or () if each["name"] in mounted]
        if given:
            pod = {"initContainers": [{"name": name, **given}], "volumes": volumes}
            layers.append(Layer(source, {"spec": pod}))
    return layers


def _part(patch: Mapping[str, Any] | None, field: str) -> Object:
    """The patch that has the same effect on `field`, and none on the other fields."""
    if patch is None or patch.get(PATCH) == "delete":
        return {field: None}
    if PATCH in patch:
        return {field: {PATCH: "replace", **patch[field]} if patch.get(field) else None}
    return {field: patch[field]} if field in patch else {}
