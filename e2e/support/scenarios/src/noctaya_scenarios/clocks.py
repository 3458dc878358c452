"""Shifts the wall clocks of running Pods with libfaketime. Monotonic clocks don't change."""

import base64
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from noctaya_parts.debian import ensure_packages

from noctaya_scenarios.lab import Lab
from noctaya_scenarios.manifests import render

MANAGER: Final = "wrong-clocks"
TOLERANCE: Final = 30.0
"""Seconds. `kubectl exec` is slow on a busy machine; scenarios shift clocks three times as far."""
SHIFT: Final = """
import pathlib, sys, time
draft = pathlib.Path("/clock/next")
draft.write_text(sys.argv[1])
draft.replace("/clock/offset")
print(time.time())
"""


@contextmanager
def shiftable_clocks(lab: Lab, namespace: str, *deployments: str) -> Iterator[Callable[[str, int], None]]:
    """Roll the Deployments out with libfaketime. Yields `shift(pod, seconds)`."""

    def shift(pod: str, seconds: int) -> None:
        now = lab.kubectl("-n", namespace, "exec", pod, "--", "python3", "-c", SHIFT, f"{seconds:+d}")
        off = float(now) - time.time()
        assert abs(off - seconds) < TOLERANCE, f"the clock of {pod} is {off:+.1f} s off, not {seconds:+d} s"

    def roll_out(*, faketime: bool) -> None:
        for name in deployments:
            deployment = lab.api.get(f"/apis/apps/v1/namespaces/{namespace}/deployments/{name}")
            container = deployment["spec"]["template"]["spec"]["containers"][0]["name"]
            files, patch = render(
                "faketime", name=name, namespace=namespace, container=container, library=data
            )
            if not faketime:
                del patch["spec"]  # server-side apply then removes the fields that MANAGER added
            lab.api.apply(files)
            lab.api.apply(patch, manager=MANAGER)
        for name in deployments:
            lab.kubectl("-n", namespace, "rollout", "status", f"deployment/{name}", "--timeout=180s")

    ensure_packages("libfaketime")
    (library,) = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
    data = base64.b64encode(library.read_bytes()).decode()
    try:
        roll_out(faketime=True)
        yield shift
    finally:
        roll_out(faketime=False)
