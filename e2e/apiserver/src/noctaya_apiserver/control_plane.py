"""etcd, kube-apiserver and kube-controller-manager on loopback: Kubernetes without scheduler and nodes."""

from __future__ import annotations

import os
import ssl
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final, Self

import httpx
import trustme
from noctaya_kit import ApiClient, Child, free_ports
from noctaya_kit.child import start_server
from noctaya_parts import Report, ensure

from .audit import POLICY, AuditLog, Request
from .users import ADMIN, MASTERS, User, write_kubeconfig

CONTROLLERS: Final = "controllers"
ETCD, API_SERVER, MANAGER = PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager")

RUNNING_CONTROLLERS: Final = (
    "garbage-collector-controller",
    "namespace-controller",
    "deployment-controller",
    "replicaset-controller",
    "job-controller",
    "endpointslice-controller",
    "disruption-controller",
    "persistentvolumeclaim-protection-controller",
)
"""Those that act on what the operator makes; no node, autoscaling or cloud controller."""


class ControlPlane:
    """Keeps data, kubeconfigs and logs in `folder`. `users` have only the rights that RBAC objects give them.

    `objects` are applied before the controller manager starts, which looks for new kinds only every 30 s.
    """

    def __init__(
        self,
        folder: Path,
        *,
        users: Iterable[User] = (),
        objects: Iterable[Mapping[str, Any]] = (),
        controllers: Iterable[str] = RUNNING_CONTROLLERS,
        report: Report = print,
    ) -> None:
        self.folder = folder
        self.server = ""
        self.ca_file = folder / "ca.crt"
        masters = User(ADMIN, (MASTERS,)), User(CONTROLLERS, (MASTERS,))
        self._users = {user.name: user for user in (*masters, *users)}
        self._objects = list(objects)
        self._controllers = ",".join(controllers)
        self._report = report
        self._audit = AuditLog(folder / "audit.log")
        self._clients: list[ApiClient] = []
        self._children: dict[str, Child] = {}

    @property
    def pids(self) -> dict[str, int]:
        return {name: child.pid for name, child in self._children.items()}

    def user(self, name: str = ADMIN) -> User:
        return self._users[name]

    def kubeconfig(self, user: str = ADMIN) -> Path:
        return self.folder / f"{user}.kubeconfig"

    def client(self, user: str = ADMIN) -> ApiClient:
        """A client, closed with the control plane."""
        client = ApiClient(self.server, token=self._users[user].token, ca_file=self.ca_file)
        self._clients.append(client)
        return client

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Return when everything is ready; on failure nothing is left running."""
        self._programs = ensure(*PROGRAMS, report=self._report)
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        authority = trustme.CA()
        authority.cert_pem.write_to_path(self.ca_file)
        authority.issue_cert("localhost", "127.0.0.1").private_key_and_cert_chain_pem.write_to_path(
            self.folder / "apiserver.pem"
        )
        (self.folder / "tokens.csv").touch(mode=0o600)
        with (self.folder / "tokens.csv").open("w") as tokens:
            for user in self._users.values():
                tokens.write(f'{user.token},{user.name},{user.name},"{",".join(user.groups)}"\n')
        (self.folder / "audit-policy.yaml").write_text(POLICY)
        try:
            start_server(self._start_etcd, lambda: self._probe(f"{self._etcd_url}/health"))
            start_server(self._start_apiserver, lambda: self._probe(f"{self.server}/readyz"))
            for user in self._users.values():
                write_kubeconfig(user, self.kubeconfig(user.name), server=self.server, ca_file=self.ca_file)
            self.client().install(self._objects)
            if self._controllers:
                self._start_manager()
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        for client in self._clients:
            client.close()
        self._clients.clear()
        for name in reversed(PROGRAMS):  # without ceremony: the data is thrown away
            self._kill(name)

    def stop_apiserver(self) -> None:
        """End the API server alone, as a node failure does: connections break, etcd goes on."""
        self._kill(API_SERVER)

    def start_apiserver(self) -> None:
        """Start the API server that was stopped, at the same address with the same data."""
        child = self._start_apiserver(httpx.URL(self.server).port)
        child.await_ready(lambda: self._probe(f"{self.server}/readyz"))

    def check(self) -> None:
        """Raises ChildFailed when one of its processes has ended by itself."""
        for child in self._children.values():
            child.check_running()

    def requests(self) -> list[Request]:
        """All requests answered so far and all watches begun, from the audit log."""
        return self._audit.requests()

    def _start_etcd(self) -> Child:
        client, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        self._etcd_url = client
        return self._start(
            ETCD,
            f"--data-dir={self.folder / 'etcd'}",
            f"--listen-client-urls={client}",
            f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--initial-cluster=default={peer}",
            "--unsafe-no-fsync",
            "--log-level=warn",
        )

    def _start_apiserver(self, port: int | None = None) -> Child:
        port = port or free_ports(1)[0]
        self.server = f"https://127.0.0.1:{port}"
        pem = self.folder / "apiserver.pem"
        return self._start(
            API_SERVER,
            f"--etcd-servers={self._etcd_url}",
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=10.96.0.0/16",
            f"--tls-cert-file={pem}",
            f"--tls-private-key-file={pem}",
            f"--token-auth-file={self.folder / 'tokens.csv'}",
            "--authorization-mode=RBAC",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={pem}",
            f"--service-account-signing-key-file={pem}",
            # Pods need no token here. Setting blockOwnerDeletion shall need the right to, as on OpenShift.
            "--disable-admission-plugins=ServiceAccount",
            "--enable-admission-plugins=OwnerReferencesPermissionEnforcement",
            f"--audit-policy-file={self.folder / 'audit-policy.yaml'}",
            f"--audit-log-path={self.folder / 'audit.log'}",
            "--audit-log-mode=blocking",
            "--allow-privileged=true",
            "--profiling=false",
        )

    def _start_manager(self) -> Child:
        return self._start(
            MANAGER,
            f"--kubeconfig={self.kubeconfig(CONTROLLERS)}",
            f"--controllers={self._controllers}",
            "--leader-elect=false",
            "--secure-port=0",
            "--use-service-account-credentials=false",
            "--kube-api-qps=500",
            "--kube-api-burst=1000",
        )

    def _start(self, name: str, *flags: str) -> Child:
        log = self.folder / f"{name}.log"
        env = {"GOGC": os.environ.get("GOGC", "200")}
        self._children[name] = Child(name, [self._programs[name], *flags], log=log, env=env)
        return self._children[name]

    def _probe(self, url: str) -> httpx.Response:
        headers = {"Authorization": f"Bearer {self.user().token}"}
        context = ssl.create_default_context(cafile=self.ca_file)
        # A process that has taken the port may never answer.
        return httpx.get(url, verify=context, headers=headers, trust_env=False, timeout=2.0)

    def _kill(self, name: str) -> None:
        if child := self._children.pop(name, None):
            child.kill()
