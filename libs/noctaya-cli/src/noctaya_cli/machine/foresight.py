"""What can be known without a start about settings that an engine will not take."""

import os
from collections.abc import Iterator
from contextlib import suppress
from difflib import get_close_matches
from functools import cached_property
from pathlib import Path
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_core.engine.options import listed, options
from noctaya_core.engine.settings import CommandLine, Option

from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.machine.builds import installed_build
from noctaya_cli.machine.own_builds import has_own_build
from noctaya_cli.models.describe import describe
from noctaya_cli.models.file.sources import Located
from noctaya_cli.models.on_disk.local_listing import list_path
from noctaya_cli.models.settings.declared import Settings

_READS_A_FILE: Final = (
    *("--lora", "--mmproj", "--model-draft", "-md", "--control-vector"),
    *("--chat-template-file", "--grammar-file", "--config"),
)


class Foresight:
    """Asks only the llama-server on `path`, and once. A check must not run a program that a file names."""

    def __init__(self, path: str) -> None:
        self._path = path

    def doubts(self, settings: Settings, model: Located) -> Iterator[str]:
        """Yield what is likely to fail a model's start on this machine."""
        yield from _missing_files(settings)
        yield from _excess_context(settings, model)
        is_for_llama = (
            settings.engine is Family.LLAMACPP if settings.engine else "gguf" in model.label.lower()
        )
        if is_for_llama and not has_own_build(settings):
            yield from self._unknown_flags(settings)

    @cached_property
    def _flags(self) -> frozenset[str]:
        return installed_build(Family.LLAMACPP, {**os.environ, "PATH": self._path}).flags

    def _unknown_flags(self, settings: Settings) -> Iterator[str]:
        for flag, _ in options(settings.engine_args):
            if flag.startswith("--") and self._flags and flag.replace("_", "-") not in self._flags:
                hints = (f"; did you mean {each}?" for each in get_close_matches(flag, self._flags))
                yield f"`llama-server --help` does not list {flag}{next(hints, '')}"


def _missing_files(settings: Settings) -> Iterator[str]:
    line = CommandLine(settings.engine_args)
    for flag in _READS_A_FILE:
        for name in listed(line.values(Option(flag))):
            if not os.path.exists(name):  # noqa: PTH110 - never raises
                yield f"{flag}: {name} does not exist"


def _excess_context(settings: Settings, model: Located) -> Iterator[str]:
    if settings.context_length <= 0 or not isinstance(model.model, Path):
        return
    with suppress(OSError, ModelUnavailable):
        limit = describe(list_path(model.model)).max_context
        if limit and settings.context_length > limit:
            yield f"`context` is {settings.context_length:,} tokens, and the model's limit is {limit:,}"
