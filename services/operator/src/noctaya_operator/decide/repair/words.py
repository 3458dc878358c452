"""The messages of a repair, for the status, the Events and waiting clients."""

from __future__ import annotations

from typing import Final

from noctaya_api.v1alpha1.llmservice_repair import RepairStatus, RepairStep

from noctaya_operator.judge.diagnosis import Blame, Suspect
from noctaya_operator.plan.download import Report
from noctaya_operator.plan.service import ServicePlan

SUPERSEDED: Final = "the service or its runtime was edited during the repair"
_BEGUN: Final = {
    RepairStep.REFILL: "the weights are missing from the cache, so they are downloaded again",
    RepairStep.CHECK: "the engine {fails} on node {node}, so its cache is checked",
    RepairStep.WEIGHTS: "the cached weights differ from their download, so they are downloaded again",
    RepairStep.KERNELS: "the engine {fails}, so it is tried without its compiled kernels",
    RepairStep.NODE: "the engine {fails} on node {node}, so it is tried on another node",
    RepairStep.POD: "the engine {fails} on node {node}, so it is tried in a new Pod",
}
_DONE: Final = {
    RepairStep.REFILL: "the missing weights were downloaded again",
    RepairStep.WEIGHTS: "the changed files of its weights were downloaded again",
    RepairStep.KERNELS: "its compiled kernels were removed",
    RepairStep.NODE: "it was kept off {node}",
    RepairStep.POD: "its Pod was replaced",
}


def begun(repair: RepairStatus) -> str:
    """Say what the last step does, and why."""
    step = repair.steps[-1]
    if step is RepairStep.CHECK and repair.check_error and repair.owner:
        return f"{checked(repair)}; it is repeated as user {repair.owner}"
    fails = "keeps failing" if repair.replaced else "fails to start"
    text = _BEGUN[step].format(node=repair.node, fails=fails)
    return f"{text}; {checked(repair)}" if repair.check_error else text


def checked(repair: RepairStatus) -> str:
    """Say why the check has changed nothing."""
    if repair.check_error:
        return f"the check of the cache has failed: {repair.check_error}"
    return "Noctaya found nothing to repair in the cache"


def downloaded(repair: RepairStatus, report: Report | None) -> str:
    """Say that the weights are back, and at which revision."""
    done = _DONE[repair.steps[-1]]
    return f"{done}, at revision {report.revision}" if report and report.revision else done


def repaired(repair: RepairStatus) -> str:
    """Say what came before the start that has succeeded."""
    done = _done(repair)
    if repair.node:
        done += f", and it has left node {repair.node}"
    return f"the engine has started after {done}" if done else "the engine has started without a repair"


def failed(repair: RepairStatus, found: Blame, plan: ServicePlan) -> str:
    """Say what has not helped, and what a person can do."""
    tried = f"although {_done(repair)}"
    if Suspect.EMPTY_CACHE in found.suspects:
        job = plan.names.prewarm_job.key.name
        remedy = f"check that the cache's volume keeps its files, and delete the Job {job}"
        return f"the engine finds no weights on node {found.node}, {tried}; {remedy}"
    remedy = "`noctaya explain` shows its error"
    if repair.check_error:
        remedy = f"{remedy}; {checked(repair)}"
    elif Suspect.NODE in found.suspects:
        remedy = f"check that node's accelerator, driver and free memory; {remedy}"
    return f"the engine fails to start on node {found.node}, {tried}; {remedy}"


def _done(repair: RepairStatus) -> str:
    node = f"node {repair.avoided_node}" if repair.avoided_node else "a node for a while"
    return " and ".join(
        _DONE[step].format(node=node) for step in dict.fromkeys(repair.steps) if step in _DONE
    )
