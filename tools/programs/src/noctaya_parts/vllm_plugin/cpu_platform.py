"""vLLM's CPU platform without compiled kernels and without Triton."""

import os
import signal
from typing import Any
from unittest.mock import patch

from vllm.platforms.cpu import CpuPlatform


class PlainCpuPlatform(CpuPlatform):  # type: ignore[misc]
    @classmethod
    def uses_standalone_cpu_model_runner(cls) -> bool:
        """vLLM's runner that needs no Triton, which it otherwise uses on Arm only."""
        return True

    @classmethod
    def import_kernels(cls) -> None:
        """The wheel has none for CPUs."""

    @classmethod
    def check_and_update_config(cls, config: Any) -> None:
        with patch("vllm.triton_utils.HAS_TRITON", new=True):  # the check asks for it, the runner does not
            super().check_and_update_config(config)
        config.parallel_config.distributed_executor_backend = "uni"  # two processes, as on one GPU
        # The CPU platform insists on spawning the engine's core, which then imports everything again.
        os.environ["VLLM_WORKER_MULTIPROC_METHOD"] = "fork"
        # A signal to the forked core must not wake the event loop of the API server.
        os.register_at_fork(after_in_child=lambda: signal.set_wakeup_fd(-1))
