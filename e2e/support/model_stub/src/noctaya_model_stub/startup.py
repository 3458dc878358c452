"""What vLLM's core does before it serves: it opens the GPU, and loads or compiles its graphs.

The index of the graphs follows vLLM's source. The error of a broken GPU is CUDA's; it was not run on one.
"""

import argparse
import ast
import os
import sys
import traceback
from pathlib import Path

from .memory import failed_core

GRAPH_INDEX = "torch_compile_cache/0123456789/rank_0_0/backbone/vllm_compile_cache.py"
"""Below VLLM_CACHE_ROOT."""


def start_core(options: argparse.Namespace) -> None:
    """End the process as vLLM does if the GPU or the compiled graphs are damaged."""
    try:
        if options.ecc_file:
            _open_gpu(Path(options.ecc_file))
        if options.compiles == "true":
            _load_graphs(Path(os.environ.get("VLLM_CACHE_ROOT") or Path.home() / ".cache/vllm", GRAPH_INDEX))
    except (RuntimeError, SyntaxError, ValueError, OSError):
        sys.exit("\n".join(failed_core(traceback.format_exc().splitlines())))


def _open_gpu(ecc_file: Path) -> None:
    if ecc_file.exists():
        raise RuntimeError("CUDA error: uncorrectable ECC error encountered")


def _load_graphs(index: Path) -> None:
    if index.exists():
        ast.literal_eval(index.read_text())
        return
    index.parent.mkdir(parents=True, exist_ok=True)
    index.write_text(repr({((1, 2048), 0, "inductor"): {"graph_handle": "artifact_0"}}))
