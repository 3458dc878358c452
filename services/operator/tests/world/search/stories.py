"""How Hypothesis makes up a story: services with a mix of features, and then rounds of edits and damage."""

from __future__ import annotations

from hypothesis import strategies as st
from noctaya_kit.simulation.search import drawn_from
from samples import OCI

from world.search.edits import MEANINGFUL, edits_of
from world.search.manifests import GATEWAY, SERVICES, Manifests, changed
from world.search.sites import SECRETS, SITES
from world.search.stage import first_manifests
from world.search.story import Changes, Step, Story

STEPS = 30
LONG_ANSWER = 280
"""Outlasts a drain."""
LONG_OUTAGE = 3600
"""Outlasts the retries of a Job."""
_OBSERVATIONS: list[list[Step]] = [[("check",)], [("check",), ("rest",)], [("rest",), ("check",)]]
_DAMAGE = ["empty", "delete_weights", "cut_weights", "rot_weights", "cut_kernels", "lose_claim"]
_PREWARMED = {"cache.prewarm": True, "cache.replace": True}
_SERVICE_FEATURES: list[list[Changes]] = [
    [{"updatePolicy": policy} for policy in ("Rollback", "Verify", "Rollback", "Verify", "Replace")],
    [
        {},
        _PREWARMED,
        _PREWARMED | {"cache.maxCopies": 2},
        _PREWARMED | {"cache.strategy": "SharedPVC", "cache.storageClassName": "shared"},
        _PREWARMED | {"cache.strategy": "HostPath"},
        {"cache.strategy": "PerReplica"},
        {"cache.strategy": "None"},
    ],
    [
        {},
        {"model.source": {"uri": "hf://org/new"}},
        {"model.source": {"uri": "hf://org/other"}},
        {"model.source": {"uri": "hf://org/gated", "secretRef": {"name": "hub"}}},
        {"model.source": {"uri": "s3://bucket/model", "secretRef": {"name": "s3"}}},
        {"model.source": {"uri": "pvc://models/model"}},
        {"model.source": {"uri": OCI}},
    ],
    [{}, {}, {}, {"scaling.min": 1}, {"scaling.max": 2, "scaling.target": 1}, {"scaling.keepWarm": "30m"}],
    [{}, {}, {"endpoint.authentication": MEANINGFUL["authentication"][0]}],
    [{}, {"cache.kernels": True}],
    [{}, {}, {}, {"runtime.argsOverride": ["--trust-remote-code"]}],
    [{}, {}, *({"variants": each} for each in MEANINGFUL["variants"][:2])],
]
_RUNTIME_FEATURES: list[list[Changes]] = [
    [{}, {"lifecycle.preStopDrain": True, "lifecycle.engineDrains": True}],
    [{}, {"podSecurity.level": "restricted"}],  # lets the engine keep kernels beside prewarmed weights
    [{}, {"accelerator.nodeSelector": {"pool": "gpu"}}],
    [{}, {}, {}, *({"podTemplate": each} for each in MEANINGFUL["podTemplate"][:2])],
    [
        {},
        {},
        {"container.env": MEANINGFUL["container.env"][1]},
        {"container.env": MEANINGFUL["container.env"][0], "container.args": MEANINGFUL["container.args"][1]},
    ],
]


def _step(name: str, *choices: list[object]) -> st.SearchStrategy[Step]:
    return st.tuples(st.just(name), *map(st.sampled_from, choices))


def _faults(services: list[str]) -> st.SearchStrategy[Step]:
    return st.one_of(
        _step("lose", ["Pod", "Deployment", "Service", "ScaledObject", "Job"], services),
        _step("lose_secret", list(SECRETS)),
        _step("lose_node", [0, 1]),
        _step("outage", ["hub", "registry", "keda"]),
        _step("fail_starts", [1, 2]),
        _step("crash", services),
        _step("api_errors", ["patch", "create", "delete", "get", "list"], [500, 429], [1, 5]),
        _step("late_watch", ["Pod", "Deployment", "Job", "LLMService", "ScaledObject"], [10, 90]),
        _step("kill_operator", [0, 20, 600]),
        _step("damage", services, [*_DAMAGE, "patch"]),
        _step("break_gpu", services),
        _step("cordon", services),
        _step("drain", services),
        _step("occupy", services),
    )


def _everyday(services: list[str]) -> st.SearchStrategy[Step]:
    return st.one_of(
        _step("send", services, [1, 100, LONG_ANSWER]), _step("ask", services), _step("pause", [10, 40, 600])
    )


@st.composite
def _mix(draw: st.DrawFn, features: list[list[Changes]]) -> Changes:
    return {path: value for choices in features for path, value in draw(st.sampled_from(choices)).items()}


@st.composite
def _round(draw: st.DrawFn, manifests: Manifests, services: list[str], favourites: list[str]) -> list[Step]:
    """Draw an edit or two among other steps, and note them in `manifests`."""
    edits = []
    for _ in range(draw(st.sampled_from([1, 1, 2]))):
        before = dict(manifests)
        name = draw(st.sampled_from([*services, "engine"] * 4 + [GATEWAY] * (GATEWAY in manifests)))
        changes = draw(edits_of(manifests[name], favourites))
        manifests[name] = changed(manifests[name], changes)
        edits.append(("edit", name, changes))
    others = [draw(_everyday(services)) for _ in range(draw(st.sampled_from([0, 1, 2])))]
    others += [draw(_faults(services)) for _ in range(draw(st.sampled_from([0, 0, 1, 2])))]
    in_order = iter(edits)
    steps = [step or next(in_order) for step in draw(st.permutations([()] * len(edits) + others))]
    match draw(st.sampled_from(["plain", "in use", "in use", "outage", "regret"])):
        case "in use":
            name = draw(st.sampled_from(services))
            return [("ask", name), *(("send", each, LONG_ANSWER) for each in services), *steps]
        case "outage":
            return [draw(_step("outage", ["hub", "hub", "registry", "keda"])), *steps, ("pause", LONG_OUTAGE)]
        case "regret":
            manifests.update(before)
            return [*steps, draw(_step("pause", [10, 40, 600])), ("take_back",)]
    return steps


@st.composite
def _damage_round(draw: st.DrawFn, services: list[str]) -> list[Step]:
    """Draw damage that a service meets awake or asleep, while its source may have changed or be down."""
    name = draw(st.sampled_from(services))
    good, bad = ("push", name, "good"), ("push", name, "bad")
    request = ("send", name, LONG_ANSWER)
    parts = [
        [[("pause", LONG_OUTAGE)], [("pause", LONG_OUTAGE)], [("ask", name), request]],
        [[], [good], [bad], [good, ("drop_commits",)], [("damage", name, "patch")]],
        [*([("damage", name, how)] for how in _DAMAGE), [("break_gpu", name)]],
        [
            [],
            [request],
            [request, draw(_step("pause", [10, 40])), draw(_faults(services))],
            [("outage", "hub"), request, draw(_step("pause", [600, LONG_OUTAGE]))],
        ],
    ]
    return [step for choices in parts for step in draw(st.sampled_from(choices))]


@st.composite
def _adapter_round(draw: st.DrawFn, name: str) -> list[Step]:
    """Draw a change of adapters, with requests right behind it."""
    edits = [{"variants": each} for each in (None, *MEANINGFUL["variants"])]
    change = _step("retrain", [name], ["sql"], ["good", "broken", "larger"]) | _step("edit", [name], edits)
    before = _everyday([name]) | _step("pause", [LONG_OUTAGE])
    return [draw(before), draw(change), ("send", name, 1)]


@st.composite
def stories(draw: st.DrawFn, length: int = STEPS) -> Story:
    """Most rounds end with an undo, since one lasting mistake would excuse every later failure."""
    services = list(SERVICES[: draw(st.sampled_from([1, 1, 1, 2]))])
    objects = {"engine": draw(_mix(_RUNTIME_FEATURES))}
    selected = {}
    if draw(st.sampled_from([False, True, len(services) > 1])):
        objects[GATEWAY] = draw(st.sampled_from([{}, {"authentication": MEANINGFUL["authentication"][1]}]))
        selected = {"labels.gateway": GATEWAY}
    objects |= {name: draw(_mix(_SERVICE_FEATURES)) | selected for name in services}
    for service in map(objects.get, services):
        if service.get("cache.strategy") == "HostPath":
            objects["engine"].pop("podSecurity.level", None)  # which would refuse it
        uri = service.get("model.source", {}).get("uri", "")
        if uri.startswith("pvc"):
            service.pop("cache.maxCopies", None)
        needs_cache = uri.startswith(("s3", "oci"))
        if needs_cache and service.get("cache.strategy") == "None":
            del service["cache.strategy"]
    story = Story(draw(st.sampled_from(list(SITES))), objects, [])
    manifests = first_manifests(story)
    favourites = [draw(st.sampled_from(list(MEANINGFUL))) for _ in range(4)]
    while len(story.steps) < length:
        for name in services:
            if "variants" in objects[name]:
                story.steps.extend(draw(_adapter_round(name)))
        if draw(st.booleans()):
            story.steps.extend([*draw(_damage_round(services)), ("check",)])
        story.steps.extend(draw(_round(manifests, services, favourites)))
        story.steps.extend(draw(st.sampled_from(_OBSERVATIONS)))
        if draw(st.sampled_from([True, True, False])):
            story.steps.append(("undo",))
            manifests = first_manifests(story)
    del story.steps[length:]
    return story


def story_of(number: int, length: int = STEPS) -> Story:
    return drawn_from(stories(length), number)
