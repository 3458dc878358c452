"""The speed and size of each simulated engine.

The step times of H100 and RTX_4090 are those of Llama 3.1 8B's kernels, summed from the measurements of vLLM
0.24.0 in the PyPI package aisimulate 0.13.0 (systems/data/{h100_sxm,l40s}/{gemm,attention}), plus a tenth for
the other kernels. The 4090 is the L40S, which has the same chip, scaled by their data sheets. Their budgets
and slots are the defaults in vLLM's engine/arg_utils.py.
LLAMA is Llama 3 8B Q4_K_M on a 4090, from XiongjieDai/GPU-Benchmarks-on-LLM-Inference.
"""

from __future__ import annotations

import json
import sys
from dataclasses import asdict, dataclass, replace
from typing import Final


@dataclass(frozen=True, slots=True, kw_only=True)
class Profile:
    family: str = "vllm"
    slots: int
    states_slots: bool = True
    """Whether vLLM's command line names the slots. If not, the gateway has to learn them."""
    has_priorities: bool = False
    step_tokens: int = 2048
    kv_tokens: int = 10**9
    steps_in_flight: int = 1
    step_ms: float
    token_ms: float = 0.0
    """What each token adds to a step that is bound by memory."""
    compute_ms: float = 0.0
    """The time for each token of a step that is bound by arithmetic."""
    prompt_ms: float = 0.0
    """What a token of a prompt costs more than a token of an answer."""
    pair_ms: float = 0.0
    """Attention, for each pair of a prompt's tokens."""
    context_ms: float = 0.0
    """Attention, for each token that an answer attends to."""
    embedder_size: float = 1.0
    """The embedding model's size, as a share of the chat model's."""
    has_front_end: bool = False
    """Whether parsing and tokenizing take time."""
    catch_up: float = 0.1
    """Seconds of a step's lateness that the next steps make up for. A longer delay counts as noise."""

    def command(self) -> list[str]:
        return [sys.executable, "-m", "noctaya_bench.busy.engine", json.dumps(asdict(self))]

    def flags(self) -> list[str]:
        """List the real engine's flags from which Noctaya learns about this engine."""
        flags = ["--scheduling-policy", "priority"] if self.has_priorities else []
        if self.family == "vllm" and self.states_slots:
            flags += ["--max-num-seqs", str(self.slots)]
        return flags

    def gateway_variables(self) -> dict[str, str]:
        """Make the variables that the operator and `noctaya run` derive from the flags."""
        variables = {"NOCTAYA_ENGINE_PRIORITIES": self.family} if self.has_priorities else {}
        if "--max-num-seqs" in self.flags():
            variables["NOCTAYA_ENGINE_ROOM"] = str(self.slots)
        return variables


H100: Final = Profile(
    slots=1024,
    states_slots=False,
    step_tokens=8192,
    kv_tokens=430_000,
    steps_in_flight=2,
    step_ms=6.3,
    token_ms=0.005,
    compute_ms=0.021,
    pair_ms=8.5e-7,
    context_ms=4.3e-5,
    embedder_size=0.2,  # an estimate
    has_front_end=True,
    catch_up=0.02,
)
RTX_4090: Final = replace(
    H100,
    slots=256,
    step_tokens=2048,
    kv_tokens=38_000,
    step_ms=19,
    token_ms=0.025,
    compute_ms=0.09,
    pair_ms=3.5e-6,
    context_ms=1.55e-4,
)
LLAMA: Final = replace(
    RTX_4090,
    family="llamacpp",
    slots=4,
    kv_tokens=100_000,
    steps_in_flight=1,
    step_ms=7.7,
    token_ms=0.14,
    compute_ms=0.145,
)
