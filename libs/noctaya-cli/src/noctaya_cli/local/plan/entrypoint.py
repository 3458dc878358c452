"""The program that stands for an image's entrypoint on this machine."""

from dataclasses import replace

from noctaya_api.engine.families import FAMILIES
from noctaya_api.engine.plan import EnginePlan
from noctaya_api.v1alpha1 import InferenceRuntime

from noctaya_cli.models.builds import find_command


def with_entrypoint(engine: EnginePlan, runtime: InferenceRuntime, path: str | None = None) -> EnginePlan:
    """The engine with its family's command where the runtime has none and the family is certain.

    If the folders of `path` have only the family's other program, the engine runs that.
    """
    spec = runtime.spec
    traits = FAMILIES[spec.family]
    if engine.command or not traits.command:
        return engine
    start = engine.args[:3]
    if start and not start[0].startswith("-") and traits.program and traits.program.search(" ".join(start)):
        return replace(engine, command=engine.args[:1], args=engine.args[1:])  # the image runs its arguments
    # vLLM is the default family, so a runtime without one may run anything.
    if "family" not in spec.model_fields_set and "vllm" not in spec.container.image:
        return engine
    command = traits.command
    if path and traits.other_command and find_command(spec.family, path)[1:] == traits.other_command[1:]:
        command = traits.other_command
    return replace(engine, command=command, args=engine.args or traits.default_args)
