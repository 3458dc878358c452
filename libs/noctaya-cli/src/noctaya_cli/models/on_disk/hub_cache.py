"""Hugging Face's cache and offline mode, read from the environment as huggingface_hub reads them."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_api.names import ENV_HF_HOME, ENV_HF_OFFLINE, ENV_TRANSFORMERS_OFFLINE

OFFLINE_SWITCHES: Final = (ENV_HF_OFFLINE, ENV_TRANSFORMERS_OFFLINE)
_TRUE: Final = frozenset({"1", "ON", "YES", "TRUE"})
_REFERENCE: Final = re.compile(r"\$(\w+)|\$\{([^}]*)\}")


@dataclass(frozen=True, slots=True, kw_only=True)
class HubCache:
    """Where the prewarm agent looks for files before it downloads them, and whether it may ask the hub."""

    directory: Path
    offline: bool = False
    prefer_offline: bool = False
    """No request if the cache has enough to start."""

    @property
    def arguments(self) -> list[str]:
        """The same as arguments of the agent."""
        switches = ["--offline"] if self.offline else []
        if self.prefer_offline:
            switches.append("--prefer-offline")
        return [f"--hub-cache={self.directory}", *switches]


def find_hub_cache(environment: Mapping[str, str], declared: Mapping[str, str] | None = None) -> HubCache:
    """The cache that an engine would use, with the variables that its manifests have `declared`.

    A manifest's offline switch forbids no download: on a cluster it binds only the engine, not the Job.
    """
    variables = {**environment, **(declared or {})}
    directory = variables.get("HF_HUB_CACHE") or variables.get("HUGGINGFACE_HUB_CACHE")
    return HubCache(
        directory=(_expanded(directory, variables) if directory else hub_home(variables) / "hub").resolve(),
        offline=is_offline(environment),
        prefer_offline=is_offline(declared or {}),
    )


def hub_home(environment: Mapping[str, str]) -> Path:
    """The folder of Hugging Face's token and caches."""
    default = f"{environment.get('XDG_CACHE_HOME') or '~/.cache'}/huggingface"
    return _expanded(environment.get(ENV_HF_HOME) or default, environment)


def is_offline(environment: Mapping[str, str]) -> bool:
    """Whether offline mode is on. The first switch that has a value decides."""
    return next(filter(None, map(environment.get, OFFLINE_SWITCHES)), "").upper() in _TRUE


def _expanded(path: str, variables: Mapping[str, str]) -> Path:
    if path.partition("/")[0] == "~" and variables.get("HOME"):
        path = variables["HOME"] + path[1:]
    path = _REFERENCE.sub(lambda found: variables.get(found[1] or found[2], found[0]), path)
    try:
        return Path(path).expanduser()
    except RuntimeError:  # no such user
        return Path(path)


def agent_environment(environment: Mapping[str, str]) -> dict[str, str]:
    """The user's variables for the agent, with the token of `hf auth login` unless HF_TOKEN is set."""
    variables = dict(environment)
    if variables.get("HF_TOKEN") or variables.get("HUGGING_FACE_HUB_TOKEN"):
        variables["HF_TOKEN_PATH"] = ""  # as in Hugging Face's tools, the variable wins over the file
    elif not variables.get("HF_TOKEN_PATH"):
        variables["HF_TOKEN_PATH"] = str(hub_home(variables) / "token")
    return variables
