"""What a model can do on an engine that derives its parsers from the model's chat template."""

import re
from typing import Final

from noctaya_api._shared.engine.description import Model

_THOUGHTS: Final = re.compile(r"<(?:seed:)?think>|\[THINK\]|<\|channel\|?>|enable_thinking|reasoning_content")


def template_features(model: Model) -> tuple[str, ...]:
    """Those of "tools" and "reasoning" that the template has."""
    found = {"tools": "tools" in model.chat_template, "reasoning": _THOUGHTS.search(model.chat_template)}
    return tuple(name for name, has in found.items() if has)


def template_notes(model: Model, remedy: str) -> tuple[str, ...]:
    """Why the model makes no tool calls; empty if it does."""
    if "tools" in template_features(model):
        return ()
    cause = "its chat template has no tools" if model.chat_template else "no chat template was found"
    return (f"{cause}, so it makes no tool calls; {remedy}",)
