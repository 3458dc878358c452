"""The names under which an engine serves its model, read from its command line.

The gateway lists them while nothing runs, so that a client finds the same ids in `/v1/models` before and
after a cold start.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family

from noctaya_core.engine._command_line import container_commands
from noctaya_core.engine._served_names import read_names
from noctaya_core.engine.families import FAMILIES

NAME_FLAGS: Final = frozenset({"--served-model-name", "--alias", "-a"})
"""Flags with which some engine takes its model's name."""
ADAPTER_FLAGS: Final = frozenset({"--lora-modules", "--lora-paths", "--lora-adapters"})
"""Flags with which some engine takes named adapters."""


def served_models(words: Sequence[str], *, model_path: str) -> tuple[str, ...]:
    """Names in the order in which the engine lists them: its model's, then those of LoRA adapters.

    Args:
        words: the engine's command and arguments, rendered.
        model_path: what `{{ .Model.Path }}` stands for. An engine that is given no name takes this argument;
            empty for one that may not.

    Returns:
        Nothing where the command line does not say it: the engine's own file of settings may.
    """
    commands = container_commands((), words, (), env_from=False)
    # The words may lack the program, if it is the image's entrypoint. The flags then show the family.
    flags = {word.partition("=")[0] for command in commands[-1:] for word in command.words}
    fallback = Family.VLLM if model_path else Family.CUSTOM
    shown = (family for family, traits in FAMILIES.items() if not flags.isdisjoint(traits.naming.own_flags))
    family = next(shown, fallback)
    return read_names(commands, family, model_path=model_path, service="").names
