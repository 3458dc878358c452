"""The way back to the last good revision, which never brings back access that an edit has taken away.

Access follows the new spec wherever it can be separated from the engine. Where it is part of the engine's
command line, environment or Pod, and the edit has narrowed it, there is no way back.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import InferenceRuntimeSpec
from noctaya_api.v1alpha1.llmservice import RuntimeRef
from noctaya_api.v1alpha1.llmservice_delivery import Cache, CacheStrategy, InlineSource, Model
from noctaya_api.v1alpha1.pod_template import PodTemplate
from noctaya_core.source_server import server_of
from noctaya_core.update.access import (
    Access,
    NoWayBack,
    access_by,
    access_of_flags,
    access_of_setting,
    check_access,
)

from noctaya_operator.plan.revision import CACHE_LAYOUT, CACHE_VOLUME_FIELDS, Inputs, inputs_of

GRANTING_FIELDS: Final = ("hostNetwork", "hostPID", "hostIPC", "shareProcessNamespace")
_GUARDING_FIELDS: Final = (
    "securityContext",
    "serviceAccountName",
    "serviceAccount",
    "automountServiceAccountToken",
    "runtimeClassName",
    "hostUsers",
)
_CONFINING_FIELDS: Final = (
    "nodeSelector",
    "nodeSelectorIn",
    "nodeName",
    "affinity",
    "scheduler",
    "schedulerName",
    "priorityClassName",
    "deviceClassName",
)
"""The fields of a runtime's accelerator and Pod by which an administrator decides where engines run."""
_HARMLESS_VOLUMES: Final = frozenset({"emptyDir", "configMap", "downwardAPI", "ephemeral", "image"})
_OWN_FILE: Final = re.compile(rf"{names.ENGINE_FILES_DIR}/([\w.-]+)")


def way_back(
    good: Inputs, wanted: Inputs, service: LLMService, runtime: InferenceRuntime | None
) -> tuple[LLMService, InferenceRuntime]:
    """Put the last good engine into today's service. Raises NoWayBack.

    `runtime` is what exists today under the name of the last good revision's runtime.
    """
    if runtime is None or good.runtime is None:
        raise NoWayBack(f"the InferenceRuntime {good.runtime_name} was deleted, or is not valid")
    newest = wanted.runtime or runtime.spec
    check_access(_access_of(good), _access_of(wanted.model_copy(update={"runtime": newest})))
    check_access(_placement_of(good.runtime), _placement_of(runtime.spec))
    if wanted.runtime_name != good.runtime_name:
        # Naming another runtime must not preserve what an administrator has since taken from this one.
        check_access(_access_of(good), _access_of(good.model_copy(update={"runtime": runtime.spec})))

    # Nor may the other runtime lend this one what it doesn't allow itself.
    stricter = runtime.spec if runtime.spec.restricted else newest
    admin_paths = [path for path in newest.allowed_admin_paths if path in runtime.spec.allowed_admin_paths]
    of_runtime = {
        "pod_security": stricter.pod_security or runtime.spec.pod_security,
        "allowed_admin_paths": admin_paths,
        "wake_paths": runtime.spec.wake_paths,
        "pod_template": _with_metadata(good.runtime.pod_template, runtime.spec.pod_template),
    }
    of_service = {
        "model": _with_credentials(good, wanted.model.source),
        "runtime": RuntimeRef(name=good.runtime_name, args_override=good.args_override, files=good.files),
        "resources": good.resources,
        "cache": _with_layout(wanted.cache, good.cache),
        "pod_template": _with_metadata(good.pod_template, wanted.pod_template),
    }
    annotations = {**service.metadata.annotations, names.ANNOTATION_DESCRIPTION: good.description}
    metadata = service.metadata.model_copy(update={"annotations": annotations})
    spec = service.spec.model_copy(update=of_service)
    former_service = service.model_copy(update={"metadata": metadata, "spec": spec})
    former_runtime = runtime.model_copy(update={"spec": good.runtime.model_copy(update=of_runtime)})
    former = inputs_of(former_service, former_runtime, good.adapters)
    if (former.revision, former.secret_in_pod) == (wanted.revision, wanted.secret_in_pod):
        is_secret = former.secret_in_pod != good.secret_in_pod
        changed = "model.source.secretRef" if is_secret else "podSecurity or the Pod's metadata"
        raise NoWayBack(f"the edit changed only {changed}, which always applies")
    return former_service, former_runtime


def _with_credentials(good: Inputs, new: InlineSource | None) -> Model:
    """Use the new Secret, unless it is meant for another server. Raises NoWayBack."""
    model = good.model
    old = model.source
    if old is None or (new is not None and new.secret_ref == old.secret_ref):
        return model
    if good.pod_reads_source and old.secret_ref is None:
        return model  # its Pod has worked without one, and would be replaced for it
    secret = None
    if new is not None and server_of(new.uri, new.endpoint) == server_of(old.uri, old.endpoint):
        secret = new.secret_ref
    if secret is None and good.secret_in_pod:
        raise NoWayBack(
            "the edit took model.source.secretRef away, with which each replica reads its weights"
        )
    return model.model_copy(update={"source": old.model_copy(update={"secret_ref": secret})})


def _with_layout(new: Cache, old: Cache) -> Cache:
    kept = set(CACHE_LAYOUT)
    if any(getattr(new, name) != getattr(old, name) for name in CACHE_VOLUME_FIELDS):
        kept |= {"size", "retain"}  # the new values describe another volume
    return new.model_copy(update={name: getattr(old, name) for name in kept})


def _with_metadata(old: PodTemplate | None, new: PodTemplate | None) -> PodTemplate | None:
    """Use the new labels and annotations, by which network policies and webhooks grant access."""
    template = {name: value for name, value in (old or {}).items() if name != "metadata"}
    if new and "metadata" in new:
        template["metadata"] = new["metadata"]
    return template or None


def _placement_of(runtime: InferenceRuntimeSpec) -> Iterator[Access]:
    """Yield the settings that say where a runtime's engines may run."""
    for part in (runtime.accelerator.manifest(), (runtime.pod_template or {}).get("spec")):
        if not isinstance(part, dict):
            continue
        for name in filter(part.get, _CONFINING_FIELDS):
            yield access_by(f"the runtime's {name}", part[name], guards=True)
        for toleration in _entries(part, "tolerations"):
            yield access_by("the runtime's tolerations", toleration)


def _access_of(inputs: Inputs) -> Iterator[Access]:
    return with_files(_settings_of(inputs), inputs.files)


def with_files(settings: Iterator[Access], files: Mapping[str, str]) -> Iterator[Access]:
    """Count the `runtime.files` that a setting names as a part of it, since a Pod gets them with it."""
    for setting in settings:
        texts = [files.get(name) for name in _OWN_FILE.findall(setting.value)]
        yield access_by(setting.name, [setting.value, *texts], guards=setting.guards)


def _settings_of(inputs: Inputs) -> Iterator[Access]:
    if inputs.cache.strategy is CacheStrategy.HOST_PATH:
        yield access_by("the cache's host path", None)
    if inputs.runtime is not None:
        yield from of_container(inputs.runtime.container.manifest())
        yield from of_pod(inputs.runtime.pod_template)
    yield from of_container({"args": inputs.args_override})
    yield from of_pod(inputs.pod_template)


def of_pod(template: PodTemplate | None) -> Iterator[Access]:
    """Yield the access that a Pod template grants or guards."""
    pod = (template or {}).get("spec")
    if not isinstance(pod, dict):
        return
    yield from (access_by(name, pod[name]) for name in GRANTING_FIELDS if pod.get(name))
    yield from (access_by(name, pod[name], guards=True) for name in _GUARDING_FIELDS if name in pod)
    yield from (access_by("imagePullSecrets", entry) for entry in _entries(pod, "imagePullSecrets"))
    harmless = []
    for volume in _entries(pod, "volumes"):
        if _HARMLESS_VOLUMES.isdisjoint(volume):
            yield access_by(f"the volume {volume.get('name')}", volume)
        else:
            harmless.append(volume.get("name"))
    for container in (*_entries(pod, "initContainers"), *_entries(pod, "containers")):
        yield from of_container(container)
        for mount in _entries(container, "volumeMounts"):
            if mount.get("name") not in harmless:
                yield access_by(f"the mount of {mount.get('name')}", [container.get("name"), mount])


def of_container(container: Mapping[str, Any]) -> Iterator[Access]:
    """Yield the access that a container grants or guards."""
    if context := container.get("securityContext"):
        yield access_by("securityContext", [container.get("name"), context], guards=True)
    for source in _entries(container, "envFrom"):
        if "secretRef" in source:
            yield access_by("envFrom", source, guards=True)  # it may hold the engine's key
    yield from (access_by("hostPort", port) for port in _entries(container, "ports") if "hostPort" in port)
    for variable in _entries(container, "env"):
        name = str(variable.get("name"))
        if "secretKeyRef" in str(variable.get("valueFrom")):
            yield access_by(f"the variable {name}", variable)
        yield from access_of_setting(f"the variable {name}", name, variable)
    # Searched as text, because a flag may stand inside a shell's script.
    parts = (container.get("command"), container.get("args"))
    line = " ".join(str(word) for part in parts if isinstance(part, list) for word in part)
    yield from access_of_flags(line)


def _entries(parent: Mapping[str, Any], field: str) -> list[Mapping[str, Any]]:
    """Read a list of objects from a Pod template that is not validated yet."""
    entries = parent.get(field)
    return [entry for entry in entries if isinstance(entry, dict)] if isinstance(entries, list) else []
