"""A control plane set up for Noctaya: its CRDs, KEDA's, and a user with the operator's rights."""

import itertools
import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from noctaya_core.cluster.operator_rights import (
    CLUSTER_SCOPED,
    KEPT_IMAGES,
    LEADER_ELECTION,
    NAMESPACED,
)
from noctaya_kit import ApiClient, Object, load_objects
from noctaya_parts import Report

from .control_plane import FILES, ControlPlane
from .keda import keda_crds
from .users import User

REPOSITORY: Final = Path(__file__).parents[5]
CRD_FOLDER: Final = REPOSITORY / "charts" / "operator" / "files" / "crds"
OPERATOR: Final = "operator"
"""User with the rights of `noctaya_core.cluster.operator_rights` and no other."""
SYSTEM: Final = "noctaya-system"
"""Namespace of the operator's own Lease."""

_numbers = itertools.count(1)


def noctaya_crds() -> list[Object]:
    return load_objects(*sorted(CRD_FOLDER.glob("*.yaml")))


def noctaya_plane(
    folder: Path, *, keda: bool = True, users: Iterable[User] = (), report: Report = print, **options: Any
) -> ControlPlane:
    objects = [*noctaya_crds(), *(keda_crds(report=report) if keda else []), *operator_rights(OPERATOR)]
    return ControlPlane(folder, users=[User(OPERATOR), *users], objects=objects, report=report, **options)


def new_namespace(api: ApiClient) -> str:
    name = f"test-{next(_numbers)}"
    api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return name


def operator_rights(user: str, *, without: tuple[str, str] = ("", "")) -> list[Object]:
    """The operator's rules for a user, `without` one group and resource."""
    rules = [
        {**rule.manifest(), "resources": resources}
        for rule in (*CLUSTER_SCOPED, *NAMESPACED)
        if (resources := [name for name in rule.resources if (rule.group, name) != without])
    ]
    lease = json.dumps([rule.manifest() for rule in (*LEADER_ELECTION, *KEPT_IMAGES)])
    return load_objects(FILES / "operator-rights.yaml", user=user, rules=json.dumps(rules), lease=lease)
