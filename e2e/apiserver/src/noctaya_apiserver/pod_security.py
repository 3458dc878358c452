"""Which level of Pod Security a Pod meets, by the real admission and not by a reading of its rules."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from noctaya_kit import ApiClient, Object, Refused

LEVELS: Final = ("restricted", "baseline", "privileged")
"""From the strictest to the one that allows everything."""


class PodSecurity:
    """Makes one namespace for each level and tries Pods there with a dry run."""

    def __init__(self, api: ApiClient, prefix: str) -> None:
        self._api = api
        self._prefix = prefix
        for level in LEVELS:
            labels = {
                "pod-security.kubernetes.io/enforce": level,
                "pod-security.kubernetes.io/enforce-version": "latest",
            }
            metadata = {"name": self.namespace(level), "labels": labels}
            api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})

    def namespace(self, level: str) -> str:
        return f"{self._prefix}-{level}"

    def level(self, template: Object) -> str:
        """The strictest level that admits a Pod of this template."""
        pod = {"metadata": {"name": "trial", "labels": template["metadata"].get("labels", {})}}
        pod["spec"] = template["spec"]
        for level in LEVELS:
            pods = f"/api/v1/namespaces/{self.namespace(level)}/pods"
            try:
                self._api.request("POST", pods, pod, dryRun="All", fieldValidation="Strict")
            except Refused as error:
                if error.status != 403 or "violates PodSecurity" not in error.message:
                    raise
            else:
                return level
        raise AssertionError("`privileged` lets everything in")


def templates(objects: Iterable[Object]) -> Iterator[tuple[str, Object]]:
    """`Kind/name` and Pod template of every object that makes Pods."""
    for obj in objects:
        template = (obj.get("spec") or {}).get("template")
        if isinstance(template, dict) and "spec" in template:
            yield f"{obj['kind']}/{obj['metadata']['name']}", template
