"""A file that says which revision of its engine the only service of a gateway has now.

An edit or a rollback changes the engine while requests wait. A new gateway would not have them, so this
one takes the engine's names and settings from the file, in place of those in its environment.
"""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Final

from noctaya_service.process.secret_file import WatchedFile
from pydantic import BaseModel
from pydantic.alias_generators import to_camel

from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings

log = logging.getLogger(__name__)

_OF_THE_ENGINE: Final = (
    "adapter_separator",
    "backend_endpoints",
    "engine_priorities",
    "engine_room",
    "health_path",
    "model_description",
    "tasks",
    "wake_paths",
)
"""The settings that the file replaces. Keys and the routes that they open are not among them."""


class _Engine(BaseModel):
    models: tuple[str, ...] = ()
    aliases: tuple[str, ...] = ()
    settings: dict[str, str]


class EngineFile:
    """Keeps `service` up to date with the file at `path`. An empty or invalid file changes nothing."""

    def __init__(self, path: Path, service: Service) -> None:
        self._file = WatchedFile(path, bytes.strip, clock=None)
        self._service = service
        self._content = b""

    def look(self) -> None:
        """Take up what the file says, if that has changed."""
        content = self._file.read()
        if not content or content == self._content:
            return
        self._content = content
        service = self._service
        try:
            engine = _Engine.model_validate_json(content)
            settings = _with_engine(service.settings, engine)
        except ValueError as error:
            log.warning("an invalid engine file is ignored", extra={"error": str(error)})
            return
        service.change(settings, _names(engine, service.names), pool=service.pool)


def _with_engine(settings: ServiceSettings, engine: _Engine) -> ServiceSettings:
    """Replace all settings of the engine; those that it does not state get their defaults."""
    keys = {to_camel(name): name for name in _OF_THE_ENGINE}
    stated = {keys[key]: value for key, value in engine.settings.items() if key in keys}
    checked = ServiceSettings.model_validate({"backend_url": settings.backend_url, **stated})
    return settings.model_copy(update={name: getattr(checked, name) for name in _OF_THE_ENGINE})


def _names(engine: _Engine, former: ModelNames) -> ModelNames:
    # As in the environment, a single name yields to the engine's own list.
    served = engine.models if len(engine.models) > 1 or engine.aliases else ()
    return ModelNames(engine.models or former.own, served, engine.aliases, former.own, table=former.table)
