"""Finds in an engine's log that it serves from the CPU.

llama.cpp and Ollama go on without a GPU that they can't use, where the other engines end with an error.
"""

import re
from collections.abc import Sequence
from typing import Final

from noctaya_service.text.log_text import log_lines, safe_line

from noctaya_core.engine.errors import MAX_ERROR, MAX_LOG

_WEIGHTS: Final = re.compile(
    r"load_tensors: +(\S{1,80}) (?:model )?buffer size"  # llama.cpp
    r'|msg="model weights" device=(\w{1,40})'  # Ollama's own engine
)
_DEVICE: Final = re.compile(
    r"(?:^| I) +- (\w{1,40}) *: .{1,200} MiB free\)"  # llama.cpp, below `device_info:`
    r"|: using device (\w{1,40}) "
    r'|msg="inference compute" id=\S{0,80} (?:filter\w{0,4}=\S{0,80} )?library=(\w{1,40})'  # Ollama
)
_HOST: Final = re.compile(r"(?:CPU|AMX|BLAS)\w*|\w+_Host", re.IGNORECASE)
"""Names of the CPU and of buffers in RAM."""
_FAILURE: Final = re.compile(
    r"failed to initialize (?:CUDA|ROCm|MUSA)|ggml_vulkan: No devices found"
    r"|no compatible GPUs were discovered"
)
_SYMPTOM: Final = re.compile(r"no usable GPU found|offloaded 0/\d+ layers to GPU")
_LAYERS: Final = re.compile(r"offloaded (\d{1,6})/(\d{1,6}) layers to GPU")
_TORCH_DEVICE: Final = re.compile(
    r"\bdevice_config=(?:cuda|xpu|npu)\b|(?:\bdevice=|'device': )'(?:cuda|xpu|npu)'"
)
"""In the settings that vLLM and SGLang log. They end with an error if they can't use that device."""
_TIME: Final = re.compile(r"^(?:\d{1,9}(?:\.\d{1,3}){3} [IWE] |time=\S+ level=\w+ source=\S+ )")


def cpu_only_line(log: str) -> str:
    """Find the line that shows that an engine uses no accelerator; empty if it does, or doesn't say.

    `log` is the output of one process from its start until it is ready.

    The place of the weights decides, then the list of devices, and only then an error. A build may go on
    with Vulkan after CUDA has failed, and old builds report layers as offloaded although they have no GPU.
    """
    # The rest of a line that was cut may be the rest of a secret.
    lines = log_lines(log if len(log) <= MAX_LOG else log[:MAX_LOG].rpartition("\n")[0])
    places = _places(_WEIGHTS, lines) or _places(_DEVICE, lines)
    if not all(map(_HOST.fullmatch, places)):
        return ""
    reasons = [line for sign in (_FAILURE, _SYMPTOM) for line in lines if sign.search(line)]
    if reasons:
        return _quoted(reasons[0])
    return next((_quoted(line) for name, line in places.items() if name.upper().startswith("CPU")), "")


def accelerator_line(log: str) -> str:
    """Find the line that shows that an engine has put weights on an accelerator; empty if it doesn't say.

    A device that is only listed proves nothing.
    """
    lines = log_lines(log if len(log) <= MAX_LOG else log[:MAX_LOG].rpartition("\n")[0])
    for name, line in _places(_WEIGHTS, lines).items():
        if not _HOST.fullmatch(name):
            return _quoted(line)
    return next((found[0] for line in lines if (found := _TORCH_DEVICE.search(line))), "")


def offloaded_layers(log: str) -> tuple[int, int]:
    """Read how many layers are on accelerators, and of how many; zeros if the log doesn't say.

    A draft model has fewer layers than the main model, and trial loads come before the real load.
    """
    counts = [(int(layers), int(total)) for layers, total in _LAYERS.findall(log[:MAX_LOG])]
    return max(reversed(counts), key=lambda count: count[1], default=(0, 0))


def _places(pattern: re.Pattern[str], lines: Sequence[str]) -> dict[str, str]:
    """Collect each device that `pattern` names, with its line."""
    return {found[found.lastindex or 0]: line for line in lines if (found := pattern.search(line))}


def _quoted(line: str) -> str:
    return safe_line(" ".join(_TIME.sub("", line).split()), limit=MAX_ERROR)
