"""The check of every fault scenario: the status never says that all is well while requests fail or hang.

The status may lag, so only trouble that lasts counts. The clock stands at zero while the API server does not
answer or no operator renews the lease, since the status can't be written then; it starts when both are back.
"""

import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

import httpx
from noctaya_api import names
from noctaya_kit import ApiClient, Object, Refused
from noctaya_kit.kubernetes import conditions_of
from noctaya_kit.repetition import repeating

from noctaya_scenarios import chat
from noctaya_scenarios.chat import Target
from noctaya_scenarios.release import LEASE


@dataclass(frozen=True)
class Delays:
    """In seconds."""

    refused: float = 30.0
    """For which every request may end in a server error. The operator asks gateways at least every 15 s."""
    unanswered: float = 120.0
    """For which a request may get nothing, in one phase. Kubernetes takes 50 s to miss a node."""
    operator: float = 15.0
    """Without a renewal of the lease, after which the operator counts as absent."""
    pause: float = 2.0
    """Between two reads of the status, which is only read while a request is open or has failed."""


DELAYS: Final = Delays()


@dataclass
class Trouble:
    """What the requests to one target have met since the last token or answer."""

    waiting: dict[int, float] = field(default_factory=dict)
    """When each open request last made progress."""
    refusals: list[float] = field(default_factory=list)
    breaks: list[float] = field(default_factory=list)
    """When connections failed."""


class Journal:
    """Follows the requests of all clients."""

    def __init__(self) -> None:
        self._troubles: dict[Target, Trouble] = {}
        self._lock = threading.Lock()

    def record(self, target: Target, request: int, event: chat.Event, now: float) -> None:
        with self._lock:
            trouble = self._troubles.setdefault(target, Trouble())
            trouble.waiting.pop(request, None)
            if event in {"sent", "token"}:
                trouble.waiting[request] = now
            if event in {"token", "answered"}:
                trouble.refusals, trouble.breaks = [], []
            elif event in {"refused", "broken"}:
                (trouble.refusals if event == "refused" else trouble.breaks).append(now)

    def troubles(self) -> dict[Target, Trouble]:
        with self._lock:
            return {
                target: Trouble(dict(each.waiting), list(each.refusals), list(each.breaks))
                for target, each in self._troubles.items()
                if each.waiting or each.refusals or each.breaks
            }


class Judge:
    """Compares readings of the status with the troubles of requests."""

    def __init__(self, delays: Delays) -> None:
        self._delays = delays
        self._well: dict[str, tuple[str, float]] = {}
        """By service: the phase in which it says that all is well, and since when."""
        self._renewal, self._renewed_at, self._read_at = "", 0.0, 0.0

    def violations(
        self, troubles: Mapping[Target, Trouble], objects: list[Object], renewal: str, now: float
    ) -> Iterator[str]:
        """`objects` are the LLMServices and LLMGateways, `renewal` the lease's time of renewal."""
        if renewal != self._renewal:
            self._renewal, self._renewed_at = renewal, now
        if now - min(self._renewed_at, self._read_at) > self._delays.operator:
            self._well = {}
        self._read_at, well = now, well_services(objects)
        kept = {name: entry for name, entry in self._well.items() if well.get(name) == entry[0]}
        self._well = {name: kept.get(name, (phase, now)) for name, phase in well.items()}
        services = [each["metadata"]["name"] for each in objects if each["kind"] == names.LLMSERVICE_KIND]
        for target, trouble in troubles.items():
            meant = [name for name in services if name in target] or services
            if meant and all(name in self._well for name in meant):
                since = max(self._well[name][1] for name in meant)
                phases = ", ".join(f"{name} is {self._well[name][0]}" for name in meant)
                yield from (
                    f"{what}, but {phases} and not Degraded" for what in self._lasting(trouble, since, now)
                )

    def _lasting(self, trouble: Trouble, since: float, now: float) -> Iterator[str]:
        delays = self._delays
        if any(now - max(progress, since) >= delays.unanswered for progress in trouble.waiting.values()):
            yield f"a request has got nothing for {delays.unanswered:g} s"
        for what, moments, delay in (
            ("ended in errors", trouble.refusals, delays.refused),
            ("lost their connections", trouble.breaks, delays.unanswered),
        ):
            if (seen := [moment for moment in moments if moment >= since]) and seen[-1] - seen[0] >= delay:
                yield f"all requests have {what} for {delay:g} s"


def well_services(objects: list[Object]) -> dict[str, str]:
    """The phase of each service whose status gives no reason for a request to fail or to wait long."""
    gateways = {each["metadata"]["name"]: each for each in objects if each["kind"] != names.LLMSERVICE_KIND}
    well = {}
    for service in (each for each in objects if each["kind"] == names.LLMSERVICE_KIND):
        status, conditions = service.get("status") or {}, conditions_of(service)
        gateway = gateways.get(status.get("gateway"))
        reasons = {condition["reason"] for condition in status.get("conditions") or ()}
        if (
            (conditions.get("Ready"), conditions.get("AutoscalingReady")) == ("True", "True")
            and conditions.get("Degraded") != "True"
            and not ("turn" in status or reasons & {"Asleep", "WaitingForDevice"})
            and (gateway is None or conditions_of(gateway).get("Ready") == "True")
        ):
            well[service["metadata"]["name"]] = status["phase"]
    return well


@contextmanager
def checked_status(api: ApiClient, namespace: str, delays: Delays) -> Iterator[None]:
    """Raises AssertionError after the block if the status of a service in the namespace was untrue in it."""
    journal, judge, found = Journal(), Judge(delays), dict[str, None]()
    path = f"/apis/{names.API_VERSION}/namespaces/{namespace}"

    def look() -> None:
        if not journal.troubles():
            return
        try:
            objects = [*api.items(f"{path}/llmservices"), *api.items(f"{path}/llmgateways")]
            renewal = api.get(LEASE)["spec"].get("renewTime") or ""
        except (Refused, httpx.HTTPError):
            return
        found.update(dict.fromkeys(judge.violations(journal.troubles(), objects, renewal, time.monotonic())))

    chat.LISTENERS.append(journal.record)
    try:
        with repeating(look, pause=delays.pause):
            yield
    finally:
        chat.LISTENERS.remove(journal.record)
    assert not found, f"the status was untrue: {'; '.join(found)}"
