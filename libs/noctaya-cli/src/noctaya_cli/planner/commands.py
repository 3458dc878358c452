"""Turns a model with a `command` into a service on a runtime of the family `custom`."""

from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_api import names
from noctaya_api.messages.model_description import ModelDescription
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.manifests.templates import literal
from noctaya_cli.models.file.command import PORT
from noctaya_cli.planner.manifests import command_fields, object_manifest
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Object
from noctaya_cli.text.sizes import MIB

_START_SECONDS: Final = 600
_BUSY_SECONDS: Final = 600
_UNUSED_PORT: Final = 65535
"""A run replaces the runtime's port after `--port`, so this must be none that a command names."""


@dataclass(frozen=True, kw_only=True)
class CommandModel:
    """A model whose server is started by its owner's command."""

    spec: ModelSpec
    words: tuple[str, ...]
    health_path: str
    folder: Path
    """The models file's folder. It stands for the claim that a service must name as its source."""
    vendor: Vendor
    cards: int
    """How many accelerators the run has."""

    @property
    def service(self) -> LLMService:
        """Its service, which takes every accelerator unless the model has a size."""
        spec = self.spec
        resources: Object = {"accelerators": self.cards}
        if spec.memory:
            resources = {"accelerators": 1, "fraction": {"memory": f"{max(1, spec.memory // MIB)}Mi"}}
        fields = {
            "model": {"source": {"uri": f"pvc://{spec.name}"}, "task": spec.task and str(spec.task)},
            "runtime": {"name": self._runtime_name},
            "resources": resources,
            "updatePolicy": spec.update_policy or None,
            **command_fields(spec),
        }
        annotations = {}
        if spec.context_length:
            annotations[names.ANNOTATION_DESCRIPTION] = ModelDescription(context=spec.context_length).text()
        manifest = object_manifest("LLMService", spec.name, "", fields, annotations=annotations)
        return LLMService.model_validate(manifest)

    @property
    def runtime(self) -> InferenceRuntime:
        """Its runtime, whose image nothing pulls."""
        program, *arguments = self.words
        probe = {"httpGet": {"path": self.health_path, "port": _UNUSED_PORT}}
        startup = {**probe, "periodSeconds": 1, "failureThreshold": _START_SECONDS}
        # A server with one thread answers no probe while it works.
        readiness = {**probe, "timeoutSeconds": _BUSY_SECONDS}
        fields: Object = {
            "family": Family.CUSTOM.value,
            "vendor": self.vendor.value,
            "container": {
                "image": "none",
                "command": [_escaped(program)],
                "args": list(map(_escaped, arguments)),
                "env": [{"name": name, "value": _escaped(text)} for name, text in self.spec.env.items()],
                "port": {"containerPort": _UNUSED_PORT},
            },
            "health": {"startup": startup, "readiness": readiness},
            "lifecycle": {"preStopDrain": True},
            # Only the server knows which of its paths do work.
            "wakePaths": ["/*"],
        }
        if self.vendor is not Vendor.CPU:
            fields["accelerator"] = {"resourceName": f"local/{self.vendor}"}
        manifest = object_manifest("InferenceRuntime", self._runtime_name, "", fields)
        return InferenceRuntime.model_validate(manifest)

    @property
    def _runtime_name(self) -> str:
        return f"{self.spec.name}-command"


def _escaped(text: str) -> str:
    """Write a word for a manifest, in which only its port is to be filled in."""
    return "$(PORT)".join(map(literal, text.split(PORT)))
