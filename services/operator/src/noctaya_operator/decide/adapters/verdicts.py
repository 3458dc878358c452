"""Enters what the gateways report of the engine's word on each version into the record."""

from __future__ import annotations

from dataclasses import replace

from noctaya_core.adapter_verdicts import UNTRIED, reported_verdicts

from noctaya_operator.facts.facts import Facts
from noctaya_operator.facts.suspects import is_at
from noctaya_operator.judge.adapters import loaded_replicas
from noctaya_operator.plan.adapter_record import AdapterRecord, launch_id


def with_verdicts(record: AdapterRecord, facts: Facts) -> AdapterRecord:
    """Bring the verdicts of the running base up to date.

    A report doesn't say which revision has answered, so it waits for the end of a rollout.
    """
    running = facts.plan.adapters
    if running is None or running.key not in record.bases:
        return record
    base = record.bases[running.key]
    replicas = [pod for pod in loaded_replicas(facts) if launch_id(pod) == facts.plan.launch_id]
    folders = {version.folder for version in running.versions}

    def should_load(address: str, folder: str) -> bool:
        return folder in folders and any(is_at(pod, address) for pod in replicas)

    entries = facts.gateway_health if replicas and not facts.backend.rolling else None
    reports = [entry.adapters for entry in entries or () if entry.adapters]
    news = reported_verdicts(reports, should_load=should_load)
    versions = tuple(
        replace(each, verdict=each.verdict.after(news.get(each.folder, UNTRIED), running.engine))
        for each in base.versions
    )
    return replace(record, bases=record.bases | {running.key: replace(base, versions=versions)})
