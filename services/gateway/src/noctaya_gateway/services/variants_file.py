"""The file with the variants of the only service of a gateway."""

from __future__ import annotations

import asyncio
import json
import logging
from dataclasses import replace
from pathlib import Path
from typing import Final

from noctaya_api.messages.variants import VariantTable
from noctaya_service.process.secret_file import WatchedFile

from noctaya_gateway.catalogue.model_names import UNREAD_TABLE, table_in_force
from noctaya_gateway.services.service import Service

log = logging.getLogger(__name__)

_FIRST_LOOKS: Final = 100
_PAUSE: Final = 0.1


class VariantsFile:
    """Keeps `service` up to date with the file at `path`. An empty or invalid file changes nothing."""

    def __init__(self, path: Path, service: Service) -> None:
        self._file = WatchedFile(path, bytes.strip, clock=None)
        self._service = service
        self._content = b""
        self._use(UNREAD_TABLE)

    async def first_content(self) -> None:
        """Wait a while for an empty file, which the operator fills only after it has seen the new Pod."""
        for _ in range(_FIRST_LOOKS):
            if self._file.read() != b"":
                return
            await asyncio.sleep(_PAUSE)

    def look(self) -> None:
        """Take up what the file says, if that has changed."""
        content = self._file.read()
        if not content or content == self._content:
            return
        self._content = content
        try:
            # Pydantic's parser stops at 200 levels, and parameters may have more.
            table = VariantTable.model_validate(json.loads(content))
        except (ValueError, RecursionError) as error:
            log.warning("an invalid file of variants is ignored", extra={"error": str(error)})
            return
        self._use(table_in_force(table))

    def _use(self, table: VariantTable | None) -> None:
        service = self._service
        service.models.configure(replace(service.names, table=table), service.settings.backend_url)
        if service.watch is not None:
            service.watch.read_models()
