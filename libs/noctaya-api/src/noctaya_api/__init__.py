"""Contracts that the Noctaya services share: API models, names, demand core, ExternalScaler, process kit."""

__version__ = "0.10.0"
