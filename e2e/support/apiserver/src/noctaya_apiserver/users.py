"""Who may talk to the control plane: static tokens, and kubeconfig files that hold them."""

import secrets
from dataclasses import dataclass, field
from pathlib import Path

import yaml

ADMIN = "admin"
MASTERS = "system:masters"


@dataclass(frozen=True)
class User:
    """A user of the token file. Only `system:masters` may do everything; others need RBAC rules."""

    name: str
    groups: tuple[str, ...] = ()
    token: str = field(default_factory=lambda: secrets.token_hex(16), repr=False)


def write_kubeconfig(user: User, file: Path, *, server: str, ca_file: Path) -> None:
    name = "noctaya-apiserver"
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": {"server": server, "certificate-authority": str(ca_file)}}],
        "users": [{"name": user.name, "user": {"token": user.token}}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": user.name}}],
        "current-context": name,
    }
    file.touch(mode=0o600)
    file.write_text(yaml.safe_dump(config, sort_keys=False))
