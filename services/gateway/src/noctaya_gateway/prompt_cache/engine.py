"""Saves and restores the slots of one process of llama-server."""

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from time import monotonic
from typing import Any, Final

import msgspec
from noctaya_api.messages.prompt_cache import SAVE_SECONDS, EngineRecord
from noctaya_service.process.threads import in_daemon_thread

from noctaya_gateway.backends.json_client import Unreadable
from noctaya_gateway.prompt_cache.files import Files, Saved
from noctaya_gateway.prompt_cache.outline import FEW_TOKENS, Outline
from noctaya_gateway.prompt_cache.slots import Cached, EngineSlot, SlotMap
from noctaya_gateway.prompt_cache.speeds import Speeds, beats_reading

log = logging.getLogger(__name__)

UNSAVED_SHARE: Final = 0.2
"""A conversation is saved before another request once so much of it is new. All of its saves together then
write at most five times its final size."""
MOST_GUESSES: Final = 4
"""Slots that are tried for one conversation. On build 9222, only a save shows how many tokens a slot has."""
RESTORE_SECONDS: Final = 60.0
ARRIVAL_SECONDS: Final = 1.0
"""For a request that was sent to show up in its slot."""
PAUSE_AFTER_DEADLINE: Final = 300.0
POLL_SECONDS: Final = 0.05

Ask = Callable[[str, object], Awaitable[bytes]]
"""Gets a path of the engine, or posts a body to it. Raises Unreadable."""


class _Transfer(msgspec.Struct):
    """The engine's answer to a save or a restore."""

    timings: dict[str, float]
    n_saved: int = 0
    n_written: int = 0

    @property
    def seconds(self) -> float:
        return sum(self.timings.values()) / 1000


class Disk:
    """What the processes of one model share."""

    def __init__(self) -> None:
        self.files = Files()
        self.speeds = Speeds()
        self.tasks: set[asyncio.Task[None]] = set()
        self.problem = ""
        self.paused_until = 0.0

    def start(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Run `work` in the background."""
        task = asyncio.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    def report(self, problem: str) -> None:
        """Keep the reason for `explain`, and log it once."""
        if problem != self.problem:
            log.warning("the prompt cache on disk was not used", extra={"reason": problem})
        self.problem = problem

    @contextmanager
    def attempt(self, action: str) -> Iterator[None]:
        """Report a failure and go on, since it costs only the reading."""
        try:
            yield
        except TimeoutError:
            self.paused_until = monotonic() + PAUSE_AFTER_DEADLINE
            self.report(f"{action} took too long")
        except OSError as error:
            self.report(f"{action} failed: {error.strerror}")
        except (Unreadable, msgspec.MsgspecError) as error:
            self.report(f"{action} failed: {error}")

    async def tidy(self, work: Callable[[], None]) -> None:
        """Do the work on files that follows a save. A later save may have deleted them."""
        with self.attempt("a save"), suppress(FileNotFoundError):
            await in_daemon_thread(work)


class EngineCache:
    """One process. Its callers hold `lock`, so that no request takes a slot that is being saved."""

    def __init__(self, record: EngineRecord, disk: Disk, ask: Ask) -> None:
        self.record = record
        self.lock = asyncio.Lock()
        self.slots = SlotMap(record.host_cache // max(record.token_bytes, 1))
        self.running = 0
        self.is_off = False
        self._disk = disk
        self._ask = ask
        self._looks: set[asyncio.Task[None]] = set()
        self._refused: set[Path] = set()
        self._oversized: Saved | None = None
        """The last file that turned out larger than the budget. It corrects the estimates."""

    def note_end(self, conversation: Cached | None) -> None:
        """Look what a request has left in the slots; `conversation` is None after a short prompt."""
        if conversation is not None:
            self.slots.add(conversation)
        if self.slots.in_slots() and (conversation is not None or not self._looks):
            look = self._disk.start(self._locate(conversation))
            self._looks.add(look)
            look.add_done_callback(self._looks.discard)

    async def has_adapters(self) -> bool:
        """Tell whether the engine has loaded LoRA adapters. In doubt it has."""
        with suppress(Unreadable, TimeoutError):
            async with asyncio.timeout(SAVE_SECONDS):
                return (await self._ask("/lora-adapters", None)).strip() != b"[]"
        return True

    async def save_before(self, outline: Outline) -> None:
        """Save what a request could displace. Even a short prompt may take any slot with the same start."""
        if self._disk.speeds.may_interrupt:
            began = monotonic()
            await self.save(self.slots.in_slots(), kept=outline, share=UNSAVED_SHARE)
            self._disk.speeds.note_interruption(monotonic() - began)

    async def save(self, conversations: list[Cached], *, kept: Outline = (), share: float = 0.0) -> None:
        """Save each conversation of which more than `share` is neither in a file nor in `kept`."""
        with self._disk.attempt("a save"):
            async with asyncio.timeout(SAVE_SECONDS):
                room = self.record.budget
                for each in conversations:
                    if self.is_off or each.tokens_beyond([kept]) <= share * each.tokens:
                        continue
                    files = await self._read_files()
                    new = each.tokens_beyond([kept, *(saved.outline for saved in files.values())])
                    size = self._estimate_size(each, files)
                    if new > share * each.tokens and self._is_worth_saving(each, new, size=size, room=room):
                        await self._save(each, size)
                    if size <= room:  # an older conversation must not push out this one's file
                        room -= size

    async def restore_for(self, outline: Outline, *, share_context: bool) -> None:
        """Restore the file that has the most of a prompt, if that is faster than reading it."""
        with self._disk.attempt("a restore"):
            async with asyncio.timeout(SAVE_SECONDS):
                files = await self._read_files()
            if not files:
                return
            path = max(files, key=lambda path: (files[path].common_tokens(outline), -files[path].size))
            saved = files[path]
            gain = saved.common_tokens(outline) - self.slots.common_tokens(outline)
            seconds = self._disk.speeds.reading.seconds(saved.size)
            if gain >= FEW_TOKENS and beats_reading(seconds, gain, saved.token_seconds):
                async with asyncio.timeout(RESTORE_SECONDS):
                    await self._restore(path, saved, share_context=share_context)

    def _estimate_size(self, conversation: Cached, files: dict[Path, Saved]) -> int:
        """Go by the longest file, since a hybrid model's files also have a part that does not grow."""
        known = filter(None, (*files.values(), self._oversized))
        longest = max(known, key=lambda saved: saved.tokens, default=None)
        size, tokens = (longest.size, longest.tokens) if longest else (0, 0)
        return max(0, size + (conversation.tokens - tokens) * self.record.token_bytes)

    def _is_worth_saving(self, conversation: Cached, new: int, *, size: int, room: int) -> bool:
        speeds = self._disk.speeds
        writing, reading = speeds.writing.seconds(size), speeds.reading.seconds(size)
        if size > room:
            self._report_no_room(size)
        elif writing > SAVE_SECONDS:
            self._disk.report(f"the disk is too slow to save a conversation in {SAVE_SECONDS:g} s")
        elif not beats_reading(writing + reading, conversation.tokens, speeds.token_seconds):
            self._disk.report("this machine reads the prompt faster than its file")
        else:
            return beats_reading(writing, new, speeds.token_seconds)
        return False

    def _report_no_room(self, size: int) -> None:
        self._disk.report(f"promptCacheDisk has no room for a conversation of {size / 2**20:,.0f} MiB")

    async def _save(self, conversation: Cached, size: int) -> None:
        """Save a conversation's slot, and try another if that slot held something else."""
        for _ in range(MOST_GUESSES):
            slots = await self._settled_slots()
            slot = next((slot for slot in slots if self.slots.in_slot(slot) is conversation), None)
            if slot is None or slot.is_processing:
                return
            await self._save_slot(conversation, size, slot, slots)
            if conversation.is_displaced or self.slots.in_slot(slot) is conversation:
                return

    async def _save_slot(
        self, conversation: Cached, size: int, slot: EngineSlot, slots: list[EngineSlot]
    ) -> None:
        disk, files = self._disk, await self._read_files()
        # In a shared context, a later request empties the idle slots. Their earlier files must then stay.
        is_filled = slot.n_prompt_tokens or slot.id_task == max(each.id_task for each in slots)
        expendable = _earlier_turns(files, conversation) if is_filled else []
        path = await in_daemon_thread(lambda: disk.files.create(self.record, size, expendable))
        began = monotonic()
        try:
            answer = await self._transfer("save", slot, path)
            disk.speeds.writing.note(answer.n_written, answer.seconds)
            if not answer.n_written:
                disk.report("a save failed: the engine could not write the file")
                return
            if answer.n_written > self.record.budget:
                self._oversized = Saved((), conversation.tokens, answer.n_written, 0.0)
                self._report_no_room(answer.n_written)
                return
            # Turns that ended together may have been taken for each other.
            candidates = [conversation, *self.slots.in_slots()]
            owner = next((each for each in candidates if each.may_have(answer.n_saved)), None)
            if owner is None:
                self.slots.relocate(conversation, slot, slots)
                return
            conversation.slot, owner.slot = owner.slot, conversation.slot
            saved = Saved(owner.outline, owner.tokens, answer.n_written, disk.speeds.token_seconds)
            disk.files.unfinished[path], disk.problem = saved, ""
            replaced = _earlier_turns(files, owner)
            disk.start(disk.tidy(lambda: disk.files.finish(path, saved, self.record, replaced)))
        except (asyncio.CancelledError, Unreadable):  # at the deadline, the run kills the engine
            disk.speeds.writing.note(size, 2 * (monotonic() - began))
            raise
        finally:
            if disk.files.unfinished.get(path) is None:
                disk.start(disk.tidy(lambda: disk.files.delete(path)))

    async def _restore(self, path: Path, saved: Saved, *, share_context: bool) -> None:
        slot = self.slots.choose_for_restore(await self._settled_slots(), share_context=share_context)
        if slot is None:
            return
        await in_daemon_thread(lambda: os.utime(path))  # the budget keeps the files that were used last
        if (overwritten := self.slots.in_slot(slot)) is not None:  # a restore bypasses the host cache
            await self.save([overwritten], kept=saved.outline)
            self.slots.forget(overwritten)
        self._refused.add(path)
        answer = await self._transfer("restore", slot, path)
        self._refused.discard(path)
        self._disk.speeds.reading.note(saved.size, answer.seconds)
        self.slots.add(Cached(saved.outline, saved.tokens, slot=slot))

    async def _transfer(self, action: str, slot: EngineSlot, path: Path) -> _Transfer:
        answer = await self._ask(f"/slots/{slot.id}?action={action}", {"filename": path.name})
        return msgspec.json.decode(answer, type=_Transfer)

    async def _read_files(self) -> dict[Path, Saved]:
        files = await in_daemon_thread(lambda: self._disk.files.read(self.record.folder))
        return {path: saved for path, saved in files.items() if path not in self._refused}

    async def _read_slots(self) -> list[EngineSlot]:
        slots = msgspec.json.decode(await self._ask("/slots", None), type=list[EngineSlot])
        self.slots.update(slots)
        return slots

    async def _settled_slots(self) -> list[EngineSlot]:
        """Read the slots once each request has taken one. A transfer would wait for a busy slot's answer."""
        deadline = monotonic() + ARRIVAL_SECONDS
        while True:
            if self._looks:
                await asyncio.wait(self._looks)
            slots = await self._read_slots()
            busy = sum(slot.is_processing for slot in slots)
            if busy == min(self.running, len(slots)) or monotonic() > deadline:
                return slots
            await asyncio.sleep(POLL_SECONDS)

    async def _locate(self, conversation: Cached | None) -> None:
        with suppress(Unreadable, TimeoutError, msgspec.MsgspecError):  # the next save reports the cause
            async with asyncio.timeout(RESTORE_SECONDS):
                slots = await self._read_slots()
            if conversation is not None:
                self.slots.locate(conversation, slots)


def _earlier_turns(files: dict[Path, Saved], conversation: Cached) -> list[Path]:
    return [path for path, saved in files.items() if saved.is_continued_by(conversation.outline)]
