"""A process that restores a lifted pin or sleep if the check is killed."""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from noctaya_api.keep import Keep, parse_keep

from noctaya_cli.control import keeping
from noctaya_cli.control.choice import Place, Purpose, choose
from noctaya_cli.errors import ClusterError
from noctaya_cli.views.hint import Target


@contextmanager
def watchdog(target: Target, namespace: str, name: str, keep: Keep) -> Iterator[None]:
    """Have `keep` written if this process dies within the block."""
    where = (None if target.local else namespace, target.kubeconfig, target.context, target.run)
    command = [sys.executable, "-P", "-m", __name__, name, keep.text, *(str(each or "") for each in where)]
    # In a session of its own, it survives a signal to the check's process group.
    child = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)  # noqa: S603
    try:
        yield
    finally:
        child.communicate(b"ended")


def _watch() -> None:
    name, keep, namespace, kubeconfig, context, run = sys.argv[1:]
    place = Place(
        namespace=namespace or None,
        kubeconfig=Path(kubeconfig) if kubeconfig else None,
        context=context or None,
        local=not namespace,
        run=int(run) if run else None,
    )
    # Choose now, since the kubeconfig's current context may change during the check.
    control = choose(place, name, Purpose.STOP, remark=lambda _: None)
    if not sys.stdin.read():
        keeping.change(control, name, lambda found: found.keep or parse_keep(keep))


if __name__ == "__main__":
    try:
        _watch()
    except ClusterError as error:
        sys.exit(f"warning: after a killed check, the pin or sleep stays lifted: {error}")
