"""The catalog's incidents in which a model can't have the GPU beside its cache."""

from __future__ import annotations

from functools import partial

from world.short.excuses import engine_ended, gpu_is_away, hub_is_down
from world.short.incident import ASLEEP, AWAKE, Incident, service, weights

TWO = {"cache.maxCopies": 2}

_ASK = ("ask", "chat")
_SLEEP = ("pause", 1000)
_CORDON = ("cordon", "chat")
_TRAINING = ("occupy", "chat")
_MOVE = [_CORDON, _ASK]
"""The model gets a copy on the second node, and runs there. The first node is away until a check."""
_MOVE_BACK = [("check",), _SLEEP, _CORDON]
_TRAFFIC = [("send", "chat", 5), ("pause", 40)] * 4

# The fault outlasts the request that meets it, so only another node can answer.
_lasting = partial(Incident, lasts=600, states=(ASLEEP,))

WITH_ONE_COPY = [
    _lasting("GPU taken", [_TRAINING], unanswered=(gpu_is_away,)),
    _lasting("copies allowed while it waits", [_TRAINING, ("send", "chat", 1), ("pause", 30), *service(TWO)]),
    Incident("copies allowed", service(TWO), restarts=False, states=(AWAKE,)),
]
ON_LOCAL_DISKS = [
    _lasting("GPU taken after a new commit", [("push", "chat", "bad"), _TRAINING]),
    _lasting("each node cordoned in turn", [*_MOVE, *_MOVE_BACK, ("outage", "hub")]),
    _lasting("drain under traffic", [("drain", "chat"), *_TRAFFIC], states=(AWAKE,)),
    _lasting("node down", [("lose_node", 0), ("pause", 60)]),
    _lasting(
        "node down",
        [("lose_node", 0), ("pause", 60)],
        unanswered=(engine_ended,),
        states=(AWAKE,),
    ),
    _lasting("node of a copy removed", [*_MOVE, ("check",), _SLEEP, ("remove_node", "chat")]),
    _lasting("broken GPU", [("break_gpu", "chat")]),
    _lasting("new weights while a node is away", [*_MOVE, *weights("new"), ("pause", 200), *_MOVE_BACK]),
    _lasting(
        "rollback while a node is away",
        [*_MOVE, *weights("corrupt"), ("pause", 200), *_MOVE_BACK],
        cause="ended with exit code 1",
    ),
    _lasting("new weights while its node is away", [_CORDON, *weights("new")]),
    _lasting(
        "copy fails",
        [("outage", "hub"), _TRAINING],
        unanswered=(hub_is_down,),
    ),
    _lasting("no longer allowed", [*_MOVE, *service({"cache.maxCopies": None}), _SLEEP]),
    _lasting("GPU taken amid restarts", [("keep_restarting_operator", 8, 23), _TRAINING]),
    _lasting("GPU taken amid failing writes", [("fail_each_write_once",), _TRAINING]),
]
WITHOUT_A_POLICY = [
    _lasting("new weights while a node is away", [*_MOVE, *weights("new"), ("pause", 200), *_MOVE_BACK]),
    _lasting("new weights while its node is away", [_CORDON, *weights("new"), ("pause", 20)]),
    _lasting(
        "new weights while only a former copy has a node",
        [*_MOVE, *_MOVE_BACK, *weights("new"), ("pause", 20)],
    ),
]
WITH_ADAPTERS = [
    _lasting("retrained while a node is away", [*_MOVE, ("retrain", "chat", "sql", "good"), *_MOVE_BACK]),
]
IN_TURNS = [
    _lasting("second node joins", [("add_node", "gpu-2"), *[_ASK, ("ask", "code")] * 3]),
]
IN_ZONES = [
    _lasting("each zone sold out in turn", [("sell_out", "a"), _ASK, _SLEEP, ("sell_out", "b")]),
]
