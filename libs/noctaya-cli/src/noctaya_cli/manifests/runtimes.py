"""The InferenceRuntime of each engine family, from the examples that ship with the command."""

import json
from functools import cache
from typing import Any, Final

import yaml
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.description import Build
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.shipped import FILES

STALL_TIMEOUT: Final = "10m"
"""The examples' `endpoint.stallTimeout`. On CPUs, reading one prompt can pause other answers for minutes."""
_PLAIN_FAILURES: Final = 6
"""A minute of failures, for a route that doesn't wait for the engine's running step."""


def runtime_manifest(family: Family) -> dict[str, Any]:
    """A fresh copy of examples/engines/FAMILY/runtime.yaml. The family `custom` has none."""
    manifest: dict[str, Any] = json.loads(_example(family))
    return manifest


@cache
def _example(family: Family) -> str:
    """Read a family's example as JSON, which is loaded for each model and is far quicker than YAML."""
    text = (FILES / "examples" / "engines" / family / "runtime.yaml").read_text(encoding="utf-8")
    return json.dumps(yaml.safe_load(text))


def installed_runtime(family: Family, build: Build) -> dict[str, Any]:
    """Return the family's example without the arguments that this build of the engine refuses."""
    manifest, traits = runtime_manifest(family), FAMILIES[family]
    if () < build.version < traits.auto_context_since:
        args = manifest["spec"]["container"]["args"]
        position = args.index(traits.sizing.context.flags[0])
        del args[position : position + 2]
    return manifest


def health_of(family: Family, *, start_seconds: int, example_image: bool) -> dict[str, Any]:
    """The probes of the family's example, with this much time to load.

    Without `example_image` the engine's version is unknown, and an older one may lack a route.
    """
    health, path = runtime_manifest(family)["spec"]["health"], FAMILIES[family].health_path
    for probe in health.values():
        if not example_image and probe.get("httpGet", {}).get("path") in FAMILIES[family].recent_routes:
            probe["httpGet"]["path"] = path
            probe["failureThreshold"] = _PLAIN_FAILURES
    startup = {
        "httpGet": {"path": path, "port": "http"},
        "periodSeconds": 1,
        "failureThreshold": start_seconds,
    }
    return {"startup": startup, **health}
