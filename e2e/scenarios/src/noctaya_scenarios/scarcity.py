"""Models behind one LLMGateway that share a single accelerator."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import groupby
from typing import Final, NamedTuple

from noctaya_api import names
from noctaya_kit.repetition import repeating

from noctaya_scenarios.chat import Client
from noctaya_scenarios.manifests import service_spec
from noctaya_scenarios.scene import Scene

ANSWER_SECONDS: Final = 400


class Run(NamedTuple):
    """A period in which one model answered, from its first token to its last."""

    began: float
    ended: float
    model: str


@contextmanager
def one_accelerator(scene: Scene, models: Sequence[str], **scaling: str) -> Iterator[Client]:
    """Create sleeping models. Without turns, each would keep the accelerator for an hour."""
    resource = f"noctaya.io/{scene.namespace}"
    node = f"/api/v1/nodes/{scene.api.items('/api/v1/nodes')[0]['metadata']['name']}/status"
    scene.api.merge(node, {"status": {"capacity": {resource: "1"}}})
    try:
        scene.apply(names.API_VERSION, names.LLMGATEWAY_KIND, "models", spec={"drainTimeout": "30s"})
        runtime = scene.runtime(vllm=True, spec={"accelerator": {"resourceName": resource}})
        times = {"scaleDownStabilization": "1h", "drainTimeout": "30s", "activationTimeout": "5m", **scaling}
        for name in models:
            scene.create(name, **service_spec(runtime, scaling=times))
        for name in models:
            scene.await_condition("Ready", "True", "ScaledToZero", name)
        yield scene.await_reach("models")
    finally:
        scene.api.merge(node, {"status": {"capacity": {resource: None}}})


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
