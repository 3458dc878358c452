"""Weights that a service needs before it starts."""

from dataclasses import dataclass
from pathlib import Path

from noctaya_api.model_source import ALL_FILES, FileFilter

from noctaya_cli.models.hub_cache import HubCache


@dataclass(frozen=True, slots=True, kw_only=True)
class Download:
    """Weights that must be in `directory` before a service's engine starts."""

    uri: str
    directory: Path
    files: FileFilter = ALL_FILES
    arguments: tuple[str, ...] = ()
    """Tell the agent which further copies of the weights this engine loads."""
    endpoint: str = ""
    region: str = ""
    secret: Path | None = None
    """Directory with the source's credentials; without one, those of this machine's user count."""
    revision: str = ""
    """The version that the plan was made for, if it is known. Another version needs another engine."""
    hub_cache: HubCache | None = None
    """None for other sources than Hugging Face."""
