"""The processes of a Pod. Commands run on its node, so on kind they need Docker but no root."""

import signal
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_parts.commands import run

from noctaya_scenarios.reach import Reach

FIND: Final = """
for file in $(grep -lszxF "HOSTNAME=$1" /proc/[0-9]*/environ); do
    if [ -z "$2" ] || grep -qszxF -e "$2" "${file%/*}/cmdline"; then
        cat "${file%/*}/stat" || true
    fi
done
"""
"""Prints a line of /proc/PID/stat for each process of the Pod $1 that has the argument $2, if any."""
START_TIME: Final = 19
"""The position among the fields of such a line that follow the program's name."""


@dataclass(frozen=True)
class Process:
    on_node: Sequence[str]
    pid: int

    def send(self, number: signal.Signals) -> None:
        """Send a signal, unless the process has ended."""
        self._shell(f"kill -s {number.name.removeprefix('SIG')} {self.pid} || [ ! -e /proc/{self.pid} ]")

    def has_ended(self) -> bool:
        return bool(self._shell(f"[ -e /proc/{self.pid} ] || echo ended"))

    def resident_bytes(self) -> int:
        return 1024 * int(self._shell(f"grep VmRSS /proc/{self.pid}/status").split()[1])

    def open_files(self) -> int:
        return len(self._shell(f"ls /proc/{self.pid}/fd").split())

    def run_in_network(self, *command: str) -> None:
        run(*self.on_node, "nsenter", f"--net=/proc/{self.pid}/ns/net", *command, timeout=60)

    def _shell(self, script: str) -> str:
        return run(*self.on_node, "sh", "-c", script, timeout=60)


def processes_of(reach: Reach, pod: str, *, argument: str = "") -> list[Process]:
    """A Pod's processes, or those with this argument, oldest first."""
    on_node = reach.on_node_of(pod)
    started = []
    for line in run(*on_node, "sh", "-c", FIND, "find", pod, argument, timeout=60).splitlines():
        fields = line.rpartition(")")[2].split()
        started.append((int(fields[START_TIME]), int(line.split()[0])))
    assert started, f"found no process of Pod {pod}: its node must run on this machine"
    return [Process(on_node, pid) for _, pid in sorted(started)]
