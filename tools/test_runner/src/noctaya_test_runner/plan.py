"""What `./dev test` runs, in which order, and what it builds in the background meanwhile."""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace


@dataclass(frozen=True)
class Step:
    """A tox environment. It starts `after` one of BUILDS. A long one runs `beside` the others."""

    name: str
    arguments: tuple[str, ...] = ()
    after: str = ""
    beside: bool = False
    exclusive: bool = False
    """Nothing runs beside it until it calls `noctaya_kit.plugin.share_cores` or ends."""

    @property
    def command(self) -> str:
        return shlex.join(("./dev", self.name, *self.arguments))

    @property
    def tox(self) -> tuple[str, ...]:
        return ("-m", "tox", "run", "-q", "-e", self.name, "--", *self.arguments)


KEDA = "KEDA"
CLUSTER = "the cluster's programs"
IMAGES = "images"
OLD_IMAGES = "images of earlier releases"
BUILDS = {
    KEDA: ("-m", "noctaya_parts", "build", "keda-operator"),
    CLUSTER: ("-m", "noctaya_parts", "build", "keda-adapter", "keda-webhooks", "kube-router"),
    IMAGES: ("-m", "noctaya_engine", "build"),
    OLD_IMAGES: ("-m", "noctaya_engine", "build", "--released"),
}
QUICK = ("-m", "not slow")
SUITES = ("promises", "api", "aggregate-scaler", "operator", "cli", "prewarm", "gateway")
VERDICT = (Step("check"), *(Step(name, QUICK) for name in SUITES))
"""What a plain `./dev test` runs. It needs no compiler and no root."""
ALL = (
    *map(Step, ("check", "promises", "api", "aggregate-scaler", "types", "prewarm")),
    # These have few short timers, so they run beside the last scenarios and the engines.
    *map(Step, ("apiserver", "charts", "packages", "operator", "security", "docs")),
    Step("kit", after=CLUSTER),
    Step("images", after=IMAGES),
    # These fill both cores by themselves, so they come last.
    *map(Step, ("gateway", "cli")),
    # A busy cluster has ten times the CPU weight of all tests together: a suite beside it would starve.
    Step("e2e", after=OLD_IMAGES, beside=True, exclusive=True),
    # These use one core or less. They fill the background, and run two at a time once the other steps end.
    Step("engines", beside=True),
    Step("wake", after=KEDA, beside=True),
    Step("agents", beside=True),
    Step("monitoring", after=KEDA, beside=True),
    Step("ui", beside=True),
    Step("demo", beside=True),
)
RELEASE = (
    *ALL,
    Step("autoscalers", after=CLUSTER, beside=True),
    Step("neighbours", after=KEDA, beside=True),
    # It waits for no build: with Docker and its registries, KEDA comes from its chart.
    Step("kind", beside=True, exclusive=True),
)
PARTS = {step.name: step for step in RELEASE}
PARTS["cluster"] = PARTS["e2e"]


def _whole(*names: str) -> tuple[Step, ...]:
    return tuple(PARTS[name] for name in names)


def _shards(name: str, step: Step, count: int) -> dict[str, tuple[Step, ...]]:
    """Divide a long step into the groups `name-1`, `name-2` and so on."""
    return {
        f"{name}-{number}": (replace(step, arguments=(*step.arguments, f"--shard={number}/{count}")),)
        for number in range(1, count + 1)
    }


GROUPS = {
    "command": _whole("check", "types", "promises", "api", "cli", "packages"),
    "services": _whole("operator", "gateway", "aggregate-scaler", "prewarm"),
    "manifests": _whole("apiserver", "charts", "security", "docs"),
    "keda": _whole("wake", "monitoring"),
    "clients": _whole("agents", "ui", "demo"),
    "tools": _whole("kit"),
    "images": _whole("images"),
    "kind": _whole("kind"),
    "neighbours": _whole("neighbours"),
    **_shards("engines", PARTS["engines"], 3),
    "autoscalers-1": (Step("autoscalers", ("-k", "request"), after=CLUSTER),),
    "autoscalers-2": (Step("autoscalers", ("-k", "not request"), after=CLUSTER),),
    **_shards("cluster", Step("e2e", ("-k", "not test_upgrade.py"), after=IMAGES), 4),
    "upgrades": (Step("e2e", ("-k", "test_upgrade.py"), after=OLD_IMAGES),),
}
"""RELEASE, divided for machines that run side by side. A group should take 40 minutes at most."""


def builds_for(steps: Sequence[Step]) -> list[str]:
    """BUILDS up to the last one that a step waits for: each needs those before it."""
    names = list(BUILDS)
    return names[: max((names.index(step.after) + 1 for step in steps if step.after), default=0)]
