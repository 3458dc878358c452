"""The steps of stories, and what an owner who takes them may expect."""

import asyncio
import json
import os
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import yaml
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.reading import read_models_file
from noctaya_kit.simulation.clock import now
from noctaya_kit.simulation.gateway import Caller

from .computer import Computer
from .edits import SIZES, Entry, as_written, mistakes_in
from .programs import GIB, POISON, WIDTH, Build, Fault, LlamaServer, adapter_bytes, gguf_header, label_of

ALIAS = "default"
PATIENCE = 2 * 3600
"""Seconds after which a client gives up."""


class Broken(AssertionError):
    """Its arguments are a rule, and what was seen."""


@dataclass(frozen=True)
class Answer:
    name: str
    status: int
    text: str
    """After status 200, the label of the weights."""
    engine: LlamaServer | None = None
    adapter: str = ""
    """The labels of those that the engine has applied."""
    seed: int | None = None

    def __str__(self) -> str:
        return f"{self.name} got {self.status}: {self.text} {self.adapter}"


class Stage:
    def __init__(self, computer: Computer, models: dict[str, Entry]) -> None:
        self.computer = computer
        self._first = {name: {"source": f"./{name}.gguf"} | entry for name, entry in models.items()}
        self.models = dict(self._first)
        self.alias_target = ""
        self.keys = [""]
        """The last is in force."""
        self.is_refused = False
        """Whether the models file is invalid."""
        self.protected = set[str]()
        """The models that have a way back: they have answered in this run, under an update policy."""
        self.shaken = set[str]()
        """The models whose requests have had a reason to fail since the last check."""
        self.with_fallback = set[str]()
        """The models that have had one since the last check."""
        self.requests: list[asyncio.Task[Answer]] = []
        self.copies: dict[str, asyncio.Task[None]] = {}
        self.trained: dict[str, str] = {}
        """The label in the file of each variant that there has been; empty while that file is broken."""
        self._exports = count(1)

    async def begin(self) -> None:
        for name in SIZES:
            for file in (f"{name}.gguf", f"{name}-tuned.gguf"):
                await self._copy(name, self.computer.home / file, [1])
        self._save()
        await asyncio.sleep(60)
        await self.computer.start_run()

    # Clients

    async def send(self, name: str, seconds: float = 0.1) -> None:
        self.requests.append(self.computer.start(self.answer(name, seconds)))

    async def ask(self, name: str) -> None:
        await self.send(name)
        await self.requests[-1]

    async def pause(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def poison(self, name: str) -> None:
        """For a minute and a half, a client repeats a request that gets a server error from any engine."""
        for _ in range(6):
            await self.answer(name, prompt=POISON, patience=30)
            await asyncio.sleep(15)

    async def answer(
        self,
        name: str,
        seconds: float = 0.1,
        *,
        key: str | None = None,
        prompt: str = "Hi",
        patience: float = PATIENCE,
    ) -> Answer:
        computer = self.computer
        body = json.dumps(
            {"model": name, "messages": [{"role": "user", "content": prompt}], "seconds": seconds}
        )
        headers = {
            "host": "localhost",
            "authorization": f"Bearer {self.keys[-1] if key is None else key}",
            "content-type": "application/json",
            "content-length": str(len(body)),
        }
        caller = Caller()
        computer.clock.stir()
        computer.clock.clients += 1
        with suppress(TimeoutError):
            async with asyncio.timeout(patience):
                if computer.gateway.healthy:
                    caller = await computer.gateway.post("/v1/chat/completions", headers, body.encode())
        computer.clock.clients -= 1
        answer = Answer(name, caller.status, caller.body.decode().strip())
        if '"choices"' in answer.text:
            reply = json.loads(answer.text)
            answer = Answer(
                name,
                caller.status,
                reply["choices"][0]["message"]["content"],
                computer.children[reply["pid"]],
                reply["adapter"],
                reply["seed"],
            )
        print(f"--- {now():.0f} s: {answer}")
        return answer

    # The owner

    async def edit(self, name: str, changes: Entry) -> None:
        """This adds a model that the file lacks."""
        entry = self.models.get(name, {"source": f"./{name}.gguf"}) | changes
        self.models[name] = {field: value for field, value in entry.items() if value is not None}
        self._save()

    async def add_variants(self, name: str, *variants: str) -> None:
        """Each gets an adapter. Their names are the model's, a dash and a word."""
        for variant in sorted(set(variants) - self.trained.keys()):
            await self.train(variant, "well")
        added = {each: {"adapter": f"./{each}.lora.gguf"} for each in variants}
        await self.edit(name, {"variants": self.variants(name) | added})

    async def remove_variant(self, name: str, variant: str) -> None:
        others = {each: entry for each, entry in self.variants(name).items() if each != variant}
        await self.edit(name, {"variants": others or None})

    async def train(self, variant: str, how: str) -> None:
        """Write an adapter in place: `well`, `halfway`, `for another base`, `fatal` or `crashing`."""
        label = f"{variant} {next(self._exports)} {how}"
        content = adapter_bytes(label, width=2 * WIDTH if how == "for another base" else WIDTH)
        path = self.computer.home / f"{variant}.lora.gguf"
        path.write_bytes(content[:-64] if how == "halfway" else content)
        self.computer.touch(path)
        self.trained[variant] = label if how == "well" else ""

    async def remove(self, name: str) -> None:
        if len(self.models) > 1:
            self.models.pop(name, None)
            self._save()

    async def alias(self, name: str) -> None:
        self.alias_target = name
        self._save()

    async def change_key(self) -> None:
        self.keys.append(f"sk-{len(self.keys):032}")
        self._write(self.computer.home / "keys.txt", self.keys[-1])
        self.shaken.update(SIZES)
        self._save()

    async def garble(self) -> None:
        self._write(self.computer.models_file, "models: {chat: [")
        self.is_refused = True

    async def undo(self) -> None:
        self.models = dict(self._first)
        self._save()

    async def export(self, name: str, how: str) -> None:
        """Replace a model's first weights by `mv`, `cp`, a `slow cp`, or `half a cp`."""
        if name in self.copies:
            await self.copies[name]
        path = self.computer.home / f"{name}.gguf"
        if how == "mv":
            await self._copy(name, path.with_suffix(".new"), [1])
            path.with_suffix(".new").replace(path)
            return
        self.shaken.add(name)
        if how == "half a cp":
            self.protected.discard(name)
        parts = {"cp": [1], "slow cp": [0.1, 0.4, 0.7, 1], "half a cp": [0.5]}[how]
        self.copies[name] = self.computer.start(self._copy(name, path, parts))
        await asyncio.sleep(1)  # the run polls the files

    async def restart(self, how: str) -> None:
        if self.is_refused:  # no run would start
            return
        self.shaken.update(SIZES)
        self.protected.clear()
        if how == "SIGTERM" and not await self.computer.stop_run():
            raise Broken("a run ends with all its processes", "")
        await self.computer.cut_power()
        await self.computer.start_run()

    # Faults

    async def crash(self, name: str) -> None:
        self.shaken.add(name)
        for engine in self.engines(name):
            engine.kill()

    async def hang(self, name: str) -> None:
        self.shaken.update(SIZES)
        for engine in self.engines(name):
            engine.hangs = True

    async def go_bad(self, name: str, fault: str) -> None:
        self.shaken.update(SIZES)
        for engine in self.engines(name):
            engine.fault = Fault(fault)

    async def crash_gateway(self) -> None:
        self.shaken.update(SIZES)
        self.computer.gateway.kill()

    # What the owner knows

    def engines(self, name: str) -> list[LlamaServer]:
        return [each for each in self.computer.hardware.engines if each.service == name]

    def variants(self, name: str) -> Entry:
        return self.models.get(name, {}).get("variants", {})

    def label(self, source: str) -> str:
        """Of the weights that a path holds now; empty if they are incomplete."""
        with suppress(FileNotFoundError, IsADirectoryError), (self.computer.home / source).open("rb") as file:
            return label_of(file)
        return ""

    def can_work(self, name: str) -> bool:
        entry = self.models.get(name)
        return bool(entry and self.label(entry["source"]) and not mistakes_in(entry))

    def has_policy(self, name: str) -> bool:
        return self.models.get(name, {}).get("updatePolicy") in {"Rollback", "Verify"}

    def is_crowded_out(self, name: str) -> bool:
        """Tell whether the owner lets another model keep the GPU."""
        return any(entry.get("minReplicas") for other, entry in self.models.items() if other != name)

    def must_answer(self, name: str) -> bool:
        return (name in self.protected or self.can_work(name)) and not self.is_crowded_out(name)

    def note_excuses(self) -> None:
        self.protected = set(filter(self.has_policy, self.protected))
        self.shaken.update(name for name in SIZES if not self.must_answer(name))
        for name, entry in self.models.items():
            if Build.NEVER_LOADS in entry.get("program", ""):  # a load may take as long as a request waits
                self.shaken.add(name)
        self.with_fallback.update(name for name, entry in self.models.items() if "fallback" in entry)

    def _save(self) -> None:
        document: Entry = {"models": {name: as_written(entry) for name, entry in self.models.items()}}
        if self.alias_target in self.models:
            document["aliases"] = {ALIAS: self.alias_target}
        if self.keys[-1]:
            document["keys"] = "keys.txt"
        self._write(self.computer.models_file, yaml.safe_dump(document))
        self.is_refused = True
        with suppress(OptionError):
            read_models_file(self.computer.models_file)
            self.is_refused = False
        self.note_excuses()

    def _write(self, path: Path, text: str) -> None:
        path.write_text(text)
        self.computer.touch(path)

    async def _copy(self, name: str, path: Path, parts: list[float]) -> None:
        """The file is sparse, and grows to each of these parts of its size."""
        size = SIZES[name] * GIB
        header = gguf_header(f"{name} {next(self._exports)}", size)
        path.write_bytes(header)  # noqa: ASYNC240
        for part in parts:
            os.truncate(path, len(header) + int(part * size))
            self.computer.touch(path)
            await asyncio.sleep(0 if part == 1 else 8)
