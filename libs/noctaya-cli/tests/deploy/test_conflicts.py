"""`noctaya deploy` while the operator, a user or a second run writes too."""

import copy

import pytest

from .conftest import TOKEN, Deploy
from .samples import NAMES, POLICY, TOOLS, Object
from .store import GATEWAYS, OWN_SERVICES, RUNTIMES, SECRET, SECRETS, SERVICE, Store, merge


def test_an_update_outlasts_the_status_writes_of_a_download(api: Store, deploy: Deploy) -> None:
    def write_status_while_planning(_method: str, target: str) -> None:
        if target.startswith(SECRET):
            api.edit(SERVICE, {"status": {"phase": "Prewarming"}})

    deploy()
    api.before = write_status_while_planning
    done = deploy("--context-length=8192", "--no-wait")
    assert done.exit_code == 0, done.output
    assert api.objects[SERVICE]["status"]["phase"] == "Prewarming"
    assert api.objects[SERVICE]["spec"]["runtime"]["argsOverride"] == [
        "--max-model-len",
        "8192",
        *TOOLS,
        *POLICY,
        *NAMES,
    ]


@pytest.mark.parametrize("moment", [("GET", SECRET), ("PATCH", SERVICE)], ids=["planning", "writing"])
@pytest.mark.parametrize(
    ("edit", "code", "said", "length"),
    [
        ({"spec": {"scaling": {"max": 3}}}, 0, "updated LLMService", "8192"),
        ({"spec": {"runtime": {"argsOverride": ["--max-model-len", "99"]}}}, 1, "was edited", "99"),
        ({"metadata": {"annotations": None}}, 1, "was not made by", "auto"),
        ({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}, 1, "is being deleted", "auto"),
    ],
)
def test_an_edit_during_an_update_counts_like_an_earlier_one(
    api: Store, deploy: Deploy, *, moment: tuple[str, str], edit: Object, code: int, said: str, length: str
) -> None:
    deploy()
    api.once_before(*moment, lambda: api.edit(SERVICE, edit))
    done = deploy("--context-length=8192")
    assert (done.exit_code, said in done.output) == (code, True), done.output
    stored = api.objects[SERVICE]
    assert merge(copy.deepcopy(stored), edit) == stored
    assert stored["spec"]["runtime"]["argsOverride"] == [
        "--max-model-len",
        length,
        *(TOOLS + POLICY + NAMES if length != "99" else ()),
    ]


def test_a_service_that_keeps_changing_ends_the_command(api: Store, deploy: Deploy) -> None:
    deploy()
    api.before = lambda _method, _target: api.edit(SERVICE, {})
    refused = deploy("--image=example.com/vllm:1")
    assert (refused.exit_code, refused.stdout.count("planning again")) == (1, 4)
    assert f"{api.collections[RUNTIMES][1]['metadata']['name']}, which stays" in refused.stdout
    assert "the object has been modified" in refused.stderr


def test_a_runtime_that_a_parallel_run_creates_first_is_used(api: Store, deploy: Deploy) -> None:
    deploy("--name=first")
    runtime = api.collections[RUNTIMES].pop()
    api.once_before("POST", RUNTIMES, lambda: api.collections[RUNTIMES].append(runtime))
    api.writes.clear()
    done = deploy()
    assert (done.exit_code, api.writes) == (0, [("POST", OWN_SERVICES)]), done.output
    assert api.objects[SERVICE]["spec"]["runtime"]["name"] == runtime["metadata"]["name"]


@pytest.mark.parametrize(("winner", "code"), [("hf://gated/Qwen3-8B", 0), ("hf://other/Qwen3-8B", 1)])
def test_a_run_that_loses_the_name_leaves_the_winner_its_objects(
    api: Store, deploy: Deploy, winner: str, code: int
) -> None:
    deploy("--gateway=models", uri=winner, HF_TOKEN=TOKEN)
    service = api.objects[SERVICE]
    for collection in (OWN_SERVICES, RUNTIMES, GATEWAYS, SECRETS):
        for each in list(api.collections.get(collection, ())):
            api.answer("DELETE", f"{collection}/{each['metadata']['name']}", {})
    api.writes.clear()

    def create_the_service_first(method: str, target: str) -> None:
        if method == "POST" and target.startswith(OWN_SERVICES) and "dryRun" not in target:
            api.objects[SERVICE] = service

    api.before = create_the_service_first
    done = deploy("--gateway=models", uri="hf://gated/Qwen3-8B", HF_TOKEN=TOKEN)
    assert done.exit_code == code, done.output
    assert api.writes == [("POST", RUNTIMES), ("POST", GATEWAYS), ("POST", SECRETS)]
