"""C3: Noctaya's own share of a swap on a real cluster, between two stubs that sleep and wake at once."""

from __future__ import annotations

import time
from itertools import cycle, islice
from statistics import median
from typing import Final

from noctaya_scenarios.lab import open_lab
from noctaya_scenarios.standby import shared_device, swap

from ..figures import milliseconds
from ..finding import Headline
from ..lab import Lab, say
from .cold_starts import start_cluster

MODELS: Final = ("red", "green")
PAUSE: Final = 1.0
"""Seconds between an answer and the request for the other model; more than an idle model keeps its device."""
TARGET_MS: Final = 100


def measure(lab: Lab) -> None:
    """Nothing is subtracted: the times include the stubs' work and the client's new connection."""
    lab.finding.columns = ("gateways", "the model is", "requests", "p50 ms", "p90 ms", "max ms")
    cluster, count = start_cluster(lab), lab.pick(quick=6, full=40)
    opened = lab.stack.enter_context(open_lab(cluster, report=say))
    for gateways in (1, 2):
        with (
            opened.scene("bench") as scene,
            shared_device(scene, shares=len(MODELS), STUB_TOKEN_DELAY="0s") as device,
        ):
            lab.versions["Kubernetes"] = scene.api.get("/version")["gitVersion"].removeprefix("v")
            client = device.behind_one_url({model: {} for model in MODELS}, replicas=gateways)
            swap(client, *MODELS, *MODELS)
            wakes = device.count("wake")
            seconds: dict[str, list[float]] = {"on standby": [], "awake": []}
            for model in islice(cycle(MODELS), count):
                time.sleep(PAUSE)
                for times, answer in zip(seconds.values(), swap(client, model, model), strict=True):
                    times.append(answer.first_token_at - answer.sent_at)
            assert device.count("wake") == wakes + count, "not every swap was a wake"
        for case, times in seconds.items():
            lab.finding.rows.append((str(gateways), case, str(count), *milliseconds(times, 50, 90, 100)))
        which = "1 gateway" if gateways == 1 else f"{gateways} gateways"
        lab.at_most(
            f"{which}: a swap takes at most {TARGET_MS} ms at the median",
            median(seconds["on standby"]) * 1000,
            TARGET_MS,
            "ms",
            "p90 {}, max {}".format(*milliseconds(seconds["on standby"], 90, 100)),
            headline=Headline(
                f"Swap of stubs on standby, {which}", f"awake: {milliseconds(seconds['awake'], 50)[0]} ms"
            ),
        )
