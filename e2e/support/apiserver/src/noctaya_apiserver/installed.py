"""The operator as a Pod of its chart would run it, on a control plane that has the release but no nodes."""

from pathlib import Path
from typing import Final

from noctaya_kit import Object, load_objects

from .control_plane import FILES, ControlPlane
from .operator_process import OperatorProcess
from .users import User, write_kubeconfig

SYSTEM: Final = "noctaya-system"
ACCOUNT: Final = "noctaya-controller-manager"
USER: Final = f"system:serviceaccount:{SYSTEM}:{ACCOUNT}"
LEASE_TIMES: Final = ("--lease-duration=60s", "--renew-deadline=50s", "--retry-period=5s")
"""The leader outlasts a stall of the machine, and renews often enough for `noctaya doctor`."""


def installed_operator(
    plane: ControlPlane, folder: Path, *flags: str, name: str = "operator"
) -> OperatorProcess:
    """The operator with the ServiceAccount of the release `noctaya`, not started yet."""
    request: Object = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {}}
    path = f"/api/v1/namespaces/{SYSTEM}/serviceaccounts/{ACCOUNT}/token"
    user = User(USER, token=plane.client().request("POST", path, request)["status"]["token"])
    file = folder / f"{name}.kubeconfig"
    write_kubeconfig(user, file, server=plane.server, ca_file=plane.ca_file)
    election = ("--leader-elect=true", f"--leader-election-namespace={SYSTEM}", *LEASE_TIMES)
    return OperatorProcess(file, folder, *election, *flags, name=name)


def unchecked_kind(group: str, kind: str, plural: str, version: str = "v1") -> Object:
    """A CRD for another project's kind, which accepts any object."""
    file = FILES / "unchecked-kind.yaml"
    return load_objects(file, group=group, kind=kind, plural=plural, version=version)[0]
