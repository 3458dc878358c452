"""The shipped examples of a family, patched for a run on this machine."""

import copy
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_kit import Object, load_objects
from noctaya_small_models.catalogue import MAIN, NEIGHBOUR

from .families import VLLM, Family

EXAMPLES: Final = Path(__file__).parents[5] / "examples/engines"
ALIAS: Final = "gpt-4o"
PATTERN: Final = "claude-*"
LIST_ALIAS: Final = "either"
GATEWAY: Final = {
    "apiVersion": "serving.noctaya.io/v1alpha1",
    "kind": "LLMGateway",
    "metadata": {"name": "models"},
    "spec": {"aliases": {ALIAS: MAIN, PATTERN: MAIN, LIST_ALIAS: [NEIGHBOUR, MAIN]}},
}


def manifests(family: Family, adapter: Path) -> list[Object]:
    """The runtime, two services with different weights, and a gateway with aliases."""
    (runtime,) = load_objects(EXAMPLES / family.name / "runtime.yaml")
    container = runtime["spec"]["container"]
    variables = {**family.env, "ADAPTER": str(adapter)}
    container.setdefault("env", []).extend({"name": key, "value": value} for key, value in variables.items())
    if family.name == VLLM.name:
        # It fails this probe once a test has signalled it, and on busy cores its last answer takes minutes.
        runtime["spec"]["health"]["liveness"]["failureThreshold"] *= 10

    (example,) = load_objects(EXAMPLES / family.name / "service.yaml")
    services = []
    for name, args in {MAIN: family.main_args, NEIGHBOUR: ()}.items():
        service = copy.deepcopy(example)
        service["metadata"]["name"] = name
        spec = service["spec"]
        spec["model"]["source"] = {"uri": f"pvc://models/{name}"}
        del spec["cache"]
        spec["runtime"].setdefault("argsOverride", []).extend([*family.args, *args])
        spec["scaling"] |= {"minRunTime": "1s", "maxWait": "1s", "scaleDownStabilization": "1h"}
        spec["endpoint"] = {"coldStart": {"heartbeatInterval": "200ms"}}
        services.append(service)
    return [runtime, *services, GATEWAY]


def standby_manifests() -> list[Object]:
    """vLLM on CPUs, and two services that have standby and otherwise the default scaling."""
    runtime, *services, _ = manifests(replace(VLLM, main_args=(), env={}), Path())
    runtime["spec"]["vendor"] = "cpu"
    del runtime["spec"]["accelerator"]
    for service in services:
        del service["spec"]["resources"], service["spec"]["endpoint"]
        service["spec"]["scaling"] = {"standby": "1h", "activationTimeout": "20m"}
    return [runtime, *services]
