"""The names and the state of a service's models, and the answer to a load balancer's check (rule G3)."""

from __future__ import annotations

import enum
import json
import re
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import filterfalse

from noctaya_api.messages.variants import VariantTable

from noctaya_gateway.catalogue.patterns import Patterns, is_pattern
from noctaya_gateway.client.request import SAFE_METHODS, Request
from noctaya_gateway.client.responses import Reply, json_reply
from noctaya_gateway.variants.parameters import Variant

LIST_PATH = b"/v1/models"
SHORT_LIST_PATH = b"/models"
"""Where a client asks whose base URL lacks /v1."""
LATEST = ":latest"
_OLLAMA_PREFIX = re.compile(r"^(?:(?:https?://)?registry\.ollama\.ai/(?=[^/]+/))?(?:library/)?")
"""The host and the namespace that Ollama assumes for a name without them."""
RUNNING = "Ollama is running"
"""What clients of Ollama look for in the answer to `GET /`."""

quoted = json.JSONEncoder(ensure_ascii=False).encode

CHECK_PATHS = frozenset((b"/", b"/health", b"/v1/health", b"/ping"))
"""Where load balancers and uptime checks ask by default."""
MOST_REMOVED = 1000
UNREAD_TABLE = VariantTable(had_adapters=True)
"""Stands for a table of variants that has not come yet. Any unknown name may be an adapter's."""


class State(enum.StrEnum):
    """Where the service stands, as listed under `noctaya.state`."""

    COLD = "cold"
    ACTIVATING = "activating"
    PREWARMING = "prewarming"
    ASLEEP = "asleep"
    STANDBY = "standby"
    READY = "ready"


def other_spelling(name: str) -> str:
    """`NAME:latest` for `NAME` and the reverse: for Ollama they are one model."""
    return name.removesuffix(LATEST) if name.endswith(LATEST) else name + LATEST


def loose_spellings(name: str) -> tuple[str, str]:
    """Spell a name in lower case, and then without the parts that mean nothing to Ollama."""
    lower = name.lower()
    return lower, _OLLAMA_PREFIX.sub("", lower.strip()).removesuffix(":local")


def is_list_path(path: bytes) -> bool:
    """Tell whether a path is that of OpenAI's list of models."""
    return path.rstrip(b"/") in (LIST_PATH, SHORT_LIST_PATH)


def with_tag(name: str) -> str:
    """Spell a name as Ollama lists it."""
    return name if ":" in name.rpartition("/")[2] else name + LATEST


def _in_both_spellings(names: dict[str, str]) -> dict[str, str]:
    return {other_spelling(name): value for name, value in names.items()} | names


def table_in_force(table: VariantTable) -> VariantTable | None:
    """Return None for a table that changes nothing, so that requests are spared its checks."""
    return table if table.variants or table.had_adapters else None


@dataclass(frozen=True)
class ModelNames:
    """The names of a service's models, for clients and for the engine."""

    listed: tuple[str, ...] = ()
    """The configured names in the list of models, the main one first."""
    served: tuple[str, ...] = ()
    """The configured names of the engine, the main one first; empty if they are unknown."""
    aliases: tuple[str, ...] = ()
    """Further names and patterns for the main model."""
    own: tuple[str, ...] = ()
    """The service's name and `namespace/name`."""
    separator: str = ""
    """If set, the engine is asked for an adapter as MAIN, this text and the adapter's name."""
    learned: tuple[str, ...] = ()
    """The names in the engine's own list, base models first."""
    guess: str = ""
    """The one of them that is taken for the main model, if `served` is empty and they lack `listed[0]`."""
    listed_as: tuple[str, ...] = ()
    """The only names of the main model in the lists of models; empty for all. The others still answer."""
    table: VariantTable | None = field(default=None, hash=False)
    """None for a service without variants."""
    removed: tuple[str, ...] = ()
    """The names that its adapters have had since this gateway started, the latest first."""

    @cached_property
    def variants(self) -> dict[str, Variant]:
        """The variants by their names."""
        return {} if self.table is None else {entry.name: Variant(entry) for entry in self.table.variants}

    @cached_property
    def has_adapters(self) -> bool:
        """Whether a replica may have the adapter of a variant."""
        return self.table is not None and self.table.has_adapters

    @cached_property
    def engine(self) -> str:
        """The family of the engine that the variants are for."""
        return "" if self.table is None else self.table.engine

    @cached_property
    def folders(self) -> dict[str, str]:
        """The name of the variant for each folder of an adapter."""
        adapters = ((name, each.adapter) for name, each in self.variants.items() if each.adapter)
        return {folder: name for name, adapter in adapters for folder in adapter.folders}

    def after(self, former: ModelNames) -> ModelNames:
        """Return these names with the adapters that have been removed. Their clients may still be asking."""
        had = (name for name, variant in former.variants.items() if variant.adapter)
        removed = tuple(name for name in (*had, *former.removed) if name not in self.variants)
        table = VariantTable() if removed and self.table is None else self.table
        return replace(self, table=table, removed=removed[:MOST_REMOVED])

    def is_removed(self, asked: str) -> bool:
        """Tell whether `asked` was an adapter's name, and has not been given to anything else."""
        if not self.removed or self.declares(asked):
            return False
        return any(
            each.removesuffix(LATEST) in self._removed_in_lower_case for each in loose_spellings(asked)
        )

    @cached_property
    def _removed_in_lower_case(self) -> frozenset[str]:
        return frozenset(map(str.lower, self.removed))

    def is_of_variant(self, asked: str) -> bool:
        """Tell whether `asked` is or was a variant's name, which must not reach the engine as it is."""
        return self.variant(asked) is not None or self.is_removed(asked)

    def variant(self, asked: str) -> Variant | None:
        """Find the variant that a client calls `asked`. No pattern takes it in another spelling."""
        return self.variants.get(self._engine_names.get(asked) or self._find_loosely(asked) or "")

    def shown(self, ids: Collection[str]) -> list[str]:
        """Choose those of `ids` that the lists show. Further models of the engine, such as adapters, stay."""
        if not any(name in ids for name in self.listed_as):
            return list(ids)
        chosen = [name for name in ids if name in self.listed_as]
        further = [name for name in ids if name not in chosen and self.for_engine(name) != self.main]
        return chosen + further

    @cached_property
    def main(self) -> str:
        """The engine's name for the main model; empty for a service without any name."""
        if self.served:
            return self.served[0]
        name = self.listed[0] if self.listed else ""
        return name if name in self.learned or other_spelling(name) in self.learned else self.guess or name

    @cached_property
    def _engine_names(self) -> dict[str, str]:
        main = self.main
        prefix = main + self.separator if self.separator else ""

        def models(names: Iterable[str]) -> dict[str, str]:
            found = {
                name: name if name == main or name.startswith(prefix) else prefix + name for name in names
            }
            return _in_both_spellings({name: name for name in found.values()} | found)

        own = [name for name in (*self.own, *self.listed) if name not in self.learned]
        for_main = _in_both_spellings(dict.fromkeys((*own, *filterfalse(is_pattern, self.aliases)), main))
        learned = models(self.learned)
        # A variant keeps its name until its replica is known.
        variants = _in_both_spellings({name: name for name in self.variants})
        if self.served:
            return learned | for_main | models(self.served) | variants
        # The main model is a guess then, so a name that the engine lists keeps its own weights.
        return for_main | learned | {main: main} | variants

    @cached_property
    def ids(self) -> tuple[str, ...]:
        """The names in the list of models, each in one spelling: configured ones, the engine's, the rest."""
        aliases = tuple(filterfalse(is_pattern, self.aliases))
        configured = {*self.listed, *aliases, *map(self.for_engine, self.served)}
        learned = [name for name in self.learned if configured.isdisjoint((name, other_spelling(name)))]
        # Some clients take the first entry, so that is one which the engine has confirmed.
        confirmed = self.listed and {self.listed[0], other_spelling(self.listed[0])} & set(self.learned)
        models = (*self.listed, *learned) if confirmed else (*learned, *self.listed)
        return tuple(dict.fromkeys((*models, *aliases, *self.variants)))

    @cached_property
    def differ(self) -> bool:
        """Whether clients may use a name that the engine doesn't know, so that bodies must be read."""
        renamed = any(self.for_engine(name) != name for name in (*self.own[:1], *self.ids) if name)
        return bool(self.aliases or self.separator or renamed)

    @cached_property
    def _patterns(self) -> Patterns:
        return Patterns(filter(is_pattern, self.aliases))

    @cached_property
    def _by_lower_case(self) -> dict[str, str]:
        return _in_both_spellings({name.lower(): served for name, served in self._engine_names.items()})

    def _find_loosely(self, asked: str) -> str | None:
        lower, short = loose_spellings(asked)
        return self._by_lower_case.get(lower) or self._by_lower_case.get(short)

    def declares(self, asked: str) -> bool:
        """Tell whether `asked` is one of the service's names. Patterns don't count."""
        return asked in self._engine_names

    def knows(self, asked: str) -> bool:
        """Whether `asked` is one of the service's names, or matches one of its patterns."""
        if asked in self._engine_names:
            return True
        return self._patterns.match(asked) is not None and not self.is_removed(asked)

    def knows_loosely(self, asked: str) -> bool:
        """Tell the same as `knows`, but take every spelling that Ollama takes, such as `library/Chat`."""
        return self.knows(asked) or self._find_loosely(asked) is not None

    def for_engine(self, asked: str) -> str:
        """The engine's name for what a client calls `asked`."""
        if (name := self._engine_names.get(asked)) is not None:
            return name
        name = self._find_loosely(asked)
        if name is not None and (name in self.variants or not self.knows(asked)):
            return name
        if self.separator and asked.startswith(self.main + self.separator):
            return asked  # an unknown adapter, which the base weights must not stand in for
        return self.main or asked


NO_NAMES = ModelNames()


def text_reply(text: str) -> Reply:
    """A response with JSON that was written by hand: lists have thousands of models."""
    body = text.encode("utf-8", "replace") + b"\n"
    return Reply(200, ((b"content-type", b"application/json"), (b"content-length", b"%d" % len(body))), body)


def is_check(method: bytes, target: bytes) -> bool:
    """True for what a load balancer sends to see whether the service is there."""
    return method in SAFE_METHODS and target.partition(b"?")[0] in CHECK_PATHS


def _expects_ollamas_words(request: Request) -> bool:
    found = {name.lower(): value.strip().lower() for name, value in request.headers}
    agent = found.get(b"user-agent", b"")
    # ollama-hpp compares the whole text, and names only its library.
    is_client = b"ollama" in agent or agent.startswith(b"cpp-httplib")
    return is_client or found.get(b"accept", b"").startswith(b"text/plain")


def answer_check(request: Request, state: State | None, *, draining: bool = False) -> Reply:
    """The gateway's own answer to such a check, with no `state` for several services; one that is `draining`
    wants no further requests."""
    status, word = (503, "draining") if draining else (200, "ok")
    detail = {} if state is None else {"noctaya": {"state": state.value}}
    is_root = request.path == b"/" and not draining
    if is_root and _expects_ollamas_words(request):
        body = RUNNING.encode()
        media = (b"content-type", b"text/plain; charset=utf-8")
        return Reply(status, (media, (b"content-length", b"%d" % len(body))), body)
    words = {"ollama": RUNNING} if is_root and state is None else {}
    return json_reply(status, {"status": word, **detail, **words})
