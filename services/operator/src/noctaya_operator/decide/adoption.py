"""Taking over a backend of an earlier version without restarting it.

What a new version changes in the Pods of an engine - the image of the agent that waits for the weights, how
they drain, security contexts, the node of the claim - is not worth the minutes that a running model would
need to load again. So a template that differs from an earlier version's in nothing else is kept as long as
Pods of it run; the changes come at zero replicas, or with one that restarts the Pods anyway.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from copy import deepcopy
from typing import Any, Final

from noctaya_api import names
from noctaya_api.engine.drain import TIMEOUT_FLAG
from noctaya_api.engine.families import NAME_FLAG, REVISION_FLAG
from noctaya_api.v1alpha1.inference_runtime import Health

from noctaya_operator.decide.pod_defaults import with_defaults
from noctaya_operator.decide.pod_hash import pod_hash, stored_pod_hash, template_sources
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.service import ServicePlan
from noctaya_operator.render.cache import compile_cache_mount

_SCRIPT: Final = ["python3", "-c"]
_SLEEP: Final = ["/bin/sh", "-c"]


def keep_running_template(desired: Object, live: Mapping[str, Any] | None, plan: ServicePlan) -> Object:
    """The Deployment to apply for `desired`: itself, or with the Pods as `live` has them.

    Args:
        desired: the backend's Deployment as rendered.
        live: as it is, None when there is none.
        plan: what `desired` was rendered from.
    """
    template = _template_of(live)
    if live is None or template is None or not _runs(live):
        return desired
    own_secrets = {reference.name for reference in plan.service.spec.image_pull_secrets}
    added = set(plan.defaults.pull_secrets) - own_secrets
    kept = _with_running_agent(desired["spec"]["template"], template, pull_secrets=added)
    running = {**desired, "spec": {**desired["spec"], "template": kept}}
    for candidate in (desired, running):
        if pod_hash(candidate) == stored_pod_hash(live):
            return candidate
    if template_sources(desired) or template_sources(live):
        return desired
    if "enableServiceLinks" not in template["spec"]:
        kept = _without_family_defaults(_as_0_5_would(kept, template), template, plan)
    if "securityContext" not in _trimmed(template):
        kept = _as_the_alpha_would(kept, template)
    if kept == desired["spec"]["template"]:
        return desired
    if with_defaults(kept) != with_defaults(_without_foreign_metadata(template, kept)):
        return desired
    return {**desired, "spec": {**desired["spec"], "template": kept}}


def _runs(live: Mapping[str, Any]) -> bool:
    """Whether a Pod is there or is wanted. An absent `spec.replicas` means one."""
    status = live.get("status") or {}
    return bool(live["spec"].get("replicas", 1) or status.get("replicas"))


def _with_running_agent(
    template: Mapping[str, Any], live: Mapping[str, Any], *, pull_secrets: Collection[str]
) -> Object:
    """With the image that waited for the weights when the Pods started, and without a new Secret to pull it:
    each version has another one."""
    kept: Object = deepcopy(dict(template))
    images = {each.get("name"): each.get("image") for each in live["spec"].get("initContainers") or ()}
    for container in kept["spec"].get("initContainers", ()):
        if container["name"] == names.CONTAINER_WAIT_FOR_PREWARM:
            container["image"] = images.get(container["name"]) or container["image"]
    running = {each.get("name") for each in live["spec"].get("imagePullSecrets") or ()}
    new = {*pull_secrets} - running
    secrets = [each for each in kept["spec"].pop("imagePullSecrets", ()) if each["name"] not in new]
    return {**kept, "spec": {**kept["spec"], **({"imagePullSecrets": secrets} if secrets else {})}}


def _as_0_5_would(template: Mapping[str, Any], live: Mapping[str, Any]) -> Object:
    """With service links, and with a shell that sleeps while the replica drains."""
    kept: Object = deepcopy(dict(template))
    pod, running = kept["spec"], live["spec"]
    del pod["enableServiceLinks"]
    for container in pod.get("initContainers", ()):
        container.pop("resources", None)
    serving = pod["containers"][0]
    found: Mapping[str, Any] = next(iter(running.get("containers") or ()), {})
    hook = (found.get("lifecycle") or {}).get("preStop") or {}
    if "lifecycle" in serving and ((hook.get("exec") or {}).get("command") or [])[:2] == _SLEEP:
        serving["lifecycle"] = deepcopy(dict(found["lifecycle"]))
        pod["terminationGracePeriodSeconds"] = running.get("terminationGracePeriodSeconds")
        if TIMEOUT_FLAG not in (found.get("args") or ()):
            serving["args"] = _without_flag(serving.get("args") or [], TIMEOUT_FLAG)
    return kept


def _without_family_defaults(template: Object, live: Mapping[str, Any], plan: ServicePlan) -> Object:
    """With the environment, probes, mounts and flags of release 0.5.0, the same for every family."""
    kept = deepcopy(template)
    serving, engine = kept["spec"]["containers"][0], plan.serving
    if serving.get("env", []) == list(engine.env):
        serving.pop("env", None)
        if engine.generic_env:
            serving["env"] = [dict(entry) for entry in engine.generic_env]
    serving["volumeMounts"] = [mount for mount in serving["volumeMounts"] if mount != compile_cache_mount()]
    own_probes = (plan.runtime.spec.health or Health()).manifest()
    for kind in ("startup", "readiness", "liveness"):
        if not own_probes.get(kind, {}).get("timeoutSeconds"):
            serving.get(f"{kind}Probe", {}).pop("timeoutSeconds", None)
    if "startup" not in own_probes:
        serving["startupProbe"] |= {"periodSeconds": 10, "failureThreshold": 60}
    # That release adds these also where a script, a file or another spelling sets them.
    added = ([NAME_FLAG, plan.source.path], [REVISION_FLAG, plan.source.revision])
    args = list((live["spec"].get("containers") or [{}])[0].get("args") or ())
    for index in range(len(args)):
        if args[index : index + 2] in added and args[:index] + args[index + 2 :] == serving.get("args", []):
            serving["args"] = args
    return kept


def _without_flag(words: list[str], flag: str) -> list[str]:
    if flag not in words:
        return words
    place = words.index(flag)
    return words[:place] + words[place + 2 :]


def _as_the_alpha_would(template: Mapping[str, Any], live: Mapping[str, Any]) -> Object:
    """Without security contexts and affinity, and with a script that waits for the weights."""
    kept: Object = deepcopy(dict(template))
    pod = kept["spec"]
    pod.pop("securityContext", None)
    pod.pop("affinity", None)
    for container in pod["containers"]:
        container.pop("securityContext", None)
    if "initContainers" in pod and (script := _waiting_script(live)) is not None:
        pod["initContainers"] = [script]
    return kept


def _without_foreign_metadata(live: Mapping[str, Any], ours: Mapping[str, Any]) -> Object:
    """The template without labels and annotations that others put there, `kubectl rollout restart` for one.

    They stay in the cluster: server-side apply leaves alone what is not ours.
    """
    found, wanted = live.get("metadata") or {}, ours["metadata"]
    metadata = {}
    for field, own in (("labels", names.LABEL_RUNTIME), ("annotations", names.ANNOTATION_VOLCANO_QUEUE)):
        known = {own, *wanted.get(field, {})}
        metadata[field] = {name: value for name, value in (found.get(field) or {}).items() if name in known}
    return {**live, "metadata": metadata}


def _waiting_script(live: Mapping[str, Any]) -> Object | None:
    """The alpha's init container, which ran Python from the engine's image."""
    found = live["spec"].get("initContainers") or []
    if len(found) != 1 or found[0].get("name") != names.CONTAINER_WAIT_FOR_PREWARM:
        return None
    words = [*(found[0].get("command") or []), *(found[0].get("args") or [])]
    return deepcopy(dict(found[0])) if words[:2] == _SCRIPT else None


def _template_of(live: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    spec = live.get("spec") if live is not None else None
    template = spec.get("template") if isinstance(spec, Mapping) else None
    if not isinstance(template, Mapping) or not isinstance(template.get("spec"), Mapping):
        return None
    return template


def _trimmed(template: Mapping[str, Any]) -> Object:
    return {name: value for name, value in template["spec"].items() if value}
