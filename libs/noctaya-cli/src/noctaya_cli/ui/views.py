"""What the page reads: the JSON of `status`, `explain` and `usage`, with the words that their text has."""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any, Final

from noctaya_api.v1alpha1.llmservice_status import StandbyState

from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.text.first_request import curl_arguments
from noctaya_cli.text.status_text import state_text
from noctaya_cli.text.terminal import plain
from noctaya_cli.views import explain, status
from noctaya_cli.views.cache_copies import unfinished_copies
from noctaya_cli.views.memory import memory_json
from noctaya_cli.views.next_sleep import next_sleep, sleep_text
from noctaya_cli.views.service_view import ServiceView
from noctaya_cli.views.state import State
from noctaya_cli.views.variants import (
    tally,
    worst_first,
)
from noctaya_cli.views.waterfall import Waterfall

LOG_LINES: Final = 300


def fleet(control: Control) -> dict[str, Any]:
    """All services, problems first, and the memory of a run's devices."""
    found, now = control.fleet(), control.now()
    views = status.problems_first(found.services)
    rows = status.json_of(
        replace(found, services=views, memory=()), now=now
    )  # the page gets each device once
    services = [
        {
            **row,
            "label": _label(control, each.name),
            "note": _note(each, now),
            "variants": [{"name": variant.name, "state": variant.state} for variant in each.variants],
            "kept": each.kept(now),
            "stopping": each.stopping,
            "deviceWait": _device_wait(each) if found.memory else "",
        }
        for each, row in zip(views, rows, strict=True)
    ]
    remarks = [
        f"gateway {gateway.namespace}/{gateway.name}: {problem.text}"
        for gateway in found.gateways
        for problem in gateway.problems
    ]
    return {
        "now": now.isoformat(),
        "services": services,
        "addresses": _addresses(found),
        "memory": memory_json(found.memory),
        "remarks": list(filter(None, [found.remark, *remarks])),
        "problems": list(found.file_problems),
        "empty": found.empty,
    }


def service(control: Control, name: str) -> dict[str, Any]:
    """One service, with the bars of its last start and a line for each thing that is going on."""
    found = control.explain(name)
    view, picture = found.service, found.picture
    label = _label(control, view.name)
    return {
        **explain.json_of(found),
        "facts": explain.facts_of(found),
        "oldLog": [plain(line) for line in view.repair.old_log] if view.repair else [],
        "variants": [
            each.json | {"source": each.source, "trouble": each.trouble}
            for each in worst_first(view.variants)
        ],
        "example": f"curl {curl_arguments(label, view.task, url=view.url, keyed=False)}",
        "start": picture and _start(picture, found.meanings),
    }


def stop(control: Control, name: str, token: str) -> dict[str, Any]:
    """The progress of the stop that `token` names."""
    message, done = control.stop_progress(name, token)
    return {"message": message, "done": done}


def log(control: Control, name: str, *, failed: bool) -> dict[str, Any]:
    """The last lines of the engines, or of the last start that failed."""
    remarks: list[str] = []
    found = control.logs(name, follow=False, tail=LOG_LINES, failed=failed, remark=remarks.append)
    lines, shown = [], ""
    for replica, line in deque(found, maxlen=LOG_LINES):
        if replica != shown:
            shown = replica
            lines.append(plain(f"==> {replica} <=="))
        lines.append(plain(line))
    return {"lines": lines, "remarks": remarks}


def _label(control: Control, name: str) -> str:
    """Name a service as clients' lists of models do."""
    written = control.run.state.written_names if isinstance(control, LocalControl) else {}
    return written.get(name, name)


def _addresses(found: status.Fleet) -> list[dict[str, str]]:
    """List the URLs that models share: a run's, or those of a cluster's gateways."""
    if found.address:
        return [{"label": "URL of all models", "url": found.address}]
    return [
        {"label": f"URL of the gateway {gateway.namespace}/{gateway.name}", "url": gateway.url}
        for gateway in found.gateways
        if gateway.url != "-"
    ]


def _note(view: ServiceView, now: datetime) -> str:
    """Say the one thing that matters most about a service, beside its state."""
    if view.problem is not None:
        return view.failure.message if view.failure else view.problem.text
    notes = view.notes(now) + unfinished_copies(view.stored)
    if view.update and view.update.is_pending:
        notes.append(f"update: {view.update.message}")
    if any(each.trouble for each in view.variants):
        notes.append(f"variants: {tally(view.variants)}")
    if notes:
        return "; ".join(notes)
    if (kept := view.kept(now)) != "-":
        return f"kept {kept}"
    if view.uses_fallback:
        return f"requests go to its fallback {view.fallback}"
    if (sleep := next_sleep(view, now)) is None or sleep.at == math.inf or sleep.is_never:
        return ""
    text = sleep_text(sleep, now)
    return text if text.startswith((State.STANDBY, State.ASLEEP)) else f"sleeps {text}"


def _device_wait(view: ServiceView) -> str:
    return state_text(view.standby) if view.standby.get("state") == StandbyState.WAITING else ""


def _start(picture: Waterfall, meanings: Mapping[str, str]) -> dict[str, Any]:
    return {
        "id": picture.activation_id,
        "title": picture.summary,
        "seconds": picture.total,
        "failed": picture.failed and not picture.called_off,
        "goingOn": picture.going_on,
        "remarks": list(filter(None, [picture.note, *picture.remarks])),
        "bars": [
            {
                "label": bar.label,
                "meaning": meanings.get(bar.phase, ""),
                "begin": bar.begin,
                "seconds": bar.seconds,
                "unfinished": bar.going_on,
            }
            for bar in picture.bars
        ],
    }
