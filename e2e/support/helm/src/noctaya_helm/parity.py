"""Renders an LLMService with the operator, for comparison with the component charts."""

import re
from collections.abc import Iterable, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any, Final

import yaml
from noctaya_api import names
from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_operator.defaults import Defaults, Images
from noctaya_operator.plan.service import plan_service
from noctaya_operator.render import render_all

from noctaya_helm.helm import Object

Objects = dict[tuple[str, str], Object]  # by kind and name

NAMESPACE: Final = "models"
SERVICE: Final = "qwen"
INPUT: Final = yaml.safe_load(Path(__file__).with_suffix(".yaml").read_text())
RELEASE_LABEL: Final = re.compile(r"app\.kubernetes\.io/(instance|managed-by|part-of|version)|helm\.sh/chart")


def by_operator(spec: Mapping[str, Any], **defaults: Any) -> Objects:
    """The objects of a service with this spec; keyword arguments are defaults of the operator."""
    metadata = {"name": SERVICE, "namespace": NAMESPACE, "uid": "1", "generation": 1}
    planned = plan_service(
        LLMService.model_validate({"metadata": metadata, "spec": {**INPUT["spec"], **spec}}),
        runtimes=[InferenceRuntime.model_validate(INPUT["runtime"])],
        defaults=Defaults(images=Images(**INPUT["images"]), **defaults),
    )
    return comparable(rendered.object for rendered in render_all(planned, demand_token="A" * 43))


def comparable(objects: Iterable[Object]) -> Objects:
    """Remove the intended differences: a release's labels on objects (not on Pods), and random tokens."""
    copies = {(item["kind"], item["metadata"]["name"]): deepcopy(item) for item in objects}
    for item in copies.values():
        labels = item["metadata"]["labels"]
        item["metadata"]["labels"] = {key: labels[key] for key in labels if not RELEASE_LABEL.fullmatch(key)}
        if item["kind"] == "Secret":
            item["data"] = {name: len(value) for name, value in item["data"].items()}
    return copies


def without_operator(gateway: Object) -> Object:
    """Remove what needs an operator.

    A gateway that expects a list of running replicas probes only every two minutes. One that waits for its
    keys turns ready, so only the operator's status shows that they are missing.
    """
    removed = {names.ENV_RUNNING_REPLICAS_FILE, names.ENV_WAIT_FOR_KEYS}
    deployment = deepcopy(gateway)
    pod = deployment["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    container["env"] = [item for item in container["env"] if item["name"] not in removed]
    for volume in pod["volumes"]:
        if files := volume.get("downwardAPI", {}).get("items"):
            files[:] = [
                file for file in files if not file["path"].startswith(names.RUNNING_REPLICAS_FILE_NAME)
            ]
    return deployment
