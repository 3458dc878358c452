"""What an engine takes of a fake device with a capacity, and how it fails there. Sizes are MiB.

The rules and the messages are from the engines' sources and published logs; none was run on a GPU.
"""

import argparse
import math
import os
import re
import sys
from itertools import pairwise
from pathlib import Path
from typing import NoReturn

from .device import Allocation, Device, OutOfMemory
from .settings import Settings

CONTEXT_MIB = 300
"""What a process takes on each card before it loads anything."""
VLLM_UTILIZATION, SGLANG_FRACTION = 0.92, 0.88
SGLANG_CRASH = 137  # it kills its own process tree when its scheduler raises
_CORE, _SERVER = "(EngineCore pid=2) ERROR 01-01 00:00:00 [core.py:1] ", "(APIServer pid=1) "


def take_at_start(allocation: Allocation, options: argparse.Namespace) -> None:
    """Raises OutOfMemory."""
    device = allocation.device
    if not (capacity := device.capacity):
        allocation.take("start")
        return
    cards = device.visible_cards(os.environ)
    size, remains = device.size_of(options.model)
    size = options.memory if size is None else size
    must_be_free = _vllm_budget(options, capacity.mebibytes, has_size=size is not None)
    if size is None:
        free = min(map(device.free, cards), default=0)
        size = _size_by_flags(options, cards=max(1, len(cards)), free=free, budget=must_be_free)
    allocation.plan(size=size, remains=options.remains if remains is None else remains, cards=cards)
    allocation.take("start", must_be_free=must_be_free)


def fail_start(options: argparse.Namespace, error: OutOfMemory) -> NoReturn:
    """End the process as the engine does."""
    free, total, needed = (f"{mib / 1024:.2f}" for mib in (error.free, error.total, error.needed))
    torch = f"torch.OutOfMemoryError: CUDA out of memory. Tried to allocate {needed} GiB. GPU 0 has a total "
    lines, code = [f"{torch}capacity of {total} GiB of which {free} GiB is free."], 1
    engine = options.engine if Device(Path(options.device_dir)).capacity else ""
    if engine == "llamacpp":
        lines = [
            f"0.00.412.331 E ggml_backend_cuda_buffer_type_alloc_buffer: allocating {error.needed}.00 MiB on "
            "device 0: cudaMalloc failed: out of memory",
            "0.00.412.339 E llama_model_load: error loading model: unable to allocate CUDA0 buffer",
            "0.00.412.902 E srv  llama_server: exiting due to model loading error",
        ]
    elif engine == "vllm":
        if error.free < (budget := error.must_be_free):
            lines = [
                f"ValueError: Free memory on device cuda:0 ({free}/{total} GiB) on startup is less than "
                f"desired GPU memory utilization ({budget / error.total:.2f}, {budget / 1024:.2f} GiB)."
            ]
        lines = failed_core(lines)
    elif engine == "sglang":
        if _flag("--mem-fraction-static") and options.memory is None:
            lines = ["RuntimeError: Not enough memory. Please try to increase --mem-fraction-static."]
        ending = (
            "[2026-01-01 00:00:00] Received sigquit from a child process. It usually means the child failed."
        )
        lines, code = [*lines, "", ending], SGLANG_CRASH
    print(*lines, sep="\n", file=sys.stderr, flush=True)
    sys.exit(code)


def failed_core(error: list[str]) -> list[str]:
    """The end of vLLM's log after its core has raised this error."""
    ending = "RuntimeError: Engine core initialization failed. See root cause above."
    return [f"{_CORE}EngineCore failed to start.", *(_CORE + line for line in error), _SERVER + ending]


def fail_wake(allocation: Allocation, settings: Settings) -> str:
    """The message of a failed wake. vLLM lives on and logs it; SGLang ends."""
    if settings.engine == "sglang" and allocation.device.capacity:
        line = (
            "[torch_memory_saver.cpp] CUresult error: 2 (out of memory)  file=csrc/utils.h func=cu_mem_create"
        )
        print(line, file=sys.stderr, flush=True)
        os._exit(SGLANG_CRASH)
    message = "CUDA Error: out of memory at /workspace/csrc/cumem_allocator.cpp:163"
    if allocation.device.capacity:
        print(f"{_CORE}RuntimeError: {message}", file=sys.stderr, flush=True)
    return f"Call to wake_up method failed: {message}"


def _vllm_budget(options: argparse.Namespace, total: int, *, has_size: bool) -> int:
    """What vLLM wants to find free, also with --kv-cache-memory-bytes. A stated size replaces the default."""
    default = 0 if has_size else VLLM_UTILIZATION
    share = float(_flag("--gpu-memory-utilization") or default) if options.engine == "vllm" else 0
    return math.ceil(total * share)


def _size_by_flags(options: argparse.Namespace, *, cards: int, free: int, budget: int) -> int:
    def cache(tokens: int) -> int:
        return math.ceil(tokens * int(options.token_memory) / cards / 2**20)

    loaded = CONTEXT_MIB + math.ceil(_weights(options) / cards)
    if options.engine == "vllm":
        stated = _flag("--kv-cache-memory-bytes")
        return loaded + math.ceil(_bytes(stated) / 2**20) if stated else max(budget, loaded)
    if options.engine == "sglang":  # its fraction is of what is free at its start
        share = int(free * float(_flag("--mem-fraction-static") or SGLANG_FRACTION))
        if share <= loaded:
            return max(loaded, free + 1)
        tokens = _flag("--max-total-tokens")
        return min(share, loaded + cache(int(tokens))) if tokens else share
    if _flag("--n-gpu-layers", "--gpu-layers", "-ngl") == "0":
        return CONTEXT_MIB
    return loaded + cache(getattr(options, "context_length", 0))


def _weights(options: argparse.Namespace) -> float:
    if options.weights_memory is not None:
        return float(options.weights_memory)
    name = getattr(options, "weights", "") or _flag("--model-path")
    files = [Path(name), *Path(name).glob("*.safetensors")] if name else []
    return sum(file.stat().st_size for file in files if file.is_file()) / 2**20


def _flag(*names: str) -> str:
    """The last value of a flag of the engine; empty without one."""
    words = [part for word in sys.argv[1:] for part in word.split("=", 1)]
    return next(
        (value for name, value in reversed([*pairwise(words)]) if name.replace("_", "-") in names), ""
    )


def _bytes(text: str) -> float:
    """vLLM's number, in which `1k` is 1,000 and `1K` is 1,024."""
    number, unit = re.split(r"(?=[kmgKMG]?$)", text, maxsplit=1)
    power = " kmg".index(unit.lower() or " ")
    return float(float(number) * (1024 if unit.isupper() else 1000) ** power)
