"""The models of one service, and the gateway's own answers about them (rules G15 and G16).

Ids in `GET /v1/models/{id}` may contain slashes, percent-encoded or not.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from typing import Final, NamedTuple
from urllib.parse import unquote_to_bytes

from noctaya_api.messages.model_description import NO_DESCRIPTION, ModelDescription
from noctaya_api.v1alpha1.task import Task
from noctaya_service.text.labels import spellings

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.catalogue.entries import NO_ENTRY, Catalogue, Entry, Members, json_text
from noctaya_gateway.catalogue.model_names import (
    LATEST,
    LIST_PATH,
    NO_NAMES,
    SHORT_LIST_PATH,
    ModelNames,
    State,
    is_list_path,
    other_spelling,
    quoted,
    text_reply,
    with_tag,
)
from noctaya_gateway.client.responses import Reply, json_reply
from noctaya_gateway.errors import ModelNotFound, ModelRequired

MODEL_PATHS: Final = (LIST_PATH + b"/", SHORT_LIST_PATH + b"/")
"""The beginnings of the paths of one model."""
_PROPS_PATH: Final = b"/props"
_STATED_COUNTS: Final = {"size": "size", "embedding_length": "n_embd"}
"""The members of a description that llama.cpp states under `meta`, with its names for them."""


class Shared(NamedTuple):
    """What a service has in common with other services of its gateway."""

    key: str = ""
    """The oldest service that answers like it; empty if no older one has its weights and other settings."""
    aliases: frozenset[str] = frozenset()
    """Those that have further targets."""


def describe_model(
    name: str, entry: Entry, created: int, state: State, task: Task | None, *, more: str = ""
) -> str:
    """An entry of `/v1/models`; `more` are further members of its `noctaya`, each after a comma."""
    if task is not None:
        more = f',"task":"{task}"{more}'
    return (
        f'{{"id":{quoted(name)},"object":"model","created":{created},{entry.text},'
        f'"noctaya":{{"state":"{state}"{more}}}}}'
    )


def list_reply(entries: Iterable[str], beside_data: Members | None = None) -> Reply:
    """The answer to `GET /v1/models`."""
    more = "," + json_text(beside_data)[1:-1] if beside_data else ""
    return text_reply(f'{{"object":"list","data":[{",".join(entries)}]{more}}}')


def model_in_path(path: bytes) -> str:
    """The id in `/v1/models/{id}` or `/models/{id}`; empty for other paths."""
    if not path.startswith(MODEL_PATHS):
        return ""
    return unquote_to_bytes(path.partition(b"/models/")[2]).decode("utf-8", "replace")


class ModelList:
    """The configured names of a service together with its engine's catalogue.

    Args:
        created: Unix seconds, shown for every model.
        on_names: called with the names after they have changed.
    """

    def __init__(self, *, created: int, on_names: Callable[[ModelNames], None] = lambda names: None) -> None:
        self.created = created
        self._on_names = on_names
        self._backend_url = ""
        self.names = NO_NAMES
        self.task: Task | None = None
        """Of the main model; None if it is unknown."""
        self.description = NO_DESCRIPTION
        """Of the main model."""
        self._stated = NO_ENTRY
        """What the description says, in place of an engine's list."""
        self.shared = Shared()
        self.catalogue: Catalogue | None = None
        """None until the engine's list has been read."""
        self.outdated = False
        """True from a start of the engine until the first read has ended."""
        self.on_learned: Callable[[], None] = lambda: None
        """Called after the engine's names or version have changed."""

    def configure(self, names: ModelNames, backend_url: str = "") -> None:
        """Use other configured names. The catalogue of another model or engine is forgotten."""
        if (names.served, backend_url) != (self.names.served, self._backend_url):
            self.catalogue = None
        elif self.catalogue is not None:
            self.catalogue = _only_declared(self.catalogue, names)
        self._backend_url = backend_url
        self._use(names.after(self.names))

    def describe(self, description: ModelDescription, *, remote: bool = False) -> None:
        """Use another description. A provider is never asked, so its model is denied nothing."""
        if self.catalogue is not None and _settings(description) != _settings(self.description):
            entries = {name: entry.without_settings() for name, entry in self.catalogue.entries.items()}
            self.catalogue = replace(self.catalogue, entries=entries)
        self.description, self._stated = description, Entry(context=description.context or None)
        if remote:
            self.description = description.model_copy(update={"flagged": ollama.REMOTE_CAPABILITIES})

    def learn(self, catalogue: Catalogue) -> None:
        """Use what was read from the engine."""
        catalogue = _only_declared(catalogue, self.names)
        former, self.catalogue = self.catalogue or Catalogue(), catalogue
        if (list(former.entries), former.ollama_version) != (
            list(catalogue.entries),
            catalogue.ollama_version,
        ):
            self._use(self.names)
            self.on_learned()

    def _use(self, names: ModelNames) -> None:
        catalogue = self.catalogue or Catalogue()
        # Ollama lists its newest model first, and the service's name must not follow that.
        guess = self.names.guess if self.names.guess in catalogue.entries else catalogue.only_base_model
        self.names = replace(names, learned=tuple(catalogue.entries), guess=guess)
        self._on_names(self.names)

    @property
    def has_several(self) -> bool:
        """Whether the engine lists other models than the main one and its adapters, as Ollama can."""
        return self.catalogue is not None and self.catalogue.has_several_models

    @property
    def may_be_ollama(self) -> bool:
        """Whether neither the description nor the engine's list rules out that the engine is Ollama."""
        if self.description.engine not in ("", "custom"):
            return self.description.engine == "ollama"
        return self.catalogue is None or self.catalogue.may_be_ollama

    @property
    def engine(self) -> str:
        """The program that the engine's own list names, or else the description; empty if neither does."""
        return (self.catalogue and self.catalogue.engine) or self.description.engine

    def task_of(self, name: str) -> Task | None:
        """The task of the model that a client calls `name`; None if it is unknown."""
        return None if self.task is None or self._is_other_model(name) else self.task

    def _is_other_model(self, name: str) -> bool:
        main = self.names.main
        if not self.has_several or self.names.variant(name):
            return False
        return self.names.for_engine(name) not in (main, other_spelling(main))

    def about(self, name: str) -> ModelDescription:
        """Describe the model that a client calls `name`. Its engine knows the context best."""
        if self.names.variants and self.names.variant(name):
            name = self.names.main
        known, entry = self.description, self.entry(name)
        if self._is_other_model(name):
            known = ModelDescription(engine=known.engine, sleep_after=known.sleep_after)
        stated: dict[str, object] = {"context": entry.context} if entry.context else {}
        if isinstance(meta := entry.members.get("meta"), dict):
            for member, key in _STATED_COUNTS.items():
                if not getattr(known, member) and type(meta.get(key)) is int:
                    stated[member] = meta[key]
        if known.capabilities is None and (task := self.task_of(name)) in ollama.TASK_CAPABILITIES:
            stated["capabilities"] = ollama.TASK_CAPABILITIES[task]
        return known.model_copy(update=stated) if stated else known

    def about_listed(self, name: str) -> ModelDescription:
        """Do as `about`, with the digest for Ollama's lists, whose clients merge names with one digest.

        A name that has no digest yet gets that of its own text, which collides with no other.
        """
        about = self.about(name)
        digest = about.digest or self.entry(name).tag.get("digest")
        if not (digest and (differences := self._differences(name, about))):
            return about
        return about.model_copy(update={"digest": ollama.derived_digest(str(digest), *differences)})

    def _differences(self, name: str, about: ModelDescription) -> tuple[str, ...]:
        """List what sets a name apart from others with its weights; nothing if they all answer alike."""
        if name in self.shared.aliases:
            return ("alias", name)
        service = (self.shared.key,) if self.shared.key and about.digest else ()
        if (variant := self.names.variant(name)) is not None:
            return service if variant.is_like_base else (*service, "variant", variant.name)
        engine_name = self.names.for_engine(name).removesuffix(LATEST)
        is_main = engine_name in (self.names.main.removesuffix(LATEST), *about.source_names)
        # Ollama's own digests already tell its models apart.
        if is_main or not about.digest or self._is_second_name(engine_name):
            return service
        return (*service, "model", engine_name)

    def _is_second_name(self, engine_name: str) -> bool:
        """Tell whether the engine serves its main model under this name too."""
        if self.engine == "ollama" or self.entry(engine_name).members.get("parent"):
            return False
        return engine_name in self.names.served and not self.description.names_adapters

    def tag_names(self, ids: Collection[str]) -> list[str]:
        """Choose those of `ids` that Ollama's lists have: no second spelling, and no name of the source.

        The service of a model `qwen3:4b` is called `qwen3-4b`, and only the former is listed.
        """
        if len(ids) < 2:
            return list(ids)
        own, main = next(iter(self.names.own), ""), self.names.main
        written = next((name for name in spellings(own, ids) if self.names.for_engine(name) == main), "")
        found: dict[str, str] = {}
        for name in ids:
            if name in (own, written) or name not in self.description.source_names:
                chosen = written if written and name == own else name
                found.setdefault(with_tag(chosen), chosen)
        return list(found.values())

    def entry(self, name: str) -> Entry:
        """What the engine has said about the model that a client calls `name`; else its planned context."""
        if self.catalogue is None:
            return self._stated
        entry = self._listed_entry(name, self.catalogue)
        if entry.context or not self._stated.context or self._is_other_model(name):
            return entry
        return replace(entry, context=self._stated.context)

    def _listed_entry(self, name: str, catalogue: Catalogue) -> Entry:
        names = self.names
        engine_name = names.for_engine(name)
        if engine_name in names.variants and engine_name != names.main:
            return replace(self.entry(names.main), members={}, loaded={})
        adapter = engine_name.removeprefix(names.main + names.separator) if names.separator else engine_name
        if (entry := catalogue.get(engine_name) or catalogue.get(adapter)) is not None:
            return entry
        if catalogue.may_be_ollama:
            return NO_ENTRY
        # Other engines run one base model, and need not list every name that they accept.
        base = catalogue.entries[names.learned[0]]
        return base if engine_name == names.main else Entry(context=base.context)

    def answer(self, target: bytes, *, state: State, idle: float = 0.0) -> Reply | None:
        """The answer to a GET of `target` (path and query); None for a path that is not about models.
        `idle` are the seconds for which a loaded model has had no request.

        Raises:
            ModelNotFound: the path names a model of another service.
        """
        path = target.partition(b"?")[0]
        ids = self.names.shown(self.names.ids)
        created = self.created
        catalogue = self.catalogue or Catalogue()
        if is_list_path(path):
            entries = (
                describe_model(name, self.entry(name), created, state, self.task_of(name)) for name in ids
            )
            return list_reply(entries, catalogue.beside_data)
        if name := model_in_path(path):
            if not self.names.knows(name):
                raise _not_served(name)
            return text_reply(describe_model(name, self.entry(name), created, state, self.task_of(name)))
        if path == ollama.TAGS_PATH:
            return ollama.list_reply(
                ollama.describe_tag(name, self.entry(name), self.about_listed(name), created)
                for name in self.tag_names(ids)
            )
        if path == ollama.RUNNING_PATH:
            running = self.running(self.tag_names(ids)) if state is State.READY else ()
            return ollama.list_reply(
                ollama.describe_running(name, self.entry(name), self.about_listed(name), created, idle)
                for name in running
            )
        if path == _PROPS_PATH and state is not State.READY:
            return self._planned_props()
        return ollama.version_reply(catalogue.ollama_version) if path == ollama.VERSION_PATH else None

    def _planned_props(self) -> Reply | None:
        """Answer with what agents read of llama-server's `/props`; None for another engine, or if unknown."""
        about = self.about(self.names.main)
        if self.engine != "llamacpp" or self.has_several or not about.context:
            return None
        props = {
            "default_generation_settings": {"n_ctx": about.context},
            "model_alias": self.names.main,
            "modalities": {"vision": "vision" in ollama.capabilities_of(about)},
            "is_sleeping": True,
        }
        return json_reply(200, props)

    def running(self, ids: Iterable[str]) -> list[str]:
        """One of `ids` for each model that an awake engine has in memory: the main one, and others that
        Ollama has loaded."""
        found: dict[str, str] = {}
        for name in ids:
            entry = self.entry(name)
            if entry.loaded or self.names.for_engine(name) == self.names.main:
                found.setdefault(entry.tag.get("name", ""), name)
        return list(found.values())

    def show(self, name: str) -> Reply:
        """The answer to `POST /api/show`. Raises as `require`."""
        self.require(name)
        return ollama.show_reply(self.entry(name), self.about(name), self.created)

    def require(self, name: str) -> None:
        """Check the model of a request on one of Ollama's routes.

        Raises:
            ModelRequired: `name` is empty.
            ModelNotFound: it is a model of another service.
        """
        if not name:
            raise ModelRequired("The request names no model.", self.names.ids)
        has_all_names = self.names.served or self.catalogue is not None
        if has_all_names and not self.names.knows_loosely(name):
            raise _not_served(name)


def _settings(description: ModelDescription) -> tuple[object, ...]:
    """Pick the members of a description that an engine repeats when it describes its model."""
    return description.context, description.parameters, description.template, description.system


def _only_declared(catalogue: Catalogue, names: ModelNames) -> Catalogue:
    """Leave out the engine's names for the adapters of variants, also those of earlier versions."""
    if not names.has_adapters:
        return catalogue
    declared = {*names.served, *names.listed}
    entries = {
        name: entry
        for name, entry in catalogue.entries.items()
        if name not in names.folders and (name in declared or not entry.members.get("parent"))
    }
    return replace(catalogue, entries=entries)


def _not_served(name: str) -> ModelNotFound:
    return ModelNotFound(f"The model {name[:200]!r} is not served here.")
