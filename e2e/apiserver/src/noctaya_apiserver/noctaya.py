"""A control plane set up for Noctaya: its CRDs, KEDA's, and a user with the operator's rights."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from noctaya_kit import ApiClient, Object, load_objects
from noctaya_operator.rbac import CLUSTER_SCOPED, LEADER_ELECTION, NAMESPACED
from noctaya_parts import Report

from .control_plane import RUNNING_CONTROLLERS, ControlPlane
from .keda import keda_crds
from .users import User

REPOSITORY: Final = Path(__file__).parents[4]
CRD_FOLDER: Final = REPOSITORY / "charts" / "operator" / "files" / "crds"
OPERATOR: Final = "operator"
"""User with the rights of `noctaya_operator.rbac` and no other."""
SYSTEM: Final = "noctaya-system"
"""Namespace of the operator's own Lease."""
RBAC: Final = "rbac.authorization.k8s.io"

_numbers = itertools.count(1)


def noctaya_crds() -> list[Object]:
    return load_objects(*sorted(CRD_FOLDER.glob("*.yaml")))


def noctaya_plane(
    folder: Path,
    *,
    keda: bool = True,
    users: Iterable[User] = (),
    controllers: Iterable[str] = RUNNING_CONTROLLERS,
    report: Report = print,
) -> ControlPlane:
    """A control plane with everything the operator needs, not started; `keda` is whether it knows KEDA."""
    objects = [*noctaya_crds(), *(keda_crds(report=report) if keda else []), *operator_rights(OPERATOR)]
    everybody = [User(OPERATOR), *users]
    return ControlPlane(folder, users=everybody, objects=objects, controllers=controllers, report=report)


def new_namespace(api: ApiClient) -> str:
    name = f"test-{next(_numbers)}"
    api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
    return name


def operator_rights(user: str, *, without: tuple[str, str] = ("", "")) -> list[Object]:
    """The rules of `noctaya_operator.rbac` for a user, `without` one group and resource."""
    rules = [
        {**rule.manifest(), "resources": resources}
        for rule in (*CLUSTER_SCOPED, *NAMESPACED)
        if (resources := [each for each in rule.resources if (rule.group, each) != without])
    ]
    metadata: Object = {"name": f"noctaya-{user}"}
    lease = [{**rule.manifest()} for rule in LEADER_ELECTION]
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": SYSTEM}},
        *_granted("Cluster", user, metadata, rules),
        *_granted("", user, {**metadata, "namespace": SYSTEM}, lease),
    ]


def _granted(scope: str, user: str, metadata: Object, rules: list[Object]) -> list[Object]:
    role: Object = {"apiVersion": f"{RBAC}/v1", "kind": f"{scope}Role", "metadata": metadata}
    binding: Object = {
        **role,
        "kind": f"{scope}RoleBinding",
        "roleRef": {"apiGroup": RBAC, "kind": f"{scope}Role", "name": metadata["name"]},
        "subjects": [{"apiGroup": RBAC, "kind": "User", "name": user}],
    }
    return [{**role, "rules": rules}, binding]
