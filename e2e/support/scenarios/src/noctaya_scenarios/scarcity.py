"""Models behind one LLMGateway that share a single accelerator."""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_kit import Object
from noctaya_kit.repetition import repeating

from noctaya_scenarios.chat import Client
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import WAKE_SECONDS, Scene

ANSWER_SECONDS: Final = 400


class Run(NamedTuple):
    """A period in which one model answered, from its first token to its last."""

    began: float
    ended: float
    model: str


@contextmanager
def offered(scene: Scene, resource: str, count: int, node: str = "") -> Iterator[str]:
    """Give one node, by default the first, this much of a resource. Yields the node's name."""
    node = node or scene.api.items("/api/v1/nodes")[0]["metadata"]["name"]
    scene.api.merge(f"/api/v1/nodes/{node}/status", {"status": {"capacity": {resource: str(count)}}})
    try:
        yield node
    finally:
        scene.api.merge(f"/api/v1/nodes/{node}/status", {"status": {"capacity": {resource: None}}})


@contextmanager
def accelerators(scene: Scene, count: int = 1) -> Iterator[str]:
    """Give one node accelerators of a kind that no other scenario uses. Yields a runtime that takes one."""
    resource = f"noctaya.io/{scene.namespace}"
    with offered(scene, resource, count):
        yield scene.runtime(vllm=True, spec={"accelerator": {"resourceName": resource}})


def sleeping_models(
    scene: Scene, runtime: str, scaling: Mapping[str, Object], *, memory: Mapping[str, str] | None = None
) -> Client:
    """Create services behind one URL, each with its `scaling`. Without turns, they would run for an hour.

    `memory` has the fraction of a device that each asks for.
    """
    scene.apply(names.API_VERSION, names.LLMGATEWAY_KIND, "models", spec={"drainTimeout": "30s"})
    times = {"scaleDownStabilization": "1h", "drainTimeout": "30s", "activationTimeout": "5m"}
    for name, own in scaling.items():
        resources = {"fraction": {"memory": memory[name]}} if memory else None
        scene.create(name, **service_spec(runtime, scaling=times | own, resources=resources))
    for name in scaling:
        scene.await_condition("Ready", "True", "ScaledToZero", name)
    scene.await_members(scaling)
    return scene.await_reach("models")


@contextmanager
def one_accelerator(scene: Scene, models: Sequence[str], **scaling: str) -> Iterator[Client]:
    """Create sleeping models with the same `scaling` that share one accelerator."""
    with accelerators(scene) as runtime:
        yield sleeping_models(scene, runtime, dict.fromkeys(models, scaling))


def gives(scene: Scene, name: str) -> bool:
    """Whether the operator has told this service to yield."""
    return names.ANNOTATION_TURN in scene.scaled_object(name)["metadata"].get("annotations", {})


def await_giving(scene: Scene, name: str) -> None:
    scene.until(lambda: gives(scene, name), within=WAKE_SECONDS, what=f"{name} yields")


def contend(scene: Scene, client: Client, models: Sequence[str], *, runs: int) -> list[Run]:
    """Two clients per model send requests without a pause until `runs` runs are over."""
    answers: list[Run] = []

    def ask(model: str) -> None:
        answer = client.stream(model=model, tokens=30).result(ANSWER_SECONDS)
        assert answer.whole, answer
        answers.append(Run(answer.first_token_at, answer.ended_at, model))

    def so_far() -> list[Run]:
        groups = [list(group) for _, group in groupby(sorted(answers), lambda answer: answer.model)]
        return [group[0]._replace(ended=group[-1].ended) for group in groups]

    with repeating(*(partial(ask, model) for model in (*models, *models))) as failed:
        scene.until(
            lambda: len(so_far()) > runs or failed.is_set(), within=2 * ANSWER_SECONDS, what="all runs"
        )
    return so_far()[:runs]
