"""A vLLM plugin for tests: the CPU kernels that vLLM's wheel lacks, in plain PyTorch.

It runs in vLLM's environment. The API server, parsers, scheduler, adapters and shutdown are vLLM's own.
"""


def platform_class() -> str:
    """The entry point that selects the platform."""
    return f"{__name__}.cpu_platform.PlainCpuPlatform"


def register_kernels() -> None:
    """The entry point that replaces vLLM's compiled operations."""
    from . import kernels  # noqa: PLC0415 - it imports vLLM's layers, which need the platform first

    kernels.register()
