"""Why a service can't have `scaling.standby`, each with its remedy. Pure."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from noctaya_api import names
from noctaya_api.messages.standby import ENV_TOKEN
from noctaya_api.structural import Path, format_path
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.complaint import Complaint
from noctaya_core.engine._command_line import container_commands, runs_script
from noctaya_core.engine._shell import UNKNOWN
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.options import options
from noctaya_core.pod_template.merge import container_of, merge_templates
from noctaya_core.pod_template.refusals import containers_in, port_problems, template_problems
from noctaya_core.standby import SUPERVISOR_PORT
from noctaya_core.standby.engines import SLEEP_TRAITS
from noctaya_core.standby.sleep import SleepTraits

MAX_MEMORY_SHARE: Final = 0.95
"""Of a device's memory. Each sleeper leaves 1 to 2 GB there, so small devices need less."""
ENFORCE_LABEL: Final = "pod-security.kubernetes.io/enforce"
PROGRAM_VOLUME: Final = "standby"
LOCKS_VOLUME: Final = "standby-locks"
"""Also the name of the init container that prepares it."""
_STANDBY: Final = "spec.scaling.standby"
_WITHOUT_STANDBY: Final = "remove scaling.standby"
_SANDBOX: Final = re.compile(r"kata|gvisor|runsc")
_REACHES_LOOPBACK: Final = frozenset({"", "0.0.0.0", "::", "127.0.0.1", "localhost"})  # noqa: S104


class Problem(NamedTuple):
    """A field that rules standby out, and what to change."""

    field: str
    message: str
    of_runtime: bool = False
    """Whether the field is the InferenceRuntime's and not the LLMService's."""


def standby_problems(service: LLMService, runtime: InferenceRuntime, *, local: bool) -> list[Problem]:
    """What rules standby out; empty for a service without it. `local` leaves out what only a Pod needs."""
    if service.spec.scaling.standby is None:
        return []
    family = runtime.spec.family
    if family not in SLEEP_TRAITS:
        sleepers = " and ".join(FAMILIES[each].title for each in SLEEP_TRAITS)
        message = f"works with {sleepers}, and InferenceRuntime {runtime.name} has the family {family}"
        return [Problem(_STANDBY, f"{message}; remove it, or choose another runtime")]
    traits, pod = SLEEP_TRAITS[family], {} if local else _merged_templates(service, runtime)
    problems = [*_scaling(service), *_command_line(service, runtime, traits, pod, local=local)]
    for index, variable in enumerate(runtime.spec.container.env):
        if _overrides(variable.manifest(), traits):
            problems.append(Problem(f"spec.container.env[{index}]", _is_set(variable.name), of_runtime=True))
    if not local:
        problems += [*_pod(service, runtime), *_sharing(service, runtime, pod.get("spec", {}))]
        for owner in (runtime, service):
            for path, message in _template(_valid_template(owner), traits):
                problems.append(
                    Problem(format_path(("spec", "podTemplate", *path)), message, owner is runtime)
                )
    return problems


def pod_security_complaint(
    namespace: str, labels: Mapping[str, str], *, remedy: str = _WITHOUT_STANDBY
) -> Complaint | None:
    """Say that a namespace's Pod Security level forbids the volume of the locks. Standby is the subject."""
    level = labels.get(ENFORCE_LABEL, "privileged")
    if level == "privileged":
        return None
    return Complaint(
        f"needs a directory of the node for its locks, which the Pod Security level {level} of the namespace "
        f"{namespace} forbids",
        f"label the namespace {ENFORCE_LABEL}=privileged, or {remedy}",
    )


def pod_security_problem(
    namespace: str, labels: Mapping[str, str], *, remedy: str = _WITHOUT_STANDBY
) -> Problem | None:
    """Return the `pod_security_complaint` as a problem of the field for standby."""
    complaint = pod_security_complaint(namespace, labels, remedy=remedy)
    return None if complaint is None else Problem(_STANDBY, str(complaint))


def entrypoint(
    runtime: InferenceRuntime, command: Sequence[str], args: Sequence[str]
) -> tuple[str, ...] | None:
    """What the container runs before `args`; None if only its image knows."""
    traits = FAMILIES[runtime.spec.family]
    if command:
        return tuple(command)
    if args and not args[0].startswith("-") and traits.program and traits.program.search(" ".join(args[:3])):
        return ()
    official = traits.entrypoint_images and traits.entrypoint_images.fullmatch(runtime.spec.container.image)
    return traits.command if official else None


def _scaling(service: LLMService) -> Iterator[Problem]:
    scaling = service.spec.scaling
    if scaling.max > 1:
        yield Problem("spec.scaling.max", f"standby works with one replica, not {scaling.max}; set it to 1")


def _command_line(
    service: LLMService,
    runtime: InferenceRuntime,
    traits: SleepTraits,
    pod: Mapping[str, Any],
    *,
    local: bool,
) -> Iterator[Problem]:
    container = runtime.spec.container
    args = (*container.args, *service.spec.runtime.args_override)
    program = ", ".join(FAMILIES[runtime.spec.family].command)
    if runs_script(container.command, args):
        message = (
            f"is a shell script, to which standby can't add flags; start the engine directly: [{program}]"
        )
        yield Problem("spec.container.command", message, of_runtime=True)
        return
    if not local and entrypoint(runtime, container.command, args) is None:
        message = "is required, because standby's supervisor takes the place of the image's entrypoint"
        yield Problem("spec.container.command", f"{message}; set it, such as [{program}]", of_runtime=True)
    serving = container_of(pod, names.CONTAINER_SERVING)
    env = [*(variable.manifest() for variable in container.env), *serving.get("env", ())]
    commands = container_commands(container.command, args, env, env_from=bool(serving.get("envFrom")))
    values = dict(options([word for command in commands for word in command.words]))
    if runtime.spec.vendor is not Vendor.CPU and (fault := _share_fault(values.get(traits.memory_flag))):
        remedy = f"add {traits.memory_flag} with at most {MAX_MEMORY_SHARE}, such as 0.8"
        yield Problem("spec.runtime.argsOverride", f"{fault}; {remedy}")
    if not local and values.get("--host", "") not in _REACHES_LOOPBACK:
        message = "standby's supervisor reaches the engine at 127.0.0.1; add --host 0.0.0.0"
        yield Problem("spec.runtime.argsOverride", message)


def _share_fault(value: str | None) -> str:
    """What is wrong with the engine's share of the device's memory; empty if nothing is known to be."""
    if value is None:
        return "standby needs an explicit share of the accelerator's memory, to leave room for other models"
    try:
        share = float(value)
    except ValueError:
        share = math.nan
    if UNKNOWN in value or 0 < share <= MAX_MEMORY_SHARE:
        return ""
    if share > MAX_MEMORY_SHARE:
        return f"a share of {share:g} of the accelerator's memory leaves no room for models on standby"
    return "the share of the accelerator's memory is not a number above 0"


def _pod(service: LLMService, runtime: InferenceRuntime) -> Iterator[Problem]:
    if service.spec.resources.memory is None:
        message = "is required, because standby keeps the weights in host memory"
        yield Problem("spec.resources.memory", f"{message}; set it to their size plus 4Gi")
    if service.spec.endpoint.isolate_engine is False:
        message = "can't be false, because only gateways may reach an engine with standby; remove it"
        yield Problem("spec.endpoint.isolateEngine", message)
    if runtime.spec.restricted:
        message = "restricted rules out the directory of the node that holds standby's locks; use baseline"
        yield Problem("spec.podSecurity.level", message, of_runtime=True)
    port = runtime.spec.container.port
    if port.container_port == SUPERVISOR_PORT:
        message = f"{SUPERVISOR_PORT} is the port of standby's supervisor; choose another"
        yield Problem("spec.container.port.containerPort", message, of_runtime=True)


def _sharing(service: LLMService, runtime: InferenceRuntime, pod: Mapping[str, Any]) -> Iterator[Problem]:
    if runtime.spec.vendor is Vendor.CPU:
        return
    claim = "set resources.accelerators to 0 and name one ResourceClaim as resourceClaimName in podTemplate"
    if not service.spec.resources.accelerators:
        if not any(entry.get("resourceClaimName") for entry in pod.get("resourceClaims") or ()):
            message = "is 0, and the Pod shares no ResourceClaim with other models"
            yield Problem("spec.resources.accelerators", f"{message}; set it to 1, or {claim}")
    elif runtime.spec.accelerator.method or runtime.spec.accelerator.device_class_name:
        yield Problem(
            _STANDBY,
            f"frees nothing on InferenceRuntime {runtime.name}: the scheduler reserves a Pod's part of "
            f"the device until it ends; use scaling.keepWarm or a time-sliced resource, or {claim}",
        )
    elif not runtime.spec.accelerator.time_sliced:
        yield Problem(
            "spec.accelerator.resourceName",
            f"{runtime.spec.accelerator.resource_name} is not shared, so a model on standby would keep every "
            "other from the device; name a time-sliced resource (one that ends in .shared, or set "
            f"accelerator.sharing.timeSliced), or {claim}",
            of_runtime=True,
        )


def _template(template: Mapping[str, Any], traits: SleepTraits) -> Iterator[tuple[Path, str]]:
    pod = template.get("spec") or {}
    if pod.get("hostNetwork"):
        yield ("spec", "hostNetwork"), "would open the engine's sleep routes to the node's network; remove it"
    if _SANDBOX.search(pod.get("runtimeClassName") or ""):
        yield ("spec", "runtimeClassName"), "is a sandbox, whose file locks other Pods don't see; remove it"
    for index, volume in enumerate(pod.get("volumes") or ()):
        if volume["name"] in {PROGRAM_VOLUME, LOCKS_VOLUME}:
            yield ("spec", "volumes", index, "name"), "is the name of a volume of standby; choose another"
    for path, _ in port_problems(template, (SUPERVISOR_PORT,)):
        yield path, "is the port of standby's supervisor; choose another"
    for path, container in containers_in(template):
        if container["name"] == LOCKS_VOLUME:
            yield (*path, "name"), "is the name of a container of standby; choose another"
        if container["name"] != names.CONTAINER_SERVING:
            continue
        if "livenessProbe" in container:
            remedy = "remove it; health.liveness of the InferenceRuntime is checked while the engine is awake"
            yield (*path, "livenessProbe"), f"would restart a model on standby; {remedy}"
        for index, variable in enumerate(container.get("env") or ()):
            if _overrides(variable, traits):
                yield (*path, "env", index), _is_set(variable["name"])


def _overrides(variable: Mapping[str, Any], traits: SleepTraits) -> bool:
    name = variable["name"]
    return name == ENV_TOKEN or (name in traits.env and variable.get("value") != traits.env[name])


def _is_set(variable: str) -> str:
    return f"{variable} is reserved for standby; remove it"


def _valid_template(owner: LLMService | InferenceRuntime) -> Mapping[str, Any]:
    """The owner's Pod template; empty for one that is refused with or without standby."""
    template = owner.spec.pod_template
    return template if template and not template_problems(template) else {}


def _merged_templates(service: LLMService, runtime: InferenceRuntime) -> Mapping[str, Any]:
    return merge_templates({}, filter(None, (_valid_template(runtime), _valid_template(service))))
