"""Plans a model again when its files have been replaced."""

import asyncio
from collections.abc import Mapping

from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.inputs.snapshot import can_be_read_again
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.reload.fleet import Fleet
from noctaya_cli.local.reload.reloader import Reloader
from noctaya_cli.models.on_disk.model_files import ModelFiles


class NewFiles:
    """Acts when a service announces that its new files are complete."""

    def __init__(self, fleet: Fleet, reloader: Reloader, events: EventLog) -> None:
        self._fleet = fleet
        self._reloader = reloader
        self._due = asyncio.Event()
        events.subscribe(self._notice)

    def _notice(self, event: Event) -> None:
        if event.kind is EventKind.FILES_REPLACED:
            self._due.set()

    async def run(self) -> None:
        """Serve new files until cancelled."""
        while True:
            await self._due.wait()
            self._due.clear()
            if files := self._fleet.new_files():
                await self._serve(files)

    async def _serve(self, files: Mapping[str, ModelFiles]) -> None:
        def read_again(options: RunOptions) -> RunOptions:
            assert options.lineup is not None
            return options.lineup.with_new_files(options, files)

        def accept(*_: object) -> bool:
            self._fleet.accept_files(files)  # together with the plans, so that the engine changes once
            return True

        options = self._reloader.options
        if options.lineup is not None and can_be_read_again(options.files):
            await self._reloader.replan(read_again, accept, note=f"planned again: {', '.join(files)}")
        # A manifest's plan doesn't depend on the files, and an edit that is refused must keep no model down.
        accept()
