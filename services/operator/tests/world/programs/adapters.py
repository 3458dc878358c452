"""The prewarm agent's command `adapters`: it brings, checks and prunes those of one service."""

from __future__ import annotations

import asyncio
import hashlib
import json
from posixpath import split

from noctaya_api.messages.adapters import (
    DIGEST_LENGTH,
    ENV_ORDER,
    GGUF_FILE,
    TERMINATION_FIELD,
    AdapterOrder,
    AdapterReport,
    AdapterResult,
    AdapterTraits,
    Cause,
    Location,
    WantedAdapter,
    folder_name,
)

from world.files import File
from world.journal import Work
from world.kubernetes.containers import Container, Exit
from world.outside import Adapter, Weights
from world.programs.engine import Engine

SECONDS = 2
_REPORT_LIMIT = 3600


class _Failed(Exception):
    def __init__(self, cause: Cause, message: str) -> None:
        super().__init__(message)
        self.cause = cause


async def adapters(container: Container) -> None:
    container.on_healthy(lambda port, path: True)
    mount, name = split(container.value("--order"))
    text = container.projections().get(mount, {}).get(name, container.env.get(ENV_ORDER))
    if text is None:
        raise Exit(1, f"{name} holds no order of adapters")
    order = AdapterOrder.read(text)
    root = _Root(container, order)
    await asyncio.sleep(SECONDS)
    results = tuple(map(root.bring, order.adapters))
    root.prune({(each.previous or each).folder for each in results})
    container.state.stale.set()

    report = {"code": 0, "reason": "Done", "message": "the adapters were checked"}
    failures = [each.message for each in results if each.cause]
    if failures and "--strict" in container.words:
        report = {"code": 1, "reason": "Failed", "message": failures[0]}
    report[TERMINATION_FIELD] = AdapterReport(results=results).within(_REPORT_LIMIT).packed()
    raise Exit(report["code"], message=json.dumps(report))


class _Root:
    """The folder of a service's adapters."""

    def __init__(self, container: Container, order: AdapterOrder) -> None:
        self._container = container
        self._outside = container.state.outside
        self._order = order
        self._disk, self._place = container.locate(container.value("--root"))
        self._write(".noctaya", File())

    def bring(self, wanted: WantedAdapter) -> AdapterResult:
        memo = f".noctaya/{wanted.name}"
        question = repr((wanted.source, wanted.version, self._order.base_name))
        last_question, last_digest = self._disk.files.get(f"{self._place}/{memo}", File()).memo
        is_settled = question == last_question and not self._asks_again(wanted)
        digest = wanted.digest or (last_digest if is_settled else "")
        try:
            result = self._accept(wanted.name, self._stored(wanted.name, digest) or self._fetch(wanted))
        except _Failed as failure:
            previous = self._previous(wanted.name, last_digest)
            return AdapterResult(
                name=wanted.name, cause=failure.cause, message=str(failure), previous=previous
            )
        if not wanted.digest:
            self._write(memo, File(memo=(question, result.digest)))
        return result

    def prune(self, reported: set[str]) -> None:
        folders = {
            path.split("/")[-2] for path, file in self._disk.below(self._place).items() if file.adapter
        }
        unwanted = folders & set(self._order.remove)
        if self._order.keep_only is not None:
            unwanted |= folders - set(self._order.keep_only)
        for folder in sorted(unwanted - reported):
            if self._is_known_to_an_engine(folder):
                self._container.state.journal.early_removals.append(Work(self._container.pod, folder))
            self._disk.remove(f"{self._place}/{folder}")

    def _write(self, path: str, file: File) -> None:
        if self._disk.files.get(f"{self._place}/{path}") != file:
            disk, place = self._container.locate(f"{self._container.value('--root')}/{path}", to_write=True)
            disk.files[place] = file

    def _asks_again(self, wanted: WantedAdapter) -> bool:
        return "--update" in self._container.words or wanted.source.uri.startswith("/")

    def _stored(self, name: str, digest: str) -> Adapter | None:
        files = self._disk.below(f"{self._place}/{folder_name(name, digest)}").values()
        return next((file.adapter for file in files), None)

    def _previous(self, name: str, digest: str) -> AdapterResult | None:
        adapter = self._stored(name, digest)
        if adapter is None or self._digest(adapter) != digest:
            return None
        try:
            return self._accept(name, adapter)
        except _Failed:
            return None

    def _fetch(self, wanted: WantedAdapter) -> Adapter:
        source = wanted.source
        if source.uri.startswith("/"):
            versions = [file.adapter for file in self._container.files_at(source.uri) if file.adapter]
        else:
            versions = self._ask(source)
        if not versions:
            raise _Failed(Cause.NOT_FOUND, f"{source.uri} does not exist")
        adapter = {each.commit: each for each in versions}.get(source.commit, versions[-1])
        if wanted.digest not in {"", self._digest(adapter)}:
            raise _Failed(Cause.VERSION_GONE, f"{source.uri} no longer has that version")
        return adapter

    def _ask(self, source: Location) -> list[Adapter]:
        if "--offline" in self._container.words:
            raise _Failed(Cause.UNAVAILABLE, f"{source.uri} is not here, and offline mode is on")
        self._container.state.journal.adapter_lookups.append(Work(self._container.pod, source.uri))
        if "hub" in self._outside.down:
            raise _Failed(Cause.UNAVAILABLE, f"{source.uri}: status 429")
        versions = self._outside.adapters.get(source.uri, [])
        if not all(self._has_token(source, each.token) for each in versions):
            raise _Failed(Cause.NOT_AUTHORISED, f"{source.uri} needs credentials")
        return versions

    def _has_token(self, source: Location, token: str) -> bool:
        return token in str([self._container.env, self._container.projections().get(source.secret_dir)])

    def _accept(self, name: str, adapter: Adapter) -> AdapterResult:
        if self._order.base:
            self._check(adapter, self._base(self._order.base))
        result = AdapterResult(
            name=name,
            digest=self._digest(adapter),
            rank=adapter.rank,
            commit=adapter.commit,
            traits=AdapterTraits.read(adapter.traits),
        )
        file = GGUF_FILE if self._order.engine == "llamacpp" else "adapter_model.safetensors"
        self._write(f"{result.folder}/{file}", File(adapter=adapter, base=self._order.base_name))
        return result

    def _base(self, base: Location) -> Weights:
        if base.uri.startswith("/"):
            weights = next(
                (file.weights for file in self._container.files_at(base.uri) if file.weights), None
            )
        else:
            weights = self._remote_base(base)
        if weights is None:
            raise _Failed(Cause.BASE_UNREADABLE, f"the base {base.uri} can't be read")
        return weights

    def _remote_base(self, base: Location) -> Weights | None:
        weights = self._outside.sources.get(base.uri)
        if weights is None or "hub" in self._outside.down:
            return None
        return weights if self._has_token(base, weights.token) else None

    def _check(self, adapter: Adapter, base: Weights) -> None:
        if adapter.is_broken:
            raise _Failed(Cause.WRONG_BASE, "the base has none of its tensors")
        if adapter.width != base.width:
            raise _Failed(Cause.WRONG_BASE, "its shapes are for another base")
        if 0 < self._order.max_rank < adapter.rank:
            raise _Failed(Cause.UNSUPPORTED, "its rank is above the engine's limit")

    def _digest(self, adapter: Adapter) -> str:
        return hashlib.sha256(f"{adapter.commit} {self._order.base_name}".encode()).hexdigest()[
            :DIGEST_LENGTH
        ]

    def _is_known_to_an_engine(self, folder: str) -> bool:
        pods = self._container.state.pods.values()
        for container in (each for pod in pods for each in pod.containers.values()):
            engines = [each for each in container.servers.values() if isinstance(each, Engine)]
            for disk, place in (
                container.locate(path) for each in engines for path in each.lora.paths.values()
            ):
                if disk is self._disk and place.startswith(f"{self._place}/{folder}"):
                    return True
        return False
