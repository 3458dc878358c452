"""Certificates, tokens and kubeconfigs, new for each cluster."""

import secrets
from collections.abc import Mapping
from pathlib import Path
from string import Template
from typing import Final

import trustme

from .configuration import FILES
from .network import NODES, SPARE_NODES

MASTERS: Final = "system:masters"


def write_credentials(state: Path, values: Mapping[str, object]) -> None:
    """One certificate serves the API server in all its roles; users log in with tokens.

    The control plane logs in as the administrator. Each kubelet has its own user, for the Node authorizer.
    """
    pki = state / "pki"
    pki.mkdir(mode=0o700)
    authority = trustme.CA()
    service = "kubernetes.default.svc"
    names = ("127.0.0.1", values["control"], values["api_service"], service, f"{service}.cluster.local")
    server = authority.issue_cert(*map(str, names), common_name="kube-apiserver", organization_name=MASTERS)
    authority.cert_pem.write_to_path(pki / "ca.crt")
    server.cert_chain_pems[0].write_to_path(pki / "server.crt")
    server.private_key_pem.write_to_path(pki / "server.key")

    users = {"admin": (MASTERS, state / "kubeconfig")}
    for node in (*NODES, *SPARE_NODES):
        users[f"system:node:{node}"] = ("system:nodes", pki / f"{node}.kubeconfig")
    template = Template((FILES / "kubeconfig").read_text())
    with (pki / "tokens.csv").open("w") as tokens:
        for user, (group, file) in users.items():
            token = secrets.token_hex(16)
            tokens.write(f'{token},{user},{user},"{group}"\n')
            file.touch(mode=0o600)
            file.write_text(template.substitute(values, user=user, token=token))
