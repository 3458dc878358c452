"""Writing a status: only when it says something new, and never over somebody else's change."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from noctaya_api import names

from noctaya_operator.kube.answers import Answers
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import Conflict, NotFound
from noctaya_operator.kube.objects import Key, Object, generation_of, key_of, uid_of
from noctaya_operator.kube.reflector import Reflector, without_managed_fields
from noctaya_operator.metrics import OperatorMetrics
from noctaya_operator.ownership import merge_patch

ATTEMPTS: Final = 5
BASE_DELAY: Final = 0.01
"""Seconds before the second attempt (client-go's defaults); doubles."""


class StatusWriter:
    """Writes the status subresource of one kind.

    Args:
        client: the API server.
        reflector: the cache of the kind.
        resource: the kind.
        metrics: counts writes.
    """

    def __init__(self, client: KubeClient, reflector: Reflector, *, metrics: OperatorMetrics) -> None:
        self._client = client
        self._resource = reflector.resource
        self._metrics = metrics
        self._answers = Answers(reflector)

    def newest(self, key: Key) -> Object | None:
        """The object as the watch or the answer to our last write shows it."""
        return self._answers.newest(key)

    async def publish(self, obj: Object, status: Object) -> tuple[Object, bool]:
        """Write the status that was decided for `obj`; returns the object, and whether it was written.

        An object that is gone, or another one under the same name, is left alone.

        Raises:
            Conflict: spec or status have changed, so the decision is out of date; or too many other changes.
            ApiError: any other failure.
        """
        if same_status(obj.get("status"), status):
            return obj, False
        key, current = key_of(obj), obj
        with suppress(NotFound):
            for attempt in range(ATTEMPTS):
                try:
                    answer = await self._client.update_status({**current, "status": status})
                    return self._wrote("update_status", answer), True
                except Conflict:
                    await asyncio.sleep(BASE_DELAY * 2.0**attempt)
                    current = await self._client.get(self._resource, *key)
                    if uid_of(current) != uid_of(obj):
                        break
                    if attempt == ATTEMPTS - 1 or _basis(current) != _basis(obj):
                        raise
        return obj, False

    async def patch(self, obj: Object, metadata: Object) -> Object:
        """Change the metadata unless the object has changed; returns it as it is now. Raises `ApiError`."""
        key, body = key_of(obj), merge_patch(obj, metadata)
        answer = await self._client.patch_merge(self._resource, *key, body, field_manager=names.FIELD_MANAGER)
        return self._wrote("patch", answer)

    def _wrote(self, verb: str, answer: Object) -> Object:
        self._metrics.wrote(self._resource, verb)
        self._answers.keep(without_managed_fields(answer))
        return answer


def same_status(stored: Any, wanted: Mapping[str, Any]) -> bool:
    """Whether two statuses say the same; the order of conditions says nothing."""
    if not isinstance(stored, Mapping):
        return not wanted
    return _ordered(stored) == _ordered(wanted)


def _ordered(status: Mapping[str, Any]) -> dict[str, Any]:
    conditions = status.get("conditions") or []
    by_type = {
        str(condition.get("type")): condition for condition in conditions if isinstance(condition, Mapping)
    }
    return {**status, "conditions": by_type}


def _basis(obj: Object) -> tuple[int, object]:
    return generation_of(obj), obj.get("status")
