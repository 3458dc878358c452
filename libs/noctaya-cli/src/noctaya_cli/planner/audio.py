"""Which of vLLM's official images can't read audio. Pure."""

import re
from collections.abc import Iterator
from typing import Final

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.families import FAMILIES

from noctaya_cli.text.notes import Note, warning

_OFFICIAL: Final = re.compile(r"(.*/)?vllm/vllm-openai(?P<rocm>-rocm)?([:@].*)?")
_LAST_WITHOUT_DECODER: Final = (0, 28)
"""Later versions decode audio with torchcodec, which the image for NVIDIA has, and the one for AMD lacks."""


def audio_notes(image: str, task: Task | None) -> Iterator[Note]:
    """Warn of an image in which a speech model starts, and then fails at every recording."""
    official = _OFFICIAL.fullmatch(image)
    if task is not Task.TRANSCRIBE or official is None:
        return
    version = FAMILIES[Family.VLLM].version_of(image)
    is_old = bool(version) and version <= _LAST_WITHOUT_DECODER
    if official["rocm"] or is_old:
        yield warning(
            "audio",
            f"{image} can't read audio; build an image from it with `pip install 'vllm[audio]'`, "
            "and give that as --image",
        )
