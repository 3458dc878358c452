"""An ordinary day on a real cluster, played in minutes with the stub engine and recorded by Prometheus.

`chat` and `reports` each take a whole accelerator and scale to zero. Three more models share a third one
with standby. `chat` has gateways of its own, and the others share an LLMGateway.
"""

import json
import math
import random
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any, Final, NamedTuple

from noctaya_cluster import choose_provider
from noctaya_kit import load_objects, until
from noctaya_scenarios.chat import Client
from noctaya_scenarios.lab import is_up, open_lab
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene
from noctaya_scenarios.standby import LABELS, SharedDevice, shared_device

from .pictures import answers
from .prometheus import Prometheus
from .queries import EXAMPLE, NAMESPACE, SERVICE
from .scrape import job

HOUR: Final = 12.5
"""Seconds that an hour of the day takes."""
ENGINE: Final[dict[str, Any]] = {"STUB_TOKEN_COUNT": "1000", "STUB_TOKEN_DELAY": "20ms"}
SWAPS: Final = {"STUB_SLEEP_DELAY": "400ms", "STUB_WAKE_DELAY": "300ms"}
WITH_USAGE: Final[dict[str, Any]] = {"stream_options": {"include_usage": True}}
SLEEPS: Final = {"scaleDownStabilization": "8s", "drainTimeout": "2s"}
RESIDES: Final = {**SLEEPS, "standby": "55s", "minRunTime": "3s", "maxWait": "3s"}


class Shift(NamedTuple):
    """Hours in which one key uses one model."""

    key: str
    model: str
    start: float
    end: float
    rate: float
    """Requests for each second of the play, at the shift's peak."""


SHIFTS: Final = (
    Shift("nightly", "reports", 1.5, 4.5, 2.0),
    Shift("web-app", "chat", 7.5, 12.0, 2.5),
    Shift("support", "chat", 9.0, 11.5, 1.0),
    Shift("web-app", "chat", 13.8, 17.5, 3.0),
    Shift("support", "chat", 14.5, 17.0, 1.2),
    Shift("web-app", "chat", 20.3, 21.8, 1.0),
    Shift("support", "translate", 7.0, 8.3, 1.5),
    Shift("ide", "coder", 8.8, 11.8, 1.2),
    Shift("web-app", "summarize", 10.3, 10.6, 1.5),
    Shift("web-app", "summarize", 12.2, 13.2, 1.5),
    Shift("ide", "coder", 13.6, 17.4, 1.5),
    Shift("support", "translate", 15.0, 15.4, 1.5),
    Shift("web-app", "summarize", 15.8, 16.1, 1.5),
    Shift("support", "translate", 17.8, 18.6, 1.5),
)


class Request(NamedTuple):
    second: float
    shift: Shift
    tokens: int


def requests(chance: random.Random) -> Iterator[Request]:
    """Arrivals at random, most of them in the middle of their shift."""
    for shift in SHIFTS:
        hour = shift.start
        while hour < shift.end:
            yield Request(hour * HOUR, shift, chance.randint(20, 60))
            middle = math.sin(math.pi * (hour - shift.start) / (shift.end - shift.start))
            hour += chance.uniform(0.5, 1.5) / (shift.rate * (0.4 + 0.6 * middle) * HOUR)


def deploy(scene: Scene, device: SharedDevice) -> dict[str, Client]:
    """Create the services. Returns the client of each model, once all can be woken."""
    keys = sorted({shift.key for shift in SHIFTS})
    scene.secret("keys", keys="".join(f"sk-{key} name={key}\n" for key in keys))
    authentication = {"authentication": {"secretRef": {"name": "keys", "key": "keys"}}}
    runtime = scene.runtime(vllm=True, **ENGINE)
    scene.create(SERVICE, **service_spec(runtime, scaling=SLEEPS, endpoint=authentication))
    reports = scene.service("reports", **service_spec(runtime, scaling=SLEEPS))
    reports["metadata"]["labels"] = LABELS
    residents = dict.fromkeys(("coder", "summarize", "translate"), RESIDES)
    shared = device.behind_one_url(residents, replicas=2, **authentication)
    scene.api.create(reports)
    scene.await_condition("Ready", "True", "ScaledToZero", "reports")
    scene.await_idle(SERVICE)
    return {SERVICE: scene.client(SERVICE), **dict.fromkeys(("reports", *residents), shared)}


def play(clients: Mapping[str, Client]) -> None:
    """Send the day's requests. Fails if one gets no whole answer."""
    midnight, streams = time.monotonic(), []
    for second, shift, tokens in sorted(requests(random.Random(0))):
        time.sleep(max(0.0, midnight + second - time.monotonic()))
        client = clients[shift.model].with_key(f"sk-{shift.key}")
        streams.append(client.stream(model=shift.model, tokens=tokens, **WITH_USAGE))
    time.sleep(max(0.0, midnight + 24 * HOUR - time.monotonic()))
    broken = [stream for stream in streams if not stream.result(WAKE_SECONDS).whole]
    assert not broken, f"{len(broken)} of {len(streams)} requests failed, such as {broken[0]}"


def record_day(file: Path) -> None:
    """Play the day and write what the dashboards show of it. A cluster that was up stays up."""
    cluster = choose_provider()
    with ExitStack() as stack:
        if not is_up(cluster):
            stack.callback(cluster.stop)
        lab = stack.enter_context(open_lab(cluster))
        monitors = load_objects(EXAMPLE / "servicemonitors.yaml")
        jobs = [job(each, kubeconfig=cluster.kubeconfig) for each in monitors]
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        lab.api.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})
        scene = stack.enter_context(closing(Scene(lab.api, NAMESPACE, lab.kubectl, lab.reach, lab.gateways)))
        clients = deploy(scene, stack.enter_context(shared_device(scene, shares=3, **ENGINE, **SWAPS)))
        prometheus = stack.enter_context(Prometheus(folder, jobs=jobs, rules={"groups": []}))
        scraped = "count(count by (llmservice) (noctaya_gateway_demand))"
        until(lambda: prometheus.value(scraped) == len(clients), within=120, what="a scrape of each service")
        print(f"playing a day in {24 * HOUR:.0f} s", flush=True)
        start = round(time.time())
        play(clients)
        found = answers(prometheus, start=start, seconds=24 * HOUR)
        file.write_text(json.dumps(found, separators=(",", ":")) + "\n")
