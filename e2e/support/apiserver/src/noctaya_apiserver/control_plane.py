"""etcd, kube-apiserver and kube-controller-manager on loopback: Kubernetes without scheduler and nodes."""

import os
import ssl
from collections.abc import Iterable, Mapping
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, Final, Self

import httpx
import trustme
from noctaya_kit import ApiClient, Child, free_ports, load_objects
from noctaya_kit.child import start_server
from noctaya_parts import Report, ensure

from .audit import AuditLog
from .users import ADMIN, MASTERS, User, write_kubeconfig

FILES = Path(__file__).with_name("files")
POLICY = FILES / "audit-policy.yaml"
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
        masters = User(ADMIN, (MASTERS,)), User("controllers", (MASTERS,))
        self._users = {user.name: user for user in (*masters, *users)}
        self._objects = list(objects)
        self._controllers = ",".join(controllers)
        self._report = report
        self.requests = AuditLog(folder / "audit.log").requests
        self.extra_flags: dict[str, list[str]] = {}
        """Further flags by the name of a program. Set them before the start."""
        self.env = {"GOGC": os.environ.get("GOGC", "400"), "GOMAXPROCS": "1"}
        """Variables of the programs. Garbage and idle threads would take much of their CPU time."""
        self._stack = ExitStack()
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
        return self._stack.enter_context(closing(client))

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        self._programs = ensure(*PROGRAMS, report=self._report)
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        authority = trustme.CA()
        authority.cert_pem.write_to_path(self.ca_file)
        certificate = authority.issue_cert("localhost", "127.0.0.1")
        certificate.private_key_and_cert_chain_pem.write_to_path(self.folder / "apiserver.pem")
        (self.folder / "tokens.csv").touch(mode=0o600)
        with (self.folder / "tokens.csv").open("w") as tokens:
            for user in self._users.values():
                tokens.write(f'{user.token},{user.name},{user.name},"{",".join(user.groups)}"\n')
        try:
            start_server(self._start_etcd, lambda: self._probe(f"{self._etcd_url}/health"))
            start_server(self._start_apiserver, lambda: self._probe(f"{self.server}/readyz"))
            for user in self._users.values():
                write_kubeconfig(user, self.kubeconfig(user.name), server=self.server, ca_file=self.ca_file)
            self.client().install(self._objects)
            if self._controllers:
                self._start(MANAGER, controllers=self._controllers)
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        self._stack.close()

    def stop_apiserver(self) -> None:
        """End the API server alone, as a node failure does: connections break, etcd goes on."""
        self._children.pop(API_SERVER).kill()

    def start_apiserver(self) -> None:
        """Start the API server that was stopped, at the same address with the same data."""
        child = self._start_apiserver(httpx.URL(self.server).port)
        child.await_ready(lambda: self._probe(f"{self.server}/readyz"))

    def check(self) -> None:
        """Raises ChildFailed when one of its processes has ended by itself."""
        for child in self._children.values():
            child.check_running()

    def _start_etcd(self) -> Child:
        self._etcd_url, peer = (f"http://127.0.0.1:{port}" for port in free_ports(2))
        return self._start(ETCD, peer=peer)

    def _start_apiserver(self, port: int | None = None) -> Child:
        port = port or free_ports(1)[0]
        self.server = f"https://127.0.0.1:{port}"
        return self._start(API_SERVER, port=port, policy=POLICY)

    def _start(self, name: str, **values: object) -> Child:
        (templates,) = load_objects(FILES / "flags.yaml")
        flags = [flag.format(folder=self.folder, etcd=self._etcd_url, **values) for flag in templates[name]]
        flags += self.extra_flags.get(name, [])
        child = Child(name, [self._programs[name], *flags], log=self.folder / f"{name}.log", env=self.env)
        self._children[name] = child
        self._stack.callback(child.kill)
        return child

    def _probe(self, url: str) -> httpx.Response:
        headers = {"Authorization": f"Bearer {self.user().token}"}
        context = ssl.create_default_context(cafile=self.ca_file)
        # A process that has taken the port may never answer.
        return httpx.get(url, verify=context, headers=headers, trust_env=False, timeout=2.0)
