"""`noctaya-operator` as a child process."""

import sys
from functools import partial
from pathlib import Path
from typing import Final, Self

import httpx
from noctaya_kit import Child, free_ports
from noctaya_kit.child import Process, start_server
from noctaya_kit.preloaded import ForkedChild

MODULE: Final = "noctaya_operator.app"
LONG_LEASE: Final = ("--lease-duration=10m", "--renew-deadline=5m", "--retry-period=40s")
"""With these flags a leader outlasts a stall. The release of its Lease may take a retry period."""
# Plain HTTP: with `verify`, every request would first load all certificate authorities.
_get = partial(httpx.get, trust_env=False, verify=False, timeout=60)


class OperatorProcess:
    """If `forked`, it starts through `noctaya_kit.preloaded`, which should preload `MODULE`."""

    def __init__(
        self, kubeconfig: Path, folder: Path, *flags: str, name: str = "operator", forked: bool = False
    ) -> None:
        self.log = folder / f"{name}.log"
        self._name = name
        self._kubeconfig = kubeconfig
        self._flags = flags
        self._forked = forked
        self.launcher: list[str] = []
        """What precedes the command, such as another Python."""
        self._child: Process | None = None
        self.metrics_address = ""
        """Where /metrics is: `host:port`, another one after each start."""

    @property
    def child(self) -> Process:
        assert self._child is not None, "it was not started"
        return self._child

    def start(self, *, ready: bool = True) -> Self:
        """Return once /readyz is 200; if not `ready`, once /healthz is."""
        self._child = start_server(self._spawn, lambda: _get(f"http://{self._health}/healthz"))
        if ready:
            self._child.await_ready(lambda: _get(f"http://{self._health}/readyz"))
        return self

    def _spawn(self) -> Process:
        self._health, self.metrics_address = (f"127.0.0.1:{port}" for port in free_ports(2))
        flags = [
            f"--health-probe-bind-address={self._health}",
            f"--metrics-bind-address={self.metrics_address}",
            *self._flags,
        ]
        env = {"KUBECONFIG": str(self._kubeconfig)}
        if self._forked:
            return ForkedChild(f"{MODULE}:main", flags, log=self.log, env=env)
        program = Path(sys.executable).with_name("noctaya-operator")
        return Child(self._name, [*self.launcher, program, *flags], log=self.log, env=env)

    def stop(self, *, grace: float = 60.0) -> int:
        return self.child.stop(grace=grace)

    def kill(self) -> None:
        if self._child is not None:
            self._child.kill()

    def ready(self) -> bool:
        self.child.check_running()
        return _get(f"http://{self._health}/readyz").is_success

    def metric(self, name: str, **labels: str) -> float:
        return metric_in(self.metrics(), name, **labels)

    def metrics(self) -> str:
        return _get(f"http://{self.metrics_address}/metrics").text


def metric_in(scrape: str, name: str, **labels: str) -> float:
    """The sum of a metric's series that have these labels."""
    total = 0.0
    for line in scrape.splitlines():
        series, _, value = line.rpartition(" ")
        metric, _, rest = series.partition("{")
        if metric == name and all(f'{key}="{wanted}"' in rest for key, wanted in labels.items()):
            total += float(value)
    return total
