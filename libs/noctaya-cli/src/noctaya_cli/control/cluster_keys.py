"""The API keys of an LLMGateway or a service: which Secret applies, and which services it opens."""

from collections.abc import Iterator, Sequence, Set
from contextlib import suppress
from typing import Final, TypeVar

from noctaya_api.conditions import ProtectionReason
from noctaya_api.v1alpha1 import LLMGateway, LLMService
from noctaya_api.v1alpha1.llmservice_scaling import Authentication, SecretKeyRef
from noctaya_core.manifests.preflight import secret_reference_problem
from noctaya_service.keys.key_file import KeyLine
from pydantic import ValidationError

from noctaya_cli.cluster.access import Cluster, gateways_path, services_path
from noctaya_cli.cluster.key_readers import key_readers
from noctaya_cli.cluster.keys import edit_keys, read_keys, retry_conflicts, secret_of
from noctaya_cli.errors import ClusterError, NotThere, OptionError
from noctaya_cli.manifests.shared_gateway import keys_of, served_by
from noctaya_cli.models.file.key_file import keys_in, with_key, without_key
from noctaya_cli.models.settings.kinds import suggestion
from noctaya_cli.text.words import listed

T = TypeVar("T", LLMGateway, LLMService)

_MOST_NAMED: Final = 20


class ClusterKeys:
    """The keys of the named LLMGateway or service, or else of the namespace's only one."""

    def __init__(self, cluster: Cluster, namespace: str, *, gateway: str | None, service: str | None) -> None:
        self._cluster, self._namespace = cluster, namespace
        self._gateway, self._service = gateway, service
        self._look()
        keys = self._in_force()
        self.required = self.exists = keys is not None
        self._keys = keys or Authentication(secret_ref=secret_of(self._owner.name))
        self._ref = self._keys.secret_ref
        self.subject = f"{type(self._owner).__name__} {namespace}/{self._owner.name}"
        self._mistake = ""
        self._revoked: set[bytes] = set()
        if problem := secret_reference_problem(self._ref.name, self._ref.key):
            self._mistake = f"{self.subject}: secretRef.{' '.join(problem)}"
            self._ref = self._former_keys()
        self.place = f"Secret {namespace}/{self._ref.name}"

    def read(self) -> bytes:
        """The key file."""
        return read_keys(self._cluster, self._namespace, self._ref)

    def model_names(self) -> list[str]:
        """Return the names that the namespace's manifests give to models."""
        names = [alias for gateway in self._gateways for alias in gateway.spec.aliases]
        for service in self._services:
            names.append(service.name)
            names += service.spec.model.served_names
            names += (variant.name for variant in service.spec.variants)
        return names

    def add(self, key: str, line: KeyLine) -> bytes:
        """Store a key, have the owner ask for keys, and return the key file."""
        if self._mistake:
            raise OptionError(self._mistake)
        if isinstance(self._owner, LLMService) and self._owner.spec.endpoint.public:
            raise OptionError(
                f"{self.subject} is meant to need no key; remove its spec.endpoint.public first"
            )
        labels = common.labels if (common := self._owner.spec.common_metadata) else None
        content = edit_keys(
            self._cluster, self._namespace, self._ref, lambda old: with_key(old, key, line), labels=labels
        )
        try:
            retry_conflicts(self._require)
        except (ClusterError, OptionError):
            with suppress(ClusterError, OptionError):  # frees the name of a key that is never shown
                self.revoke(line.name)
            raise
        return content

    def revoke(self, name: str) -> bytes:
        """Remove the keys of a name, and return the key file."""

        def remove(old: bytes) -> bytes:
            new = without_key(old, name)
            self._revoked = keys_in(old).lines.keys() - keys_in(new).lines.keys()
            return new

        try:
            return edit_keys(self._cluster, self._namespace, self._ref, remove)
        except OptionError as error:
            raise OptionError("; ".join((str(error), *self._elsewhere(name)))) from None

    def still_valid(self, name: str) -> list[str]:
        """Say where a key that was just revoked has not stopped."""
        return list(self._elsewhere(name, self._revoked))

    def reach(self, *, changed: bool) -> Iterator[str]:
        """Sentences about which services ask for these keys, and from when."""
        if self._mistake:
            yield f"{self._mistake}; until you correct that, the keys of {self.place} stay in force"
        groups: dict[str, list[str]] = {}
        for service in self._services:
            if (keys := self._keys_of(service)) is None:
                group = "open without a key"
            else:
                group = "these keys apply to" if keys.secret_ref == self._ref else "other keys apply to"
            groups.setdefault(group, []).append(service.name)
        for group, names in sorted(groups.items(), reverse=True):
            yield f"{group}: {listed(names, most=_MOST_NAMED)}"
        if changed and self.required:
            yield "the change takes up to two minutes to reach the gateways"
        elif changed:
            wait = f"kubectl wait -n {self._namespace} --for=condition=Protected --timeout=3m llmservice/NAME"
            yield self._cluster.target.hint(
                f"requests without a key may pass for up to two more minutes; `{wait}` waits for that"
            )

    def _keys_of(self, service: LLMService) -> Authentication | None:
        """Find a service's keys. The operator keeps the former ones for a reference that is not valid."""
        keys = keys_of(service, self._gateways)
        if keys is not None and secret_reference_problem(keys.secret_ref.name, keys.secret_ref.key):
            return (service.status and service.status.authentication) or keys
        return keys

    def _former_keys(self) -> SecretKeyRef:
        """Find the Secret that is in force in place of the owner's invalid reference."""
        asking = (each for each in self._services if keys_of(each, self._gateways) == self._keys)
        for keys in filter(None, map(self._keys_of, asking)):
            if not secret_reference_problem(keys.secret_ref.name, keys.secret_ref.key):
                return keys.secret_ref
        raise OptionError(self._mistake)

    def _elsewhere(self, name: str, digests: Set[bytes] = frozenset()) -> Iterator[str]:
        """Name the gateways that read other keys than the owner's, and may therefore accept this one."""
        readers = {
            (each.ref.name, each.ref.key): each for each in key_readers(self._cluster, self._namespace)
        }
        for pod, ref in readers.values():
            if ref == self._ref:
                continue
            place = f"Pod {pod} reads entry {ref.key} of Secret {ref.name}"
            try:
                keys = keys_in(read_keys(self._cluster, self._namespace, ref))
            except ClusterError:
                yield f"the key may still work: {place}, which you can't read"
                continue
            if digests & keys.lines.keys() if digests else name in keys.by_name:
                yield f"the key {name} still works: {place}, so delete its line there"
        for service in self._services:
            keys_in_spec = self._keys_of(service)
            if keys_in_spec is None or keys_in_spec.secret_ref != self._ref or service.status is None:
                continue
            for condition in service.status.conditions:
                if condition.reason == ProtectionReason.KEYS_PENDING:
                    yield f"the key may still work for {service.name}: {condition.message}"

    def _look(self) -> None:
        self._services = self._objects(LLMService, services_path(self._namespace))
        self._gateways: list[LLMGateway] = []
        with suppress(NotThere):  # an operator from before LLMGateways
            self._gateways = self._objects(LLMGateway, gateways_path(self._namespace))
        self._owner: LLMGateway | LLMService
        if self._gateway or (self._gateways and not self._service):
            self._owner = self._choose(self._gateways, self._gateway, "LLMGateway", "--gateway")
        else:
            self._owner = self._choose(self._services, self._service, "LLMService", "--service")

    def _objects(self, kind: type[T], path: str) -> list[T]:
        """The objects that the operator acts on, oldest first: the oldest gateway gets a service."""
        found = []
        for raw in self._cluster.items(path):
            with suppress(ValidationError):
                found.append(kind.model_validate(raw))
        living = [each for each in found if each.metadata.deletion_timestamp is None]
        return sorted(living, key=lambda each: (each.metadata.creation_timestamp or "", each.name))

    def _choose(self, objects: Sequence[T], name: str | None, kind: str, option: str) -> T:
        matches = [each for each in objects if name in (None, each.name)]
        if len(matches) == 1:
            return matches[0]
        where = f"namespace {self._namespace}"
        if not objects:
            others: list[str] = [
                f"Pod {each.pod} still accepts the keys in entry {each.ref.key} of Secret {each.ref.name}, "
                "so edit them there"
                for each in key_readers(self._cluster, self._namespace)
            ]
            raise OptionError("; ".join((f"{where} has no {kind}", *others[:1])))
        problem = f"no {kind} {name}" if name else f"several {kind}s, so add {option} NAME"
        raise OptionError(f"{where} has {problem}; {suggestion(name or '', [each.name for each in objects])}")

    def _in_force(self) -> Authentication | None:
        """The owner's keys. Those of a gateway that lost its own are the ones its services retain."""
        if isinstance(self._owner, LLMService):
            return keys_of(self._owner, self._gateways)
        stored = (
            each.status.authentication for each in served_by(self._owner, self._services) if each.status
        )
        retained = (keys for keys in stored if keys and keys.inherited_from == self._owner.name)
        return self._owner.spec.authentication or next(retained, None)

    def _require(self) -> None:
        """Name the Secret in the owner's spec, unless it applies already."""
        self._look()
        owner, keys = self._owner, self._in_force()
        if keys is not None and keys.secret_ref != self._ref:
            raise OptionError(f"{self.subject} has just been given other keys; try again")
        wanted = self._keys.model_dump(by_alias=True, exclude_none=True, include={"secret_ref", "limits"})
        spec, metadata = {"authentication": wanted}, {"resourceVersion": owner.metadata.resource_version}
        if isinstance(owner, LLMGateway) and owner.spec.authentication is None:
            path = f"{gateways_path(self._namespace)}/{owner.name}"
            stored = self._cluster.merge(path, {"metadata": metadata, "spec": spec})
            self._gateways[self._gateways.index(owner)] = LLMGateway.model_validate(stored)
        elif isinstance(owner, LLMService) and keys is None:
            path = f"{services_path(self._namespace)}/{owner.name}"
            stored = self._cluster.merge(path, {"metadata": metadata, "spec": {"endpoint": spec}})
            self._services[self._services.index(owner)] = LLMService.model_validate(stored)
