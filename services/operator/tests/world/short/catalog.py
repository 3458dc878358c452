"""All edits and faults, each in the setup where it matters."""

from __future__ import annotations

from dataclasses import replace

from noctaya_api import names
from samples import OCI

from world.search.edits import DAY, HOURS, mounting, variants
from world.search.manifests import GATEWAY, KEEP
from world.search.meanwhile import replica_had_its_drain
from world.search.story import Changes
from world.short import copies, excuses, settings, turns, waits
from world.short.incident import (
    ASLEEP,
    AWAKE,
    Incident,
    Setup,
    damage,
    disturbed,
    gateway,
    image,
    runtime,
    service,
    weights,
)

_ENGINE = {"lifecycle.preStopDrain": True, "lifecycle.engineDrains": True, "podSecurity.level": "restricted"}
_PREWARMED = {"cache.prewarm": True, "cache.replace": True, "cache.kernels": True}
_GUARDED = _PREWARMED | {"updatePolicy": "Rollback"}
_COPIED = _GUARDED | copies.TWO
_USUAL = {"engine": _ENGINE, "chat": _GUARDED}
_SELECTED = {"labels.gateway": GATEWAY}
_SCALING = {"scaling.max": 2, "scaling.target": 1}
_TRUSTING = {"runtime.argsOverride": ["--trust-remote-code"]}
_TIME_SLICED = {"accelerator.sharing": {"timeSliced": True, "deviceMemory": "24Gi"}}
_REFUSED = {"runtime.name": "none"}
_RETRY = f"annotations.{names.ANNOTATION_RETRY_UPDATE}"

_CUT = (excuses.engine_ended,)
_NO_GPU = (excuses.gpu_is_away,)
_ONLY_REQUESTS_SHOW = (excuses.only_requests_show_it,)
_NO_WAY_BACK = (excuses.first_edit_cannot_work,)
_NO_WEIGHTS = (excuses.hub_is_down,)
_SLEEPS = (excuses.owner_keeps_it_asleep,)
_NO_KEYS = (excuses.keys_do_not_exist,)

_CRASHES = r"(ended with|last) exit code 1\b"
_NO_RUNTIME = "InferenceRuntime 'none' does not exist"
_NO_NODE = "no ready node with .* suits its selectors"

_NEW_IMAGE = Incident("new image", image("2"))
_NEW_WEIGHTS = Incident("new weights", weights("new"))
_CRASHING_IMAGE = Incident("crashing image", image("crashes"), cause=_CRASHES)
_MISSING_IMAGE = Incident("missing image", image("none"), cause="engine:none .*can't be pulled")
_FAILING_IMAGE = Incident("image that answers 500", image("500"), cause="status 500")
_MISSING_WEIGHTS = Incident("missing weights", weights("none"), cause="org/none does not exist")
_TOO_LARGE = Incident(
    "too many GPUs", service({"resources.accelerators": 2}), cause="needs 2 of nvidia.com/gpu"
)
_LOST_NODE = Incident("node down", [("lose_node", 0), ("pause", 60)], unanswered=_CUT, lasts=600)
_REMOVED_NODE = Incident("node removed", [("remove_node", "chat")], unanswered=_CUT)
_BROKEN_GPU = Incident("broken GPU", [("break_gpu", "chat")], states=(ASLEEP,))
_CUT_WEIGHTS = Incident("cut weights", damage("cut_weights"), restarts=False)
_UNLUCKY_UPDATE = Incident("update whose first start fails", [("fail_starts", 1), *image("2")], lasts=1200)
_LOAD = [("send", "chat", 200)] * 3


def _asleep(incident: Incident) -> Incident:
    """For an incident whose other state adds nothing to the other stories."""
    return replace(incident, states=(ASLEEP,))


def _awake(incident: Incident) -> Incident:
    return replace(incident, states=(AWAKE,))


def _unasked(incident: Incident) -> Incident:
    """Leave the operator the time to act before any request comes."""
    return replace(incident, steps=[*incident.steps, ("pause", 240), ("look",)])


_GOOD_UPDATES = [
    _NEW_IMAGE,
    _NEW_WEIGHTS,
    _asleep(Incident("weights in a bucket", service(settings.OF_THE_SOURCE))),
    _asleep(Incident("weights in a registry", service({"model.source": {"uri": OCI, "allowTags": True}}))),
    Incident("weights on a volume", service({"model.source": {"uri": "pvc://models/new"}})),
    Incident("settings of the service's Pod", service(settings.OF_THE_SERVICES_POD)),
    _awake(Incident("settings of the runtime's Pod", runtime(settings.OF_THE_RUNTIMES_POD))),
    _asleep(
        Incident("private image", [*service({"imagePullSecrets": [{"name": "registry"}]}), *image("private")])
    ),
    _awake(
        Incident(
            "reading ahead",
            [*runtime({"family": "vllm", "lifecycle.shell": True}), *service({"cache.readAhead": True})],
        )
    ),
    Incident("edit taken back", [*weights("new"), ("pause", 10), ("take_back",)]),
]
_BAD_UPDATES = [
    _CRASHING_IMAGE,
    _MISSING_IMAGE,
    _FAILING_IMAGE,
    _MISSING_WEIGHTS,
    _TOO_LARGE,
    Incident("image that fails only chats", image("fails-chats"), cause="chat/completions with status 500"),
    _asleep(
        Incident(
            "image without a chat template",
            image("no-template"),
            cause="chat/completions with status 400.*updatePolicy to Replace",
        )
    ),
    Incident("image that never loads", image("hangs"), cause="not ready within scaling.activationTimeout"),
    Incident("image that never answers", image("mute"), cause="did not answer a test request"),
    _asleep(
        Incident("image that fills the disk", image("fills-disk"), cause="low on resource: ephemeral-storage")
    ),
    _asleep(
        Incident(
            "unknown flag",
            service({"runtime.argsOverride": ["--max-modle-len"]}),
            cause="exit code 2; the engine refuses an argument",
        )
    ),
    _awake(Incident("too little memory", service({"resources.memory": "256Mi"}), cause="out of memory")),
    _awake(
        Incident(
            "missing ConfigMap",
            runtime({"podTemplate": mounting(configMap={"name": "none"})}),
            cause='configmap "none" not found',
        )
    ),
    Incident("missing runtime", service({"runtime.name": "none"}), cause=_NO_RUNTIME),
    _awake(
        Incident(
            "weights that kill the engine", weights("deadly"), cause="At a test request, the new engine ended"
        )
    ),
    _asleep(Incident("weights without their token", weights("gated"), cause="org/gated needs credentials")),
    _asleep(
        Incident("weights too large for the cache", weights("large"), cause="don't fit.*Raise cache.size")
    ),
]
_DAMAGE = [
    _CUT_WEIGHTS,
    Incident("emptied cache and a bad commit", [("push", "chat", "bad"), *damage("empty")], restarts=False),
    _asleep(
        Incident(
            "deleted weights and commit",
            [("push", "chat", "good"), ("drop_commits",), *damage("delete_weights")],
        )
    ),
    _asleep(
        Incident("rotten weights beside a patch", [*damage("patch"), *damage("rot_weights")], restarts=False)
    ),
    _asleep(Incident("cut kernels", damage("cut_kernels"), restarts=False)),
    _asleep(Incident("cut kernels of another user", damage("cut_private_kernels"), restarts=False)),
    Incident("lost PVC", damage("lose_claim")),
]
_FAULTS = [
    Incident("lost Pods", [("lose", "Pod", "chat"), ("pause", 30)]),
    Incident("lost Deployments", [("lose", "Deployment", "chat"), ("pause", 30)]),
    _asleep(Incident("lost Services", [("lose", "Service", "chat"), ("pause", 10)], restarts=False)),
    Incident("lost ScaledObject", [("lose", "ScaledObject", "chat")], restarts=False),
    Incident("lost Job", [("lose", "Job", "chat")], restarts=False),
    _asleep(Incident("Service edited by hand", [("tamper", "chat-backend")], restarts=False)),
    _asleep(Incident("hub and registry down", [("outage", "hub"), ("outage", "registry")], restarts=False)),
    Incident("KEDA down", [("outage", "keda"), ("pause", 5)], restarts=False),
    Incident("operator down", [("kill_operator", 60)], restarts=False),
    Incident("one start fails", [("fail_starts", 1)], states=(ASLEEP,)),
    _asleep(
        Incident(
            "load hangs until it is stopped",
            [("hang_load", "chat"), ("send", "chat", 1), ("pause", 170), ("look",), ("stop", "chat")],
        )
    ),
    Incident("crash", [("crash", "chat")], unanswered=_CUT, states=(AWAKE,)),
    replace(_LOST_NODE, cause="NodeLost.*gpu-1", unanswered=_CUT + _NO_GPU),
    replace(_BROKEN_GPU, cause="node gpu-1.*accelerator", unanswered=_NO_GPU),
]
_TROUBLED_UPDATES = [
    _UNLUCKY_UPDATE,
    _asleep(
        Incident(
            "update that fails twice",
            [*image("crashes"), ("ask", "chat"), ("pause", 2400)],
            cause=_CRASHES,
        )
    ),
    Incident(
        "update while the hub is down", [("outage", "hub"), *weights("new"), ("pause", 3600), ("rest",)]
    ),
    _awake(Incident("update while writes fail", [("api_errors", "patch", 500, 5), *image("2")])),
    *disturbed(_awake(_NEW_WEIGHTS)),
    *disturbed(_asleep(_CRASHING_IMAGE)),
    *disturbed(_asleep(_CUT_WEIGHTS)),
    _asleep(Incident("repair amid late Jobs", [("late_watch", "Job", 90), *damage("empty")])),
    _asleep(Incident("repair amid failing deletions", [("api_errors", "delete", 500, 3), *damage("empty")])),
    _asleep(Incident("update amid refusals", [("api_errors", "create", 403, 5), *weights("new"), ("rest",)])),
    Incident("update with a late watch", [("late_watch", "Pod", 90), *image("2")]),
    _asleep(
        Incident(
            "update tried again by hand", [*_UNLUCKY_UPDATE.steps, ("ask", "chat"), *service({_RETRY: "1"})]
        )
    ),
]
_BESIDE_THE_ENGINE = [
    Incident("settings of the endpoint", service(settings.OF_THE_ENDPOINT), restarts=False),
    _awake(Incident("settings of scaling", service(settings.OF_SCALING), restarts=False)),
    Incident("settings of the cache", service(settings.OF_THE_CACHE), restarts=False),
    Incident("settings beside the Pod", runtime(settings.BESIDE_THE_RUNTIMES_POD), restarts=False),
    Incident("policy removed", service({"updatePolicy": "Replace"}), restarts=False),
    _asleep(Incident("minimum", service({"scaling.min": 1}), restarts=False)),
    _awake(Incident("kept warm", service({"scaling.keepWarm": "20m"}), restarts=False)),
    Incident("schedule", service({"scaling.schedules": [HOURS | {"min": 1}]}), restarts=False),
    Incident(
        "schedule for sleep", service({"scaling.schedules": [DAY | {"asleep": True}]}), unanswered=_SLEEPS
    ),
    _asleep(
        Incident("kept awake for a time", service({KEEP: "awake until 2026-11-30T08:28:00Z"}), restarts=False)
    ),
    _awake(Incident("kept awake", service({KEEP: "awake"}), restarts=False)),
    Incident("kept asleep and released", [*service({KEEP: "asleep"}), ("pause", 120), ("look",), ("undo",)]),
    _awake(Incident("stopped", [("stop", "chat"), ("pause", 150), ("look",)])),
]
_BEGINS_TO_FAIL = Incident(
    "engine begins to answer 500",
    [("spoil_engine", "chat", "ANSWERS_500"), *[("send", "chat", 1), ("pause", 5)] * 4],
    unanswered=_ONLY_REQUESTS_SHOW,
    states=(AWAKE,),
)
_WITHOUT_A_POLICY = [
    _NEW_IMAGE,
    _NEW_WEIGHTS,
    replace(_CRASHING_IMAGE, unanswered=_NO_WAY_BACK),
    _asleep(replace(_MISSING_IMAGE, unanswered=_NO_WAY_BACK)),
    _asleep(replace(_FAILING_IMAGE, unanswered=_NO_WAY_BACK)),
    _asleep(_CUT_WEIGHTS),
    _asleep(
        Incident(
            "mistake corrected",
            [*image("crashes"), ("ask", "chat"), ("undo",), ("pause", 30)],
            unanswered=_NO_WAY_BACK,
        )
    ),
    _asleep(
        Incident(
            "runtime corrected in its sleep",
            [*image("crashes"), ("ask", "chat"), ("pause", 900), ("look",), *image("2"), ("look",)],
            unanswered=_NO_WAY_BACK,
        )
    ),
    Incident(
        "new weights without consent",
        service({"cache.replace": False, "model.source.uri": "hf://org/new"}),
        cause="was made for hf://org/model.*cache.replace",
    ),
    Incident("shared storage", service({"cache.strategy": "SharedPVC", "cache.storageClassName": "shared"})),
    _asleep(Incident("shared claim", service({"cache.strategy": "SharedPVC", "cache.claimName": "models"}))),
    Incident("cache for each replica", service({"cache": {"strategy": "PerReplica", "replace": True}})),
    _asleep(
        Incident(
            "runtime by vendor",
            [
                ("edit", "spare", {"vendor": "amd", "accelerator.resourceName": "amd.com/gpu"}),
                *service({"runtime": {"selector": {"vendor": ["nvidia"]}}}),
            ],
            restarts=False,
        )
    ),
    _awake(Incident("room for two replicas", service(_SCALING))),
    _asleep(
        Incident(
            "reserved field", service({"model": {"catalogRef": "model"}}), cause="catalogRef is reserved"
        )
    ),
    Incident(
        "replica replaced that never turned ready",
        [*runtime({"health.readiness.httpGet.port": 9}), ("send", "chat", 280), ("pause", 60), ("undo",)],
        unanswered=(replica_had_its_drain,),
        states=(ASLEEP,),
    ),
    Incident("policy added", service({"updatePolicy": "Verify"}), restarts=False),
    _asleep(
        Incident(
            "cold requests rejected",
            [*service({"endpoint.coldStart.mode": "reject"}), ("pause", 30)],
            unanswered=(excuses.owner_rejects_cold_requests,),
        )
    ),
    _asleep(
        Incident(
            "lost weights while the hub is down",
            [("outage", "hub"), *damage("empty")],
            cause="could not be downloaded: hf://org/model: status 429",
            unanswered=_NO_WEIGHTS,
            lasts=900,
        )
    ),
    _BEGINS_TO_FAIL,
    *disturbed(_BEGINS_TO_FAIL),
    Incident(
        "engine hangs",
        [
            *service({"endpoint.stallTimeout": "2m"}),
            ("pause", 120),
            ("spoil_engine", "chat", "NEVER_ANSWERS"),
            ("give_up", "chat", 6),
        ],
        cause="did not answer a test request",
        states=(AWAKE,),
    ),
]
_KEYS_CHANGED = Incident(
    "new keys", [*service({"endpoint.authentication": settings.NEW_KEYS}), ("pause", 30)], restarts=False
)
_EMPTIED_KEYS = Incident(
    "Secret emptied for a time",
    [("empty_secret", "keys"), ("pause", 300), ("rest",)],
    cause="finds no API key.*keys",
    restarts=False,
    states=(ASLEEP,),
)
_ACCESS = [
    _KEYS_CHANGED,
    *disturbed(_awake(_KEYS_CHANGED)),
    _EMPTIED_KEYS,
    _asleep(
        Incident("made public", [*service({"endpoint": {"public": True}}), ("pause", 30)], restarts=False)
    ),
    Incident(
        "misspelt key",
        service({"endpoint.authentication.secretRef.key": "keyz"}),
        cause="finds no API key.*keyz",
        unanswered=_NO_KEYS,
    ),
    _asleep(Incident("lost Secret", [("lose_secret", "keys")], restarts=False)),
    Incident(
        "key and name of the engine",
        service(
            {"endpoint.engineKeyRef": settings.NEW_KEYS["secretRef"], "model.servedNames": ["org/model"]}
        ),
    ),
    Incident(
        "trust withdrawn by a bad edit",
        service({"runtime.argsOverride": ["--max-modle-len"]}),
        cause="exit code 2.*no rollback",
        unanswered=_NO_WAY_BACK,
    ),
    _asleep(
        Incident(
            "trust withdrawn by a refused edit",
            service(_REFUSED | {"runtime.argsOverride": None}),
            cause=_NO_RUNTIME,
            unanswered=_NO_WAY_BACK,
        )
    ),
    Incident(
        "confined to absent kinds",
        runtime({"accelerator.nodeSelectorIn": {"card": ["l4", "a10g"]}}),
        cause=f"{_NO_NODE}.*nodeSelectorIn",
        unanswered=_NO_WAY_BACK,
    ),
    Incident(
        "confined to no node",
        runtime({"accelerator.nodeSelector": {"pool": "none"}}),
        cause=f"{_NO_NODE}.*nodeSelector,",
        unanswered=_NO_WAY_BACK,
    ),
]
_OTHER_SERVICES = {
    "matchLabels": {"gateway": GATEWAY},
    "matchExpressions": [{"key": "tier", "operator": "Exists"}],
}
_BEHIND_A_GATEWAY = [
    Incident("new keys", [*gateway({"authentication": settings.NEW_KEYS}), ("pause", 90)], restarts=False),
    _awake(Incident("settings of the gateway", gateway(settings.OF_THE_GATEWAY), restarts=False)),
    _awake(Incident("no longer selected", gateway({"serviceSelector": _OTHER_SERVICES}), restarts=False)),
    Incident(
        "leaves and comes back", [*service({"labels.gateway": None}), ("check",), ("undo",)], restarts=False
    ),
    _EMPTIED_KEYS,
    _asleep(
        Incident("long sleep", [("pause", 1800), ("lose", "Pod", GATEWAY), ("pause", 900)], restarts=False)
    ),
    _asleep(_CUT_WEIGHTS),
    _awake(_NEW_WEIGHTS),
    Incident("gateway deleted", [("delete_gateway",)], restarts=False),
    _asleep(_FAILING_IMAGE),
]
_ADAPTERS = [
    Incident("base that takes no adapters", weights("no-lora"), cause=_CRASHES),
    Incident("adapters swapped", service({"variants": variants(sql="law", law="sql")})),
    _awake(Incident("adapter removed", service({"variants": variants(sql="sql")}))),
    Incident("adapter of a larger rank", [("retrain", "chat", "sql", "larger")]),
    Incident("broken adapter", [("retrain", "chat", "sql", "broken")], restarts=False),
    Incident("refused adapter", [("retrain", "chat", "sql", "refused")], restarts=False),
    _asleep(
        Incident("base that they don't fit", weights("other"), unanswered=(excuses.adapter_does_not_fit,))
    ),
    _asleep(
        Incident(
            "adapter removed by a refused edit",
            service(_REFUSED | {"updatePolicy": None, "variants": variants(sql="sql")}),
            cause=_NO_RUNTIME,
        )
    ),
]
_RETRY_IS_DUE = Incident(
    "retry is due while it serves",
    [*image("crashes"), ("pause", 1200)],
    cause=_CRASHES,
    states=(AWAKE,),
)
_ON_TWO_NODES = [
    _asleep(_LOST_NODE),
    _awake(replace(_LOST_NODE, cause="until Kubernetes detaches", unanswered=(*_CUT, excuses.disk_is_held))),
    _BROKEN_GPU,
    _awake(_NEW_WEIGHTS),
]
_ON_TWO_GPUS = [
    _unasked(_NEW_IMAGE),
    _unasked(_FAILING_IMAGE),
    _asleep(_unasked(_NEW_WEIGHTS)),
    _awake(Incident("load", [*_LOAD, ("pause", 120), ("look",)])),
    _awake(
        Incident(
            "time slices",
            [*runtime(_TIME_SLICED), *image("2")],
        )
    ),
]
_ONE_FAILS = Incident(
    "one of them answers 500",
    [("spoil_engine", "chat", "ANSWERS_500"), *[("send", "chat", 5), ("send", "chat", 5), ("pause", 20)] * 6],
    unanswered=_ONLY_REQUESTS_SHOW,
    states=(AWAKE,),
)
_SHARE = Incident(
    "larger share",
    [
        *runtime({"accelerator.sharing.method": "HAMi", "accelerator.sharing.memoryFactor": 1}),
        *service({"resources.fraction": {"memory": "12Gi", "cores": 50}}),
    ],
)
_QUEUE = Incident(
    "missing queue",
    runtime({"accelerator.scheduler": {"name": "volcano", "queue": "none"}}),
    cause="Volcano queue none does not exist",
    unanswered=_NO_WAY_BACK,
)
_BEYOND_THE_QUOTA = _awake(replace(_TOO_LARGE, cause="exceeded quota: accelerators.*gpu=2"))
_BEYOND_THE_QUEUE = _awake(replace(_TOO_LARGE, cause="quota leaves no room .*queue team"))
_PINNED = _GUARDED | {"scaling.min": 1}
_STRANDED = replace(_REMOVED_NODE, steps=[*service({"cache.replaceStranded": True}), *_REMOVED_NODE.steps])
_UNPROVABLE = Incident("more CPU", service({"resources.cpu": "2"}), lasts=300, states=(AWAKE,))


def _pinned_on(tag: str) -> dict[str, Changes]:
    return {"engine": _ENGINE | {"container.image": f"example.com/engine:{tag}"}, "chat": _PINNED}


SETUPS = [
    Setup(
        "Rollback",
        "one GPU",
        _USUAL,
        [*_DAMAGE, *_FAULTS, *_GOOD_UPDATES, *_BAD_UPDATES, *_TROUBLED_UPDATES, *_BESIDE_THE_ENGINE],
        kinds=(_DAMAGE, _FAULTS + _BESIDE_THE_ENGINE, _GOOD_UPDATES + _BAD_UPDATES),
    ),
    Setup("Replace", "one GPU", _USUAL | {"chat": _PREWARMED}, _WITHOUT_A_POLICY),
    Setup(
        "Verify",
        "two GPUs",
        _USUAL | {"chat": _PREWARMED | _SCALING | {"updatePolicy": "Verify"}},
        _ON_TWO_GPUS,
    ),
    Setup(
        "access",
        "one GPU",
        _USUAL | {"chat": _GUARDED | _TRUSTING | {"endpoint.authentication": settings.KEYS}},
        _ACCESS,
    ),
    Setup(
        "LLMGateway",
        "one GPU",
        _USUAL | {GATEWAY: {"authentication": settings.KEYS}, "chat": _GUARDED | _SELECTED},
        _BEHIND_A_GATEWAY,
    ),
    Setup(
        "turns",
        "one GPU",
        {GATEWAY: {}, "chat": _SELECTED, "code": _SELECTED | {"model.source.uri": "hf://org/other"}},
        turns.ON_ONE_GPU,
    ),
    Setup(
        "adapters",
        "one GPU",
        _USUAL | {"chat": _GUARDED | {"variants": variants(sql="sql", law="law")}},
        _ADAPTERS,
    ),
    Setup("network disks", "two nodes", _USUAL, _ON_TWO_NODES),
    Setup(
        "local disks",
        "two nodes with disks",
        _USUAL,
        [
            _STRANDED,
            replace(_BROKEN_GPU, unanswered=_NO_GPU),
            _asleep(replace(_LOST_NODE, unanswered=_NO_GPU)),
            *copies.WITH_ONE_COPY,
        ],
    ),
    Setup("copies", "two nodes with disks", _USUAL | {"chat": _COPIED}, copies.ON_LOCAL_DISKS),
    Setup(
        "copies without a policy",
        "two nodes with disks",
        _USUAL | {"chat": _PREWARMED | copies.TWO},
        copies.WITHOUT_A_POLICY,
    ),
    Setup(
        "copies with adapters",
        "two nodes with disks",
        _USUAL | {"chat": _COPIED | {"variants": variants(sql="sql")}},
        copies.WITH_ADAPTERS,
    ),
    Setup("copies in turns", "one GPU", _USUAL | {"chat": _COPIED, "code": _COPIED}, copies.IN_TURNS),
    Setup("copies in zones", "rented in two zones", _USUAL | {"chat": _COPIED}, copies.IN_ZONES),
    Setup(
        "HostPath", "two nodes", {"chat": _GUARDED | {"cache.strategy": "HostPath"}}, [_asleep(_REMOVED_NODE)]
    ),
    Setup(
        "PerReplica",
        "two nodes",
        {"chat": {"cache.strategy": "PerReplica"}},
        [_awake(_LOST_NODE), _asleep(replace(_MISSING_WEIGHTS, unanswered=_NO_WAY_BACK))],
    ),
    Setup(
        "no prewarm",
        "one GPU",
        {"chat": {"updatePolicy": "Rollback", "cache.replace": True}},
        [
            _asleep(_NEW_WEIGHTS),
            _asleep(Incident("new commit", [("push", "chat", "good")])),
            Incident("prewarm turned on", service({"cache.prewarm": True})),
        ],
    ),
    Setup("always awake", "one GPU", _USUAL | {"chat": _PINNED}, [_awake(_UNLUCKY_UPDATE)]),
    Setup("always awake with room", "two nodes", _USUAL | {"chat": _PINNED}, [_RETRY_IS_DUE]),
    Setup(
        "always awake on slices",
        "two GPUs",
        {"engine": _ENGINE | _TIME_SLICED, "chat": _PINNED},
        [_RETRY_IS_DUE],
    ),
    Setup(
        "two always awake",
        "one GPU",
        _USUAL | {"chat": _PINNED, "code": _PINNED},
        turns.BOTH_ALWAYS_AWAKE,
    ),
    Setup(
        "two replicas",
        "two nodes",
        _USUAL | {"chat": {"cache.strategy": "None", "scaling.min": 2, "scaling.max": 2}},
        [_ONE_FAILS, *disturbed(_ONE_FAILS)],
    ),
    Setup(
        "engine that refuses probes",
        "one GPU",
        _pinned_on("refuses-probes"),
        [replace(_UNPROVABLE, cause="test request .*with status 400")],
    ),
    Setup(
        "engine that fails probes",
        "one GPU",
        _pinned_on("fails-probes"),
        [replace(_UNPROVABLE, cause="test request with status 500")],
    ),
    Setup(
        "engine that ignores probes",
        "one GPU",
        _pinned_on("ignores-probes"),
        [replace(_UNPROVABLE, cause="did not answer a test request", lasts=7200)],
    ),
    Setup("rented GPUs", "rented GPUs", _USUAL, [_NEW_IMAGE]),
    Setup("quota", "quota", _USUAL, [_awake(_NEW_IMAGE), _BEYOND_THE_QUOTA]),
    Setup("HAMi", "HAMi", _USUAL, [_SHARE]),
    Setup("Kueue", "Kueue", _USUAL, [_awake(_NEW_IMAGE), _BEYOND_THE_QUEUE]),
    Setup("Volcano", "Volcano", _USUAL, [_awake(_NEW_IMAGE), _QUEUE]),
    *waits.SETUPS,
]
