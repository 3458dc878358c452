"""The size of a cache whose source has files that a download leaves out."""

from pathlib import Path

import pytest
from noctaya_api.model_source import parse_model_source
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.deploy import lookup
from noctaya_cli.nodes.offers import Pool
from noctaya_cli.planner.downloads import machine_download_size
from noctaya_cli.planner.engines import installed_engine
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target
from noctaya_cli.weights.contents import Contents
from noctaya_core.engine.description import Build

from .conftest import Deploy
from .samples import GIB, checkpoint, files, gpu_node, node, runtime
from .store import NODES, SERVICE, Store, specs
from .test_models import ENCODER
from .test_planning import A100, plan

TRAINING = files({"last-checkpoint/model.safetensors": 10 << 30})
LISTING = checkpoint().model_copy(update={"left_out": TRAINING})
COPIES = files({"consolidated.safetensors": 44 * GIB, "original/a.pth": 10 * GIB})
LEFT_OUT = "left out 58.0 GB of further copies of the weights (consolidated.safetensors, original/)"
MISTRAL = checkpoint(size=44 * GIB).model_copy(
    update={"left_out": COPIES, "notes": (LEFT_OUT,), "left_out_note": LEFT_OUT}
)


@pytest.mark.parametrize(("folder", "size"), [("", "21Gi"), ("last-checkpoint/", "32Gi")])
def test_a_folder_that_an_argument_names_gets_space(folder: str, size: str) -> None:
    arguments = ("--tokenizer", "{{ .Model.Path }}/" + folder)
    made = plan(LISTING, gpu_node(*A100), engine_args=arguments)
    assert made.service["spec"]["cache"]["size"] == size


def test_a_cache_that_was_made_for_more_files_stays(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.collections[NODES] = [gpu_node(*A100)]
    whole = checkpoint().model_copy(update={"files": LISTING.files + TRAINING})
    for listing in (whole, LISTING):
        monkeypatch.setattr(lookup, "inspect_model", lambda *_, found=listing, **__: found)
        done = deploy()
        assert done.exit_code == 0, done.output
        assert api.objects[SERVICE]["spec"]["cache"]["size"] == "32Gi"


@pytest.mark.parametrize("flag", ["--load-format", "--config_format", "--tokenizer-mode"])
def test_mistrals_own_weights_get_space(flag: str) -> None:
    made = plan(MISTRAL, gpu_node(*A100), engine_args=(flag, "mistral"))
    assert made.service["spec"]["cache"]["size"] == "101Gi"
    assert "88.0 GiB in 4 files" in "\n".join(made.summary)
    assert LEFT_OUT not in made.notes
    assert "also takes consolidated.safetensors" in "\n".join(made.notes)


def test_the_runtime_has_a_say_in_the_files() -> None:
    def size(*arguments: str, family: str = "vllm") -> object:
        own = runtime("own", args=arguments)
        own["spec"]["family"] = family
        return plan(MISTRAL, gpu_node(*A100), own, runtime="own").service["spec"]["cache"]["size"]

    assert size() == "53Gi"
    assert size("--load-format=mistral") == "101Gi"
    assert size(family="custom") == "109Gi"


def test_the_onnx_copy_that_tei_loads_on_cpus_gets_space() -> None:
    listing = ENCODER.model_copy(update={"left_out": files({"onnx/model.onnx": 2 * GIB})})
    assert plan(listing, node()).service["spec"]["cache"]["size"] == "4Gi"
    assert plan(ENCODER, node()).service["spec"]["cache"]["size"] == "2Gi"


@pytest.mark.parametrize(("expands", "size"), [(True, "101Gi"), (False, "53Gi")])
def test_a_cache_grows_for_the_copy_that_a_new_argument_needs(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, expands: bool, size: str
) -> None:
    api.collections[NODES] = [gpu_node(*A100)]
    api.collections["/apis/storage.k8s.io/v1/storageclasses"][0]["allowVolumeExpansion"] = expands
    claim = "/api/v1/namespaces/models/persistentvolumeclaims/qwen3-8b-cache"
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: MISTRAL)
    deploy()
    api.objects[claim] = {"spec": {"storageClassName": "standard"}}
    done = deploy("--", "--load-format=mistral")
    assert api.objects[SERVICE]["spec"]["cache"]["size"] == size
    assert ("does not get size 101Gi" in done.output) is not expands


def test_any_change_grows_a_claim_for_a_copy_that_was_not_counted(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.collections[NODES] = [gpu_node(*A100)]
    api.collections["/apis/storage.k8s.io/v1/storageclasses"][0]["allowVolumeExpansion"] = True
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: checkpoint(size=44 * GIB))
    deploy("--", "--load-format=mistral")
    claim = "/api/v1/namespaces/models/persistentvolumeclaims/qwen3-8b-cache"
    api.objects[claim] = {"spec": {"storageClassName": "standard"}}
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: MISTRAL)
    assert "grows from 53Gi to 101Gi" in deploy("--keep", "--sleep-after=20m").output
    assert api.objects[SERVICE]["spec"]["cache"]["size"] == "101Gi"


def test_replicas_do_not_restart_for_a_copy_that_was_not_counted(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    api.collections[NODES] = [gpu_node(*A100)]
    text = "models:\n  a:\n    source: hf://org/a\n    args: [--load-format=mistral]\n"
    for listing, replicas in ((checkpoint(size=44 * GIB), 2), (MISTRAL, 2), (MISTRAL, 3)):
        monkeypatch.setattr(lookup, "inspect_model", lambda *_, found=listing, **__: found)
        apply(f"{text}    maxReplicas: {replicas}")
        cache = specs(api)["a"]["cache"]
        assert (cache["strategy"], cache["size"]) == ("PerReplica", "53Gi")


@pytest.mark.parametrize(("arguments", "size"), [((), 44), (("--load-format", "mistral"), 88)])
def test_one_machine_counts_the_same_files(arguments: tuple[str, ...], size: int) -> None:
    uri = "hf://org/model"
    contents = Contents(label=uri, source=parse_model_source(uri), directory=Path("/m"), listing=MISTRAL)
    spec = ModelSpec(uri=uri, name="model", contents=contents, engine_args=arguments)
    engine = installed_engine(Family.VLLM, Build(command=("vllm", "serve")), Pool(name=""), ())
    assert machine_download_size(spec, Family.VLLM, Target(is_machine=True, engines=(engine,))) // GIB == size
