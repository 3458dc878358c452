"""Turns on a real cluster. C2: between two models; C4: under DRA; C5: for another workload."""

from __future__ import annotations

import time
from typing import Final

from noctaya_kit import Object
from noctaya_kit.kubernetes import conditions_of
from noctaya_scenarios.chat import Client
from noctaya_scenarios.dra import dra_device
from noctaya_scenarios.lab import open_lab
from noctaya_scenarios.scarcity import ANSWER_SECONDS, contend, one_accelerator, sleeping_models
from noctaya_scenarios.scene import Scene

from ..figures import milliseconds
from ..finding import Headline
from ..lab import Lab, say
from .cold_starts import History, start_cluster

MODELS: Final = ("red", "green")
PAUSE: Final = 2.0
"""Seconds between an answer and the request for the other model; more than a tenth of a Pod's start."""
WARM_SECONDS: Final = 12.0
"""After an answer, until KEDA has seen the model idle and only `keepWarm` keeps it."""
PHASES: Final = ("request to the idle Pod's stop signal", "that Pod ends", "to the next Pod's node", "start")


def measure(lab: Lab) -> None:
    """Ask the sleeping model while the other is idle, with default settings; then ask both all the time."""
    with (
        open_lab(start_cluster(lab), report=say) as opened,
        opened.scene("bench") as scene,
        one_accelerator(scene, MODELS) as client,
    ):
        time_turns(lab, scene, client, Headline("Added to a swap on a cluster, slowest"))
        for model in MODELS:  # with the default of a minute each, the runs would take long
            scene.change(model, scaling={"minRunTime": "10s", "maxWait": "5s"})
        # The first run began before both models were asked.
        first, *runs = contend(scene, client, MODELS, runs=3)
    whole = runs[-1].ended - first.ended
    shares = [sum(run.ended - run.began for run in runs if run.model == model) / whole for model in MODELS]
    served = " and ".join(f"{share:.0%}" for share in shares)
    lab.finding.at_most("two busy models each serve at least 25% of the time", 1 - min(shares), 0.75, served)


def under_dra(lab: Lab) -> None:
    """The same turns between models that each claim the whole device."""
    with (
        open_lab(start_cluster(lab), report=say) as opened,
        opened.scene("bench") as scene,
        dra_device(opened.cluster, scene, shared=False) as device,
    ):
        client = sleeping_models(scene, device.runtime(), {model: {} for model in MODELS})
        time_turns(lab, scene, client, Headline("Added to a swap under DRA, slowest"))


def warm_yield(lab: Lab) -> None:
    """A Job claims the memory of a model that is kept warm."""
    model, waits = MODELS[0], []
    with (
        open_lab(start_cluster(lab), report=say) as opened,
        opened.scene("bench") as scene,
        dra_device(opened.cluster, scene) as device,
        History().record(scene) as history,
    ):
        scaling = {"scaleDownStabilization": "1s", "keepWarm": "1h"}
        client = sleeping_models(scene, device.runtime(), {model: scaling}, memory={model: "16Gi"})
        for number in range(lab.pick(quick=2, full=5)):
            assert client.ask(model=model, within=ANSWER_SECONDS).status == 200
            time.sleep(WARM_SECONDS)
            job, began = f"job-{number}", time.monotonic()
            device.submit_job(job, "16Gi")
            refused, _ = history.first(
                "pods", began, lambda pod: conditions_of(pod).get("PodScheduled") == "False"
            )
            stopped, _ = history.first("pods", began, is_stopping)
            waits.append(stopped - refused)
            device.await_job(job)
            device.delete_job(job)
    target = "a warm model gets its stop signal within 2 s of another workload's unschedulable Pod"
    lab.at_most(target, max(waits), 2, "s", headline=Headline("A warm model yields to a Job, slowest"))
    lab.finding.note("median", f"{milliseconds(waits, 50)[0]} ms")


def time_turns(lab: Lab, scene: Scene, client: Client, headline: Headline) -> None:
    """Ask the two models in turn, and record the phases."""
    turns = []
    with History().record(scene) as history:
        assert client.ask(model=MODELS[1]).status == 200
        for number in range(lab.pick(quick=2, full=5)):
            time.sleep(PAUSE)
            answer = client.stream(model=MODELS[number % 2], tokens=1).result(ANSWER_SECONDS)
            assert answer.whole, answer
            asked = answer.sent_at
            stopped, _ = history.first("pods", asked, is_stopping)
            ended, _ = history.first(
                "pods", asked, lambda pod: pod["status"]["phase"] in {"Succeeded", "Failed"}
            )
            placed = history.pod_start(MODELS[number % 2], asked)["scheduled"]
            turns.append((stopped - asked, ended - stopped, placed - ended, answer.first_token_at - placed))
    lab.finding.columns = ("phase", "p50 ms", "max ms")
    for phase, seconds in zip(PHASES, zip(*turns, strict=True), strict=True):
        lab.finding.rows.append((phase, *milliseconds(seconds, 50, 100)))
    longest = max(decision + placement for decision, _, placement, _ in turns)
    target = "a turn takes at most 1.5 s beyond the Pods' stop and start"
    lab.at_most(target, longest, 1.5, "s", headline=headline)


def is_stopping(pod: Object) -> bool:
    return "deletionTimestamp" in pod["metadata"]
