"""`noctaya deploy FILE --queue team`, judged by real Volcano and real KEDA."""

from collections.abc import Iterator
from concurrent.futures import Future

import pytest
from noctaya_api import names
from noctaya_apiserver.installed import USER
from noctaya_apiserver.noctaya import REPOSITORY
from noctaya_kit import Object, load_objects, until
from noctaya_wake import MODELS
from noctaya_wake.container import Container
from noctaya_wake.deployed import SMALL
from noctaya_wake.fleet import IMAGE
from noctaya_wake.volcano import GPU, QUEUES, VolcanoFleet

pytestmark = pytest.mark.timeout(1200)

EXAMPLE = REPOSITORY / "examples/schedulers/volcano"
LONG_SECONDS = 240
MODEL = {"source": SMALL}
"""It stays for an idle hour, so only a turn frees its GPU during a test."""
TRAINING = "/api/v1/namespaces/default/pods/training"


@pytest.fixture(scope="module")
def shared_fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[VolcanoFleet]:
    with VolcanoFleet(tmp_path_factory.mktemp("volcano")) as running:
        running.api.apply_all(load_objects(EXAMPLE / "queue.yaml"))
        running.await_queue("team", "Open")
        running.add_queue("others", gpus=1)
        yield running


@pytest.fixture
def fleet(shared_fleet: VolcanoFleet) -> Iterator[VolcanoFleet]:
    """Lend the fleet with eight GPUs, and check afterwards what the operator asked of the API server."""
    shared_fleet.offer(gpus=8)
    yield shared_fleet
    print(shared_fleet.describe())  # shown with a failure
    shared_fleet.api.delete(TRAINING)
    shared_fleet.clear()
    requests = [each for each in shared_fleet.plane.requests() if each.user == USER]
    assert {each.right for each in requests if each.code == 403} == set()
    assert not {each.resource for each in requests if each.writes} & {"queues", "podgroups"}


def await_sleep(fleet: VolcanoFleet, *models: str) -> None:
    for model in models:
        fleet.world().await_phase("ScaledToZero", model, within=LONG_SECONDS)


def assert_whole(answer: Future[str]) -> None:
    stream = answer.result(LONG_SECONDS)
    assert "token2" in stream, stream
    assert stream.rstrip().endswith("data: [DONE]"), stream


def held(fleet: VolcanoFleet, queue: str) -> Object:
    """Return the resources that Volcano counts against a queue."""
    allocated = fleet.queue_status(queue).get("allocated", {})
    return {resource: amount for resource, amount in allocated.items() if amount != "0"}


def await_empty(fleet: VolcanoFleet, queue: str) -> None:
    until(lambda: not held(fleet, queue), what=f"{queue} is empty", seen=lambda: held(fleet, queue), every=1)


def await_refusal(fleet: VolcanoFleet, words: str) -> None:
    """Wait until the status of `chat` has these words about its queue, and check that `doctor` agrees."""
    status = fleet.world().await_condition("Degraded", "True", "QueueRefused")
    assert words in str(status["conditions"])
    assert fleet.replicas("chat") == 0
    assert f"{MODELS}/chat: the Volcano queue {words}" in fleet.noctaya("doctor", code=1)


def test_three_models_take_turns_in_a_queue_of_one_gpu(fleet: VolcanoFleet) -> None:
    team = ["chat", "code", "mail"]
    models = dict.fromkeys(team, MODEL) | {"bystander": MODEL | {"queue": "others"}}
    assert "its models take turns" in fleet.deploy(models, "--queue=team")
    await_sleep(fleet, *models)
    await_empty(fleet, "team")

    # It is idle for longest, so it would be the first to go if queues didn't count.
    assert_whole(fleet.ask("bystander"))
    bystander = fleet.engines("bystander")
    for model in team:
        assert_whole(fleet.ask(model))
        assert [name for name in team if fleet.engines(name)] == [model]
        until(lambda: held(fleet, "team").get(GPU) == "1", what="Volcano counts the GPU", every=1)
    at_once = [fleet.ask(model) for model in team]
    for answer in at_once:
        assert_whole(answer)
    assert fleet.engines("bystander") == bystander != []

    fleet.deploy(models | dict.fromkeys(team, MODEL | {"sleepAfter": "5s"}), "--queue=team")
    await_sleep(fleet, *team)
    await_empty(fleet, "team")


@pytest.mark.parametrize(("gpus", "queue"), [(1, "others"), (8, "team")], ids=["full node", "full queue"])
def test_another_programs_pod_gets_the_card_of_a_warm_model(
    fleet: VolcanoFleet, gpus: int, queue: str
) -> None:
    fleet.offer(gpus=gpus)
    fleet.deploy({"chat": MODEL}, "--queue=team")
    fleet.world().change(scaling={"scaleDownStabilization": "5s"})  # after this, it is only kept warm
    await_sleep(fleet, "chat")
    assert_whole(fleet.ask("chat"))
    assert fleet.api.get(fleet.world().path())["spec"]["scaling"]["keepWarm"] == "1h"

    container = {"name": "training", "image": "example.com/training:1", "resources": {"limits": {GPU: 1}}}
    annotations = {names.ANNOTATION_VOLCANO_QUEUE: queue}
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "training", "namespace": "default", "annotations": annotations},
        "spec": {"schedulerName": "volcano", "containers": [container]},
    }
    fleet.api.create(pod)
    until(
        lambda: fleet.api.get(TRAINING)["status"]["phase"] == "Running",
        within=LONG_SECONDS,
        what="the other Pod runs",
        seen=lambda: fleet.api.get(TRAINING)["status"],
        every=1,
    )
    assert fleet.engines("chat") == []

    fleet.api.delete(TRAINING)
    assert_whole(fleet.ask("chat"))


def test_a_download_gets_the_cpus_of_a_model_once_that_is_only_kept_warm(fleet: VolcanoFleet) -> None:
    fleet.add_queue("tight", gpus=1)
    fleet.deploy({"chat": MODEL}, "--queue=tight")
    await_sleep(fleet, "chat")
    assert_whole(fleet.ask("chat"))
    cpus = until(lambda: held(fleet, "tight").get("cpu"), what="Volcano counts the CPUs", every=1)
    fleet.api.merge(f"{QUEUES}/tight", {"spec": {"capability": {"cpu": cpus}}})

    fleet.deploy({"chat": MODEL, "code": MODEL}, "--queue=tight")
    until(lambda: "QueueInUse" in str(fleet.world().status("code")), what="the queue is named", every=1)
    fleet.world().change(scaling={"scaleDownStabilization": "5s"})
    await_sleep(fleet, "chat", "code")
    assert_whole(fleet.ask("code"))


def test_a_misspelt_scheduler_is_named(fleet: VolcanoFleet) -> None:
    fleet.deploy({"chat": MODEL}, "--scheduler=volcan")
    until(lambda: fleet.world().status().get("podWait"), within=LONG_SECONDS, what="a cause", every=1)
    assert "the scheduler volcan)" in " ".join(fleet.noctaya("explain", "chat").split())
    fleet.deploy({"chat": MODEL}, "--scheduler=volcano")
    await_sleep(fleet, "chat")


def test_a_misspelt_or_closed_queue_is_named_while_the_model_sleeps(fleet: VolcanoFleet) -> None:
    assert "queue nihgt does not exist" in fleet.deploy({"chat": MODEL}, "--queue=nihgt", code=1)
    assert fleet.api.find(fleet.world().path()) is None

    fleet.add_queue("night", gpus=1)
    fleet.deploy({"chat": MODEL}, "--queue=night")
    await_sleep(fleet, "chat")
    runtime = f"/apis/{names.API_VERSION}/inferenceruntimes/{fleet.world().status()['resolvedRuntime']}"
    fleet.api.merge(runtime, {"spec": {"accelerator": {"scheduler": {"queue": "nihgt"}}}})
    await_refusal(fleet, "nihgt does not exist")
    fleet.api.merge(runtime, {"spec": {"accelerator": {"scheduler": {"queue": "night"}}}})
    await_sleep(fleet, "chat")

    fleet.operate_queue("night", "CloseQueue")
    await_refusal(fleet, "night is closed")
    assert "queue night is closed" in fleet.deploy({"chat": MODEL}, "--queue=night")
    assert "queue night is closed" in fleet.ask("chat").result(LONG_SECONDS)
    fleet.operate_queue("night", "OpenQueue")
    fleet.world().await_condition("Degraded", "False", "Healthy")
    # After a failed start, the gateway refuses requests during its back-off.
    until(lambda: "token2" in fleet.ask("chat").result(LONG_SECONDS), what="an answer", every=1)


def test_the_guides_manifests_take_turns_with_a_deployed_model(fleet: VolcanoFleet) -> None:
    fleet.deploy({"chat": MODEL}, "--queue=team")
    runtime, service = load_objects(EXAMPLE / "runtime.yaml", EXAMPLE / "service.yaml")
    runtime["spec"]["container"]["image"] = IMAGE
    service["metadata"] |= {"namespace": MODELS, "labels": {"gateway": "models"}}
    fleet.api.apply_all([runtime, service])
    name = service["metadata"]["name"]
    await_sleep(fleet, "chat", name)
    assert_whole(fleet.ask(name))
    assert_whole(fleet.ask("chat"))
    assert fleet.engines(name) == []


def await_new_engine(fleet: VolcanoFleet, old: Container) -> Container:
    """Wait until another engine of `chat` has replaced this one."""

    def look() -> Container | None:
        engines = fleet.engines("chat")
        return engines[0] if engines and old not in engines else None

    return until(look, within=LONG_SECONDS, what="a new engine", seen=fleet.world().status, every=1)


def test_an_awake_model_joins_a_queue_and_is_updated_although_it_fills_it(fleet: VolcanoFleet) -> None:
    fleet.deploy({"chat": MODEL})
    await_sleep(fleet, "chat")
    assert_whole(fleet.ask("chat"))
    (engine,) = fleet.engines("chat")
    for model in (MODEL, MODEL | {"context": 4096}):
        fleet.deploy({"chat": model}, "--queue=team")
        engine = await_new_engine(fleet, engine)
        until(lambda: held(fleet, "team").get(GPU) == "1", what="Volcano counts the GPU", every=1)
        assert_whole(fleet.ask("chat"))
