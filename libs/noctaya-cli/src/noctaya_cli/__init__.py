"""The `noctaya` command: LLMServices on one machine, without a cluster."""

__version__ = "0.13.0"
