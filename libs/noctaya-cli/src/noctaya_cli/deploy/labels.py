"""A user's labels on what `deploy` writes beside the services."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from noctaya_api import names
from noctaya_api.v1alpha1._common_metadata import RECORD

from noctaya_cli.cluster.access import core_path
from noctaya_cli.deploy.ownership import annotations_of
from noctaya_cli.deploy.run import RealRun
from noctaya_cli.errors import ClusterError
from noctaya_cli.models.settings.selector import labels_of
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.views.objects import Object

_DEPLOYED: Final = f"{names.GROUP}/deployed-labels"
"""The LLMGateway's annotation with the labels of the last `--label` and of its models file."""


def recorded_labels(gateway: Object | None) -> tuple[dict[str, str], dict[str, str]]:
    """Read the labels that `--label` and that the models file last gave an LLMGateway."""
    try:
        stored = json.loads(annotations_of(gateway or {})[_DEPLOYED])
        return labels_of(stored["option"]), labels_of(stored["file"])
    except (KeyError, TypeError, ValueError, RecursionError):
        return {}, {}


def label_patch(gateway: Object | None, option: Mapping[str, str], file: Mapping[str, str]) -> Object:
    """Make the merge patch that gives an LLMGateway these labels. Labels that were added by hand stay."""
    former_option, former_file = recorded_labels(gateway)
    if (former_option, former_file) == (option, file):
        return {}
    labels = {**dict.fromkeys(former_option | former_file), **option, **file}
    record = {_DEPLOYED: json.dumps({"option": option, "file": file})}
    return {
        "metadata": {"labels": labels, "annotations": record},
        "spec": {"commonMetadata": {"labels": labels}},
    }


def old_operator_warnings(run: RealRun, spec: ModelSpec) -> Iterator[str]:
    """Warn if a ready service's labels have not reached its Service, as with new CRDs and an old operator."""
    if not spec.common_labels or run.timeout is None:
        return
    name = spec.name
    with suppress(ClusterError):  # a deploy needs no right to read Services
        if RECORD not in annotations_of(run.cluster.get(f"{core_path('services', run.namespace)}/{name}")):
            yield f"warning: the operator ignores the labels of {name}; upgrade its chart to 0.9 or later"
