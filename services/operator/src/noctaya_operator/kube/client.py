"""The Kubernetes API in plain dictionaries: read, write, apply, watch.

Objects go in and come out as the server knows them, with `apiVersion` and `kind` always filled in (the server
leaves them out of list items). Nothing is retried here: whoever asks knows whether asking again makes sense,
and errors say how long to wait.
"""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, Callable, Iterable, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from functools import partial

from noctaya_operator.kube.access import find_access
from noctaya_operator.kube.codec import CutLine, decode, decode_items, whole_lines
from noctaya_operator.kube.errors import Conflict, Gone, NotFound, ServerUnavailable, error_from_status
from noctaya_operator.kube.objects import Key, Object, key_of
from noctaya_operator.kube.resources import BUILT_IN, PODS, Resource, resource_of
from noctaya_operator.kube.transport import REQUEST_TIMEOUT, Call, HttpTransport, RequestDone, Transport

PAGE_SIZE = 500
"""Objects a list request; what kubectl and client-go use."""
UNUSED_VERSION = "1"
"""The revision of an empty etcd, which no object has."""
APPLY = "application/apply-patch+yaml"
MERGE = "application/merge-patch+json"


@dataclass(frozen=True, slots=True)
class Page:
    """One answer to a list request."""

    items: list[Object]
    resource_version: str
    continue_: str
    """Token for the next page, empty on the last one."""


class KubeClient:
    """Client of one API server; use inside one event loop and close it.

    Args:
        transport: carries the requests, see `connect`.
        resources: kinds that objects given to `create`, `apply`, `replace` and `update_status` may be of.
    """

    def __init__(self, transport: Transport, *, resources: Iterable[Resource] = BUILT_IN) -> None:
        self._resources = tuple(resources)
        self._transport = transport

    @classmethod
    async def connect(
        cls,
        kubeconfig: str | os.PathLike[str] | None = None,
        *,
        context: str | None = None,
        resources: Iterable[Resource] = BUILT_IN,
        user_agent: str = "kube-client",
        observe: Callable[[RequestDone], None] | None = None,
    ) -> KubeClient:
        """A client for the API server that `find_access` finds.

        No request is made yet. `user_agent` and `observe` are as for `HttpTransport`.

        Raises:
            AccessError: no usable configuration.
        """
        access = await find_access(kubeconfig, context=context)
        return cls(HttpTransport(access, user_agent=user_agent, observe=observe), resources=resources)

    @property
    def server(self) -> str:
        """The API server's URL."""
        return self._transport.server

    async def close(self) -> None:
        """Close every connection."""
        await self._transport.close()

    async def get(self, resource: Resource, namespace: str, name: str) -> Object:
        """One object; `namespace` is empty for cluster-scoped kinds. `NotFound`, `KindAbsent`."""
        call = Call("get", "GET", resource, resource.path(namespace, name))
        return await self._object(resource, call)

    async def list(
        self,
        resource: Resource,
        namespace: str | None = None,
        *,
        label_selector: str | None = None,
        field_selector: str | None = None,
        limit: int | None = None,
        continue_: str | None = None,
    ) -> Page:
        """One page of objects, as of the moment of the first page; `Gone` when `continue_` expired."""
        query = _selection(label_selector, field_selector)
        if limit:
            query["limit"] = str(limit)
        if continue_:
            query["continue"] = continue_
        call = Call("list", "GET", resource, resource.path(namespace), query)
        answer = await self._transport.request(call)
        if not isinstance(answer, dict) or not isinstance(answer.get("items") or [], list):
            raise ServerUnavailable(0, "MalformedAnswer", f"{call.path}: not a list of objects")
        metadata = answer.get("metadata") or {}
        items = [_complete(resource, item) for item in answer.get("items") or [] if isinstance(item, dict)]
        return Page(items, str(metadata.get("resourceVersion") or ""), str(metadata.get("continue") or ""))

    async def list_all(
        self,
        resource: Resource,
        namespace: str | None = None,
        *,
        label_selector: str | None = None,
        field_selector: str | None = None,
        page_size: int = PAGE_SIZE,
        keep: Callable[[Object], Object | None] | None = None,
    ) -> Page:
        """All objects, page by page; in one piece when the server forgot the list before its last page.

        With `keep`, what it returns stays of each object, nothing for None. The rest is given up before the
        next page comes: a large cluster in full takes a multiple of the memory of what is kept of it.
        """
        read = partial(
            self.list, resource, namespace, label_selector=label_selector, field_selector=field_selector
        )
        items: list[Object] = []
        next_page = ""
        try:
            while True:
                page = await read(limit=page_size, continue_=next_page)
                items += _kept(page.items, keep)
                version, next_page = page.resource_version, page.continue_
                del page
                if not next_page:
                    return Page(items, version, "")
        except Gone:
            if not next_page:
                raise
        items.clear()
        page = await read()
        return Page(_kept(page.items, keep), page.resource_version, "")

    async def scan(
        self, resource: Resource, *, field_selector: str
    ) -> AsyncGenerator[Sequence[Object], None]:
        """Objects from the server's watch cache, which has Pods indexed by node.

        That answer has no pages and may be tens of megabytes, so it comes in batches as it arrives.
        """
        query = {"fieldSelector": field_selector, "resourceVersion": "0"}
        call = Call("list", "GET", resource, resource.path(None), query)
        async with (
            self._transport.stream(call, idle_timeout=REQUEST_TIMEOUT) as chunks,
            aclosing(decode_items(chunks)) as batches,
        ):
            try:
                async for batch in batches:
                    yield [_complete(resource, item) for item in batch]
            except ValueError as error:
                raise ServerUnavailable(0, "MalformedAnswer", f"{call.path}: {error}") from error

    async def watch(
        self,
        resource: Resource,
        namespace: str | None = None,
        *,
        resource_version: str,
        label_selector: str | None = None,
        field_selector: str | None = None,
        seconds: float = 300.0,
        idle_timeout: float = 90.0,
    ) -> AsyncGenerator[Object, None]:
        """Raw events `{"type": ADDED|MODIFIED|DELETED|BOOKMARK, "object": ...}` after `resource_version`.

        Ends when the server ends it, after about `seconds`. Close the iterator (`contextlib.aclosing`)
        when leaving it early.

        Args:
            resource: the kind.
            namespace: None for all.
            resource_version: where a list or an earlier watch left off.
            label_selector: as in `kubectl -l`.
            field_selector: as in `kubectl --field-selector`.
            seconds: after which the server is asked to end the watch.
            idle_timeout: seconds without a byte that mean the connection is dead.

        Raises:
            Gone: `resource_version` is too old; list again.
            ApiError: refused, failed, cut (also inside a line), silent, or not a watch stream.
        """
        query = _selection(label_selector, field_selector)
        query |= {
            "watch": "true",
            "allowWatchBookmarks": "true",
            "resourceVersion": resource_version,
            "timeoutSeconds": str(max(1, round(seconds))),
        }
        call = Call("watch", "GET", resource, resource.path(namespace), query)
        async with self._transport.stream(call, idle_timeout=idle_timeout) as body:
            try:
                async with aclosing(whole_lines(body)) as lines:
                    async for line in lines:
                        yield _event(line)
            except CutLine as error:
                raise ServerUnavailable(0, "WatchCut", f"watch of {resource}: {error}") from error

    async def log(self, pod: Key, container: str, *, previous: bool, lines: int, size: int) -> bytes:
        """The last `size` bytes of the last `lines` lines that a container has printed."""
        query = {"container": container, "previous": str(previous).lower(), "tailLines": str(lines)}
        call = Call("get", "GET", PODS, PODS.path(pod.namespace, pod.name, "log"), query)
        end = bytearray()
        async with self._transport.stream(call, idle_timeout=REQUEST_TIMEOUT) as body:
            async for chunk in body:  # `limitBytes` would keep the start
                end += chunk
                del end[:-size]
        return bytes(end)

    async def create(self, obj: Object, *, field_manager: str, dry_run: bool = False) -> Object:
        """POST; the namespace comes from the object. `AlreadyExists`, `Invalid`, `Forbidden`."""
        resource = resource_of(obj, self._resources)
        namespace = (obj.get("metadata") or {}).get("namespace")
        path = resource.path(namespace)
        query = {"fieldManager": field_manager, "fieldValidation": "Strict"}
        call = Call("create", "POST", resource, path, query | ({"dryRun": "All"} if dry_run else {}), obj)
        return await self._object(resource, call)

    async def apply(self, obj: Object, *, field_manager: str, force: bool = True) -> Object:
        """Server-side apply: the fields given become ours, those given before and not now are removed.

        A `resourceVersion` in the object makes it conditional; `managedFields` must not be in it.
        """
        resource, key = resource_of(obj, self._resources), key_of(obj)
        query = {"fieldManager": field_manager, "force": str(force).lower(), "fieldValidation": "Strict"}
        path = resource.path(key.namespace, key.name)
        return await self._object(resource, Call("patch", "PATCH", resource, path, query, obj, APPLY))

    async def apply_new(self, obj: Object, *, field_manager: str) -> Object:
        """Server-side apply that only creates; `Conflict` when the name is taken.

        The API server compares the resourceVersion only when the object exists. It does not document that,
        so a refusal for a name that is free is followed by a plain apply.
        """
        guarded = {**obj, "metadata": {**obj["metadata"], "resourceVersion": UNUSED_VERSION}}
        try:
            return await self.apply(guarded, field_manager=field_manager)
        except (Conflict, NotFound):
            key = key_of(obj)
            try:
                await self.get(resource_of(obj, self._resources), key.namespace, key.name)
            except NotFound:
                return await self.apply(obj, field_manager=field_manager)
            raise

    async def patch_merge(
        self, resource: Resource, namespace: str, name: str, body: Object, *, field_manager: str | None = None
    ) -> Object:
        """JSON merge patch (RFC 7386): null removes a field, lists are replaced whole."""
        query = {"fieldManager": field_manager} if field_manager else {}
        path = resource.path(namespace, name)
        return await self._object(resource, Call("patch", "PATCH", resource, path, query, body, MERGE))

    async def replace(self, obj: Object, *, field_manager: str | None = None) -> Object:
        """PUT of the whole object; `Conflict` when its resourceVersion is not the newest."""
        return await self._put(obj, None, field_manager)

    async def update_status(self, obj: Object, *, field_manager: str | None = None) -> Object:
        """PUT of the status alone; the rest of the object only says which. `Conflict` as for `replace`."""
        return await self._put(obj, "status", field_manager)

    async def delete(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        *,
        uid: str | None = None,
        propagation: str = "Background",
        grace: int | None = None,
    ) -> None:
        """Ask for deletion; `uid` makes it conditional (`Conflict`). `NotFound`."""
        body: Object = {"apiVersion": "v1", "kind": "DeleteOptions", "propagationPolicy": propagation}
        if grace is not None:
            body["gracePeriodSeconds"] = grace
        if uid:
            body["preconditions"] = {"uid": uid}
        await self._transport.request(
            Call("delete", "DELETE", resource, resource.path(namespace, name), {}, body)
        )

    async def _put(self, obj: Object, subresource: str | None, field_manager: str | None) -> Object:
        resource, key = resource_of(obj, self._resources), key_of(obj)
        query = {"fieldManager": field_manager} if field_manager else {}
        path = resource.path(key.namespace, key.name, subresource)
        return await self._object(resource, Call("update", "PUT", resource, path, query, obj))

    async def _object(self, resource: Resource, call: Call) -> Object:
        answer = await self._transport.request(call)
        if not isinstance(answer, dict):
            raise ServerUnavailable(0, "MalformedAnswer", f"{call.path}: not an object")
        return _complete(resource, answer)


def _complete(resource: Resource, obj: Object) -> Object:
    obj.setdefault("apiVersion", resource.api_version)
    obj.setdefault("kind", resource.kind)
    return obj


def _kept(items: list[Object], keep: Callable[[Object], Object | None] | None) -> list[Object]:
    if keep is None:
        return items
    return [kept for item in items if (kept := keep(item)) is not None]


def _selection(label_selector: str | None, field_selector: str | None) -> dict[str, str]:
    given = {"labelSelector": label_selector, "fieldSelector": field_selector}
    return {name: value for name, value in given.items() if value}


def _event(line: bytes) -> Object:
    try:
        event = decode(line)
    except ValueError as error:
        raise ServerUnavailable(0, "MalformedAnswer", f"not a watch event: {line[:200]!r}") from error
    if not isinstance(event, dict) or not isinstance(event.get("object"), dict):
        raise ServerUnavailable(0, "MalformedAnswer", f"not a watch event: {line[:200]!r}")
    if event.get("type") == "ERROR":
        raise error_from_status(event["object"])
    return event
