"""All services of a gateway, by the documents that describe them, and how a request finds its own."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from noctaya_service.keys.key_file import ClientKey
from noctaya_service.process.supervisor import Supervisor

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.catalogue.model_list import Shared, list_reply, model_in_path
from noctaya_gateway.catalogue.model_names import ModelNames, is_list_path, text_reply
from noctaya_gateway.client.request import Request
from noctaya_gateway.client.responses import Reply
from noctaya_gateway.documents.contents import Change, Removed
from noctaya_gateway.documents.document import ServiceDocument
from noctaya_gateway.documents.folder import ServiceFolder
from noctaya_gateway.errors import (
    AuthenticationUnavailable,
    ModelRequired,
    ServiceRemoved,
    Unauthorized,
    UnknownModel,
)
from noctaya_gateway.exchange.limited import describe_granted
from noctaya_gateway.fallback.consent import declines_fallback
from noctaya_gateway.keys.cors import Cors
from noctaya_gateway.keys.shared_file import Credentials
from noctaya_gateway.routing.access import Access
from noctaya_gateway.routing.model_lists import describe_name, describe_service, is_first_target
from noctaya_gateway.routing.names import Names
from noctaya_gateway.services.key_scope import may_use
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_gateway.services.target_choice import choose_target, suited_targets
from noctaya_gateway.timers import Timers

log = logging.getLogger(__name__)

_OLLAMA_LISTS: Final = (ollama.TAGS_PATH, ollama.RUNNING_PATH)
_AT_A_TIME: Final = 100
"""Services whose files are looked at before others have their turn."""
_MOST_HOSTS: Final = 4096
_LONGEST_HOST: Final = 260
"""So many Host headers of at most so many bytes are remembered."""


class ServiceTable:
    """The services of a shared gateway, with their names and keys.

    Args:
        defaults: what the environment says for all services.
        timers: the event loop.
        open_service: makes the service of a document and starts it.
        change_service: has a service go on as its document says now.
        folder: where the documents come from.
        supervisor: of the task that follows the folder.
        local_pages: whether this machine's web pages may call where no CORS origins are named.
    """

    def __init__(
        self,
        defaults: ServiceSettings,
        *,
        timers: Timers,
        open_service: Callable[[ServiceDocument], Service],
        change_service: Callable[[Service, ServiceDocument], None],
        folder: ServiceFolder,
        supervisor: Supervisor,
        local_pages: bool = False,
    ) -> None:
        self._default_cors = Cors(
            defaults.cors_origins, local_pages=local_pages and not defaults.cors_origins
        )
        self.cors = self._default_cors
        """For requests that name no service: the origins of all."""
        self.give_address: Callable[[Service, str], None] = lambda service, address: None
        """Lets a service listen at an address of its own, empty for none."""
        self.let_go: Callable[[Service], None] = lambda service: None
        """Ends the idle connections of clients of a service that leaves, in a while."""
        self.changed: Callable[[], None] = lambda: None
        """Called after services came or went."""
        self.on_removed: Callable[[Service], None] = lambda service: None
        """Ends the requests of a removed service that have not reached a replica."""
        self._open = open_service
        self._change = change_service
        self._folder = folder
        self._supervisor = supervisor
        self._following: asyncio.Task[None] | None = None
        self._services: dict[str, Service] = {}
        self._names = Names()
        self._ollama_version = ""
        self.has_lists = False
        """Whether some alias has several targets."""
        self.catch_all: Service | None = None
        """The service that gets every request, if there is one."""
        self._catching: set[str] = set()
        self.access = Access(self._names, timers.time)
        self._by_host: dict[bytes, Service | None] = {}
        self._closing: set[asyncio.Task[Any]] = set()

    def __iter__(self) -> Iterator[Service]:
        """The services of this moment."""
        return iter(tuple(self._services.values()))

    def __len__(self) -> int:
        return len(self._services)

    def get(self, key: str) -> Service | None:
        """The service `namespace/name`."""
        return self._services.get(key)

    def unreachable(self, key: str) -> dict[str, str]:
        """The names of a service that lead elsewhere, and why."""
        return dict(self._names.unreachable(key))

    @property
    def problems(self) -> tuple[str, ...]:
        """What is wrong with the documents, each with its file and line."""
        return self._folder.problems

    @property
    def revisions(self) -> Mapping[str, str]:
        """See Services."""
        return self._folder.revisions

    def apply(self, changes: Iterable[Change]) -> None:
        """Take up what the documents say now; requests under way go on with the service that they have."""
        described, before = [], len(self._services)
        removed: list[Service | None] = []
        for change in changes:
            document = change.document
            try:
                if isinstance(change, Removed):
                    removed.append(self._remove(document.key))
                else:
                    if self._changes_kind(document):
                        removed.append(self._remove(document.key))
                    self._describe(document)
                    described.append(document)
            except Exception:
                log.exception("a service can't be served as described", extra={"llmservice": document.key})
        self._names.put(described)
        for document in described:
            if (service := self._services.get(document.key)) is not None and service.names.learned:
                self._learn(service)
        for service in self:
            if service.fallback is not None:
                service.fallback.link(self._services.get(f"{service.namespace}/{service.fallback.name}"))
        self.has_lists = self._names.has_lists
        self._mark_shared()
        staying = [service for service in self if not service.leaving] if self._catching else []
        self.catch_all = staying[0] if len(staying) == 1 and staying[0].key in self._catching else None
        self._by_host.clear()
        self.access.update(self)
        self.cors = self._shared_cors()
        # Last, since the end of one request begins the next on its connection, which is routed at once.
        for service in filter(None, removed):
            self._close(service)
        if len(self._services) != before:
            log.info("services changed", extra={"services": len(self._services)})
        self.changed()

    def _mark_shared(self) -> None:
        """Tell each service how its digests must differ. The oldest with some weights keeps their digest."""
        first_with_weights: dict[str, str] = {}
        first_alike: dict[tuple[str, str], str] = {}
        for key in self._names.oldest_first():
            if (service := self._services.get(key)) is None:
                continue
            about = service.models.description
            first = first_with_weights.setdefault(about.digest, key)
            alike = first_alike.setdefault((about.digest, about.launch or key), key)
            aliases = frozenset(filter(self._names.is_list, service.names.aliases))
            service.models.shared = Shared("" if alike == first else alike, aliases)

    def _shared_cors(self) -> Cors:
        """Allow each page that some service allows, since a preflight names no model."""
        if not self._services:
            return self._default_cors
        origins = sorted({origin for service in self for origin in service.settings.cors_origins})
        return Cors(origins, local_pages=any(service.cors.local_pages for service in self))

    def _changes_kind(self, document: ServiceDocument) -> bool:
        """Tell whether a local model becomes remote or the reverse. No waiting request may follow it."""
        service = self._services.get(document.key)
        return service is not None and (service.remote is None) == bool(document.settings.remote_url)

    def _describe(self, document: ServiceDocument) -> None:
        service = self._services.get(document.key)
        if service is None:
            service = self._services[document.key] = self._open(document)
            service.models.on_learned = partial(self._learn, service)
        else:
            self._change(service, document)
            self._learn(service)
        self.give_address(service, document.listen_addr)
        if document.leaving and not service.leaving:
            self.let_go(service)
        service.leaving = document.leaving
        (self._catching.add if document.catch_all else self._catching.discard)(document.key)

    def _learn(self, service: Service) -> None:
        """Route the names that the engine of `service` lists now, and keep removed ones from patterns."""
        if self._services.get(service.key) is service:
            names, catalogue = service.names, service.models.catalogue
            spellings = (*names.learned, *map(names.for_engine, names.learned), *names.removed)
            self._names.learn(service.key, tuple(dict.fromkeys(spellings)))
            self._ollama_version = (catalogue and catalogue.ollama_version) or self._ollama_version

    def _remove(self, key: str) -> Service | None:
        self._names.remove(key)
        self._catching.discard(key)
        if (service := self._services.pop(key, None)) is not None:
            self.give_address(service, "")
        return service

    # How a request finds its service

    def by_host(self, host: bytes) -> Service | None:
        """The service that a Host header names, if any."""
        try:
            return self._by_host[host]
        except KeyError:
            key = self._names.find_host(host.decode("latin-1"))
        service = None if key is None else self._services[key]
        if len(self._by_host) >= _MOST_HOSTS:
            self._by_host.clear()
        if len(host) <= _LONGEST_HOST:
            self._by_host[host] = service
        return service

    def by_name(self, name: str, credentials: Credentials, request: Request | None = None) -> Service:
        """The service that a client calls `name`. Raises as `resolve`."""
        return self.resolve(name, credentials, request)[0]

    def resolve(
        self, name: str, credentials: Credentials, request: Request | None = None
    ) -> tuple[Service, ClientKey | None]:
        """The service that a client calls `name`, and the client's key if the service asks for one.
        The path and the headers of a `request` choose among the targets of a list alias.

        Raises:
            UnknownModel: there is none, or its key may not use it.
            Unauthorized: its key opens none at all.
            AuthenticationUnavailable: the key file that decides it is unreadable.
        """
        owners = self._names.owners(name)
        service = self._services[owners[0]] if len(owners) == 1 else None
        if service is not None and (service.remote is None or self._consented((service,), name, request)):
            try:
                key = service.auth.check(credentials)
                if key is None or key.models is None or may_use(key, name, service.names):
                    return service, key
            except Unauthorized:
                pass
        elif allowed := self._allowed(name, credentials):
            if not (targets := self._consented(allowed, name, request)):
                raise UnknownModel(
                    f"Only remote models can answer for {name!r}, and the request's header "
                    "x-noctaya-fallback declines them."
                )
            service = choose_target(suited_targets(targets, b"" if request is None else request.target))
            return service, service.auth.check(credentials)
        elif not owners and (spelled := self._spelled_for_ollama(name, credentials)):
            return self.resolve(spelled, credentials, request)
        raise self.access.unknown_model(name, credentials)

    def _spelled_for_ollama(self, name: str, credentials: Credentials) -> str:
        """Find the model on Ollama that an unknown name means. Ollama takes its spellings on /v1 too."""
        for spelling in self._names.spellings(name):
            services = self._allowed(spelling, credentials)
            if services and all(service.models.engine == "ollama" for service in services):
                return spelling
        return ""

    def spelled(self, name: str, request: Request) -> str:
        """Correct the spelling of a name on Ollama's routes, but only to a model that the key may use."""
        if not request.target.startswith(b"/api/"):
            return name
        names, credentials = self._names, request.credentials
        allowed = (each for each in names.spellings(name) if self._allowed(each, credentials))
        return next(allowed, name)

    def targets(
        self, name: str, credentials: Credentials, request: Request | None = None
    ) -> tuple[Service, ...]:
        """The targets of a list alias that key and `request` allow, in order; empty for every other name."""
        owners = self._names.owners(name)
        return self._consented(self._allowed(name, credentials), name, request) if len(owners) > 1 else ()

    def _consented(
        self, targets: tuple[Service, ...], name: str, request: Request | None
    ) -> tuple[Service, ...]:
        """Leave out the remote models for a request that declines a fallback. It reaches a remote model only
        by that model's own names, or as the first of a list that has no other kind."""
        if request is None or not (any(each.remote for each in targets) and declines_fallback(request)):
            return targets
        if any(self._services[key].remote is None for key in self._names.owners(name)):
            return tuple(each for each in targets if each.remote is None)
        later = self._names.later_targets(name)
        return tuple(each for each in targets if each.key not in later)

    def _allowed(self, name: str, credentials: Credentials) -> tuple[Service, ...]:
        allowed = []
        for key in self._names.owners(name):
            service = self._services[key]
            with suppress(Unauthorized, AuthenticationUnavailable):
                if may_use(service.auth.check(credentials), name, service.names):
                    allowed.append(service)
        return tuple(allowed)

    def is_list(self, request: Request) -> bool:
        """Whether a safe request asks for the list of models."""
        path = request.target.partition(b"?")[0]
        return path in _OLLAMA_LISTS or is_list_path(path)

    def list_entries(self, request: Request) -> Iterator[list[str]]:
        """The entries of each service for `render_list`, of those that the request's key opens. Services may
        come and go meanwhile. Raises as `Access.services`.
        """
        path, targets = (
            request.target.partition(b"?")[0],
            partial(self.targets, credentials=request.credentials),
        )
        for service in self.access.services(request.credentials):
            if service.leaving or self._services.get(service.key) is not service:
                yield []
            elif (granted := self.access.granted(service, request.credentials)) is None:
                yield describe_service(path, service, self._names, targets)
            else:
                names = [name for name in granted if is_first_target(service, targets(name))]
                yield describe_granted(path, service, names)

    def render_list(self, request: Request, entries: Iterable[str]) -> Reply:
        """The answer to a request for the list."""
        return list_reply(entries) if is_list_path(request.path) else ollama.list_reply(entries)

    def answer(self, request: Request) -> Reply:
        """The answer to a safe request that names no service. Raises its refusal."""
        path, credentials = request.target.partition(b"?")[0], request.credentials
        if name := model_in_path(path):
            targets = self.targets(name, credentials) or (self.by_name(name, credentials),)
            if self.access.granted(targets[0], credentials) is not None:
                return text_reply(describe_granted(path, targets[0], [name])[0])
            return text_reply(describe_name(name, targets, self._names.listed(targets[0].key).created))
        if path == ollama.VERSION_PATH:
            self.access.require_key(credentials)
            return ollama.version_reply(self._ollama_version)
        raise ModelRequired("The URL names no model.", self.access.models(credentials))

    # Beginning and end

    async def start(self) -> None:
        """Take up the documents there are, and follow their folder."""
        self.apply(await self._folder.read())
        self._following = self._supervisor.start("services", self._follow)

    async def _follow(self) -> None:
        await self._folder.follow(self.apply, self._look_at_replicas)

    async def _look_at_replicas(self) -> None:
        """The operator may tell of other replicas of any service."""
        for index, service in enumerate(self, 1):
            service.look_at_replicas()
            if index % _AT_A_TIME == 0:
                await asyncio.sleep(0)

    def _close(self, service: Service) -> None:
        service.removed = True
        service.line.fail_all(partial(ServiceRemoved, service.name))
        self.on_removed(service)
        task = asyncio.create_task(service.stop())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)

    async def stop(self) -> None:
        """End all services."""
        if self._following is not None:
            self._following.cancel()
            await asyncio.wait({self._following})
        await asyncio.gather(*(service.stop() for service in self), *self._closing)


def model_names(document: ServiceDocument) -> ModelNames:
    """How the models of a document's service are called."""
    aliases = (*document.aliases, *(alias for alias, _ in document.alias_ranks))
    own = (document.name, document.key)
    return ModelNames(
        document.public_models or (document.name,),
        document.models,
        aliases,
        own,
        listed_as=document.listed_as,
        table=document.variants,
    )
