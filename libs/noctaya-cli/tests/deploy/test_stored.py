"""Today's `noctaya deploy` knows the objects that earlier commits made as its own."""

from pathlib import Path

import pytest
import yaml

from .conftest import Deploy
from .samples import TOOLS
from .store import GATEWAYS, OWN_SERVICES, RUNTIMES, SERVICE, Store

STORED = Path(__file__).parents[4] / "e2e/promises/stored/deployed.yaml"
COLLECTIONS = {"InferenceRuntime": RUNTIMES, "LLMGateway": GATEWAYS, "LLMService": OWN_SERVICES}


@pytest.fixture(autouse=True)
def stored_objects(api: Store) -> None:
    for obj in yaml.safe_load_all(STORED.read_text()):
        api.answer("POST", COLLECTIONS[obj["kind"]], obj)
    api.writes.clear()


def test_the_same_command_changes_nothing(api: Store, deploy: Deploy) -> None:
    done = deploy("--gateway=models", "--context-length=8192", "--", "--enforce-eager")
    assert (done.exit_code, api.writes) == (0, []), done.output


def test_another_option_changes_the_service_in_place(api: Store, deploy: Deploy) -> None:
    done = deploy("--gateway=models", "--context-length=4096", "--", "--enforce-eager")
    assert done.exit_code == 0, done.output
    service = api.objects[SERVICE]
    assert service["spec"]["runtime"]["argsOverride"] == [
        "--max-model-len",
        "4096",
        *TOOLS,
        "--enforce-eager",
    ]
    assert service["metadata"]["labels"]["gateway"] == "models"
    assert ("PATCH", SERVICE) in api.writes


def test_a_file_and_a_model_with_many_options_change_nothing_of_a277aef9(api: Store, deploy: Deploy) -> None:
    api.objects.pop(f"{GATEWAYS}/models")
    for collection in COLLECTIONS.values():
        api.collections[collection] = []
    api.objects.pop(f"{RUNTIMES}/vllm-nvidia-a10")
    for obj in yaml.safe_load_all(STORED.with_name("deployed-file.yaml").read_text()):
        assert api.answer("POST", COLLECTIONS[obj["kind"]], obj)[0] == 201
    api.writes.clear()
    done = deploy(uri=str(STORED.with_name("deployed-models.yaml")))
    assert (done.exit_code, api.writes, "unchanged: chat, second-model" in done.stdout) == (0, [], True), (
        done.output
    )
    hardware = ("--accelerators=1", "--accelerator-memory=22Gi", "--toleration=team=ml")
    done = deploy("--name=single", "--engine=vllm", "--keep-image", "--storage-class=standard", *hardware)
    assert (done.exit_code, api.writes, "nothing was changed" in done.stdout) == (0, [], True), done.output
