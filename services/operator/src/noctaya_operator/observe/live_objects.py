"""The newest we know of each object of a service: what the watch showed, or what a write of ours returned.

A watch lags behind our own writes by milliseconds. Without the answers to those writes the next pass would
write the same again.
"""

from __future__ import annotations

from collections.abc import Mapping

from noctaya_api.conditions import StepReason

from noctaya_operator.kube.answers import Answers
from noctaya_operator.kube.client import KubeClient
from noctaya_operator.kube.errors import ApiError, NotFound
from noctaya_operator.kube.objects import Object
from noctaya_operator.kube.reflector import Reflector
from noctaya_operator.kube.resources import Resource
from noctaya_operator.object_names import ObjectRef
from noctaya_operator.observe.pruning import keep_written
from noctaya_operator.plan.error import StepFailed


class LiveObjects:
    """Reads objects by reference.

    Args:
        client: asked for what no cache holds: objects without our labels, and Secrets, which are not cached.
        reflectors: the caches by kind.
    """

    def __init__(self, client: KubeClient, reflectors: Mapping[Resource, Reflector]) -> None:
        self._client = client
        self._kinds = {resource: Answers(reflector) for resource, reflector in reflectors.items()}

    def cached(self, ref: ObjectRef) -> Object | None:
        """The object as far as it is known without asking."""
        return self._kinds[ref.resource].newest(ref.key) if ref.resource in self._kinds else None

    async def fetch(self, ref: ObjectRef, step: StepReason) -> Object | None:
        """The object as the server has it now, None when there is none. Raises StepFailed."""
        try:
            return await self._client.get(ref.resource, ref.key.namespace, ref.key.name)
        except NotFound:
            return None
        except ApiError as error:
            raise StepFailed(step, ref, error) from error

    def wrote(self, ref: ObjectRef, answer: Object) -> Object:
        """Remember the answer to a write until the watch has caught up; returns what is remembered."""
        kept = keep_written(answer)
        if ref.resource in self._kinds:
            self._kinds[ref.resource].keep(kept)
        return kept

    def forget(self, ref: ObjectRef) -> None:
        """The object is known to be gone or to have changed."""
        if ref.resource in self._kinds:
            self._kinds[ref.resource].forget(ref.key)
