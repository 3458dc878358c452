"""Adds adapters to a process that was planned before they were checked, as a local run does."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine._adapter_flags import Version, adapter_launch
from noctaya_core.engine._command_line import container_commands, engine_line, with_arguments
from noctaya_core.engine._model_files import literal
from noctaya_core.engine.adapters import EngineAdapters
from noctaya_core.engine.settings import CommandLine


class Process(NamedTuple):
    """As a container has it, so with `$(NAME)` references."""

    command: Sequence[str]
    args: Sequence[str]
    env: Mapping[str, str]

    @property
    def engine_line(self) -> CommandLine:
        """What the engine gets, also if a script starts it."""
        entries = [{"name": name, "value": value} for name, value in self.env.items()]
        commands = container_commands(self.command, self.args, entries, env_from=False)
        return CommandLine(engine_line(commands).words, self.env)

    def with_adapters(self, adapters: EngineAdapters, family: Family, version: Version) -> "Process":
        """Add the flags and variables for these adapters."""
        launch = adapter_launch(family, adapters, self.engine_line, version)
        command, args = with_arguments(self.command, self.args, launch.args)
        added = {name: literal(value) for name, value in launch.env.items()}
        return Process(command, args, {**self.env, **added})
