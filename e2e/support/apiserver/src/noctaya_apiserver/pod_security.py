"""Asks the API server which Pod Security level the Pods of workloads meet."""

from collections.abc import Iterable

from noctaya_kit import ApiClient, Object, Refused


def security_levels(api: ApiClient, objects: Iterable[Object]) -> dict[str, str]:
    """The strictest level that admits the Pods of each workload, by `Kind/name`."""
    workloads = (obj for obj in objects if "template" in obj.get("spec", {}))
    return {f"{obj['kind']}/{obj['metadata']['name']}": _level(api, obj) for obj in workloads}


def _level(api: ApiClient, workload: Object) -> str:
    template = workload["spec"]["template"]
    pod = template | {"metadata": {"name": "trial", "labels": template["metadata"].get("labels", {})}}
    for level in ("restricted", "baseline", "privileged"):
        metadata = {"name": level, "labels": {"pod-security.kubernetes.io/enforce": level}}
        api.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        try:
            api.request(
                "POST", f"/api/v1/namespaces/{level}/pods", pod, dryRun="All", fieldValidation="Strict"
            )
        except Refused as error:
            if error.status != 403 or "violates PodSecurity" not in error.message:
                raise
        else:
            return level
    raise AssertionError("`privileged` admits every Pod")
