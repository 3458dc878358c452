"""The catalog's setups in which somebody could wait for what can't come."""

from __future__ import annotations

from functools import partial

from world.search.manifests import GATEWAY
from world.short.excuses import (
    engine_ended,
    engine_hangs,
    fault_has_just_passed,
    gpu_is_away,
    nothing_can_come,
)
from world.short.incident import ASLEEP, AWAKE, Incident, Setup, damage

_asleep = partial(Incident, states=(ASLEEP,))
_awake = partial(Incident, states=(AWAKE,))

_ENGINE = {"lifecycle.preStopDrain": True, "lifecycle.engineDrains": True}
_PREWARMED = {"cache.prewarm": True}
_USUAL = {"engine": _ENGINE, "chat": _PREWARMED}
_SHARED = _USUAL | {GATEWAY: {}, "chat": _PREWARMED | {"labels.gateway": GATEWAY}}
_LLAMA_SERVER = {
    "container.image": "example.com/llamacpp:1",
    "container.args": ["--model", "{{ .Model.Path }}", "--slots", "--parallel", "1"],
}

_WAITING = [("send", "chat", 1), ("pause", 10)]
_IN_VAIN = (nothing_can_come, gpu_is_away)

_GATEWAYS_MOVE = [("drain_gateways",), ("pause", 10)]

# A check uncordons the node, which would end the drain.
_DRAIN = Incident(
    "drain while a request waits",
    [*_GATEWAYS_MOVE, ("cordon", "chat"), *_WAITING, ("drain", "chat"), ("pause", 30)],
    unanswered=_IN_VAIN,
    lasts=400,
    states=(ASLEEP,),
)
_DRAIN_UNDER_AN_ANSWER = _awake(
    "drain under an answer",
    [*_GATEWAYS_MOVE, ("send", "chat", 100), ("pause", 5), ("drain", "chat")],
    lasts=400,
)
_DRAIN_DURING_A_DOWNLOAD = _asleep(
    "gateways drained during a download", [*damage("empty"), *_WAITING, ("drain_gateways",)], restarts=False
)


def _deleted_in_a_wait(what: str) -> Incident:
    return _asleep(
        f"{what} deleted while a request waits",
        [("occupy", "chat"), *_WAITING, ("delete_and_restore", what), ("check",)],
        unanswered=(nothing_can_come,),
    )


_STREAMS = [("stream", "chat", 1), ("pause", 180)] * 4
_ON_LLAMA_SERVER = [
    _awake(
        "hangs under streams that stay",
        [("pause", 100), ("spoil_engine", "chat", "NEVER_ANSWERS"), *_STREAMS],
        cause="did not answer a test request",
        unanswered=(engine_hangs,),
    ),
    # The probe waits for the only slot, as any request would. The engine makes progress, and stays.
    _awake(
        "long prompt",
        [("pause", 100), ("stream", "chat", 900), ("pause", 900)],
        cause="did not answer a test request",
        restarts=False,
    ),
]

_ASKING = ("keep_asking", "chat", 1800)
_PASSING = [
    _awake(
        "driver is reinstalled",
        [("pause", 100), ("reinstall_driver", "chat", 900), ("lose", "Pod", "chat"), ("pause", 30), _ASKING],
        cause="node gpu-1.*accelerator",
        unanswered=(fault_has_just_passed,),
    ),
    _awake(
        "node reboots",
        [("reboot", "chat", 240), ("pause", 60), _ASKING],
        cause="NodeLost.*gpu-1",
        unanswered=(engine_ended, gpu_is_away),
    ),
]

_alone = partial(Setup, kinds=([],))
"""A setup without pairs. Its incidents take the whole model away or keep it busy, which hides a second."""

SETUPS = [
    _alone("one gateway", "one GPU", _USUAL, [_DRAIN, _DRAIN_UNDER_AN_ANSWER, _DRAIN_DURING_A_DOWNLOAD]),
    _alone(
        "two gateways",
        "two GPUs",
        _USUAL,
        [
            _DRAIN,
            _DRAIN_DURING_A_DOWNLOAD,
            _deleted_in_a_wait("chat"),
            _deleted_in_a_wait("namespace"),
            _awake("chat deleted under an answer", [("delete_and_restore", "chat")]),
        ],
    ),
    _alone("shared gateway", "one GPU", _SHARED, [_DRAIN, _deleted_in_a_wait("namespace")]),
    _alone(
        "llama-server",
        "one GPU",
        {"engine": _ENGINE | _LLAMA_SERVER, "chat": _PREWARMED | {"endpoint.stallTimeout": "2m"}},
        _ON_LLAMA_SERVER,
    ),
    Setup(
        "passing faults",
        "one GPU",
        _USUAL | {"chat": _PREWARMED | {"scaling.min": 1}},
        _PASSING,
    ),
]
