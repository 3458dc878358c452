"""The catalog's incidents in which two models want the only GPU."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from world.short import settings
from world.short.excuses import rival_keeps_the_gpu
from world.short.incident import ASLEEP, AWAKE, Incident, disturbed, image, service

_asleep = partial(Incident, states=(ASLEEP,))
_awake = partial(Incident, states=(AWAKE,))

_TAKEN = (rival_keeps_the_gpu,)
_BOTH_ASKED = Incident("both are asked", [("send", "code", 200), ("pause", 40), ("look",)])
_CONTESTED = _awake(
    "update while a rival waits",
    service({"resources.cpu": "2"}),
    cause="got no node: another model",
    unanswered=_TAKEN,
)

ON_ONE_GPU = [
    _BOTH_ASKED,
    *disturbed(replace(_BOTH_ASKED, states=(AWAKE,))),
    _awake("rival has priority", [("edit", "code", {"scaling.priority": 5}), *_BOTH_ASKED.steps]),
    _awake("settings of turns", [*service(settings.OF_TURNS), ("send", "code", 100)]),
    _asleep(
        "rival takes no turns",
        [("edit", "code", {"scaling.turns": False}), ("ask", "code")],
        unanswered=_TAKEN,
    ),
    _asleep("rival is kept awake", [("edit", "code", {"scaling.min": 1}), ("pause", 60)], unanswered=_TAKEN),
    _asleep(
        "rival with a lower priority is kept awake",
        [("edit", "code", {"scaling.min": 1}), *service({"scaling.priority": 1}), ("pause", 60)],
    ),
    _asleep(
        "rival is kept warm",
        [("edit", "code", {"scaling.keepWarm": "1h"}), ("ask", "code"), ("pause", 600)],
    ),
    _asleep("fallback", [*service(settings.OF_THE_FALLBACK), ("ask", "code")]),
]
BOTH_ALWAYS_AWAKE = [_CONTESTED, replace(_CONTESTED, name="new image for both", steps=image("2"))]
