"""A second `deploy` with other options: what it says, asks and keeps, and which URL it prints."""

import base64
import json
import time

import pytest
from noctaya_api.messages.model_description import ModelDescription, parse_description
from noctaya_api.names import ANNOTATION_DESCRIPTION
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.commands import output
from noctaya_cli.deploy import lookup
from noctaya_cli.deploy.ownership import ANNOTATION, digest_of
from noctaya_cli.planner.arguments import merged
from noctaya_cli.planner.spec import ModelSpec
from typer.testing import Result

from .conftest import TOKEN, Deploy
from .samples import NAMES, POLICY, QWEN3_GGUF, TOOLS, Object, gguf, gpu_node, node
from .store import GATEWAYS, NODES, SECRET, SECRETS, SERVICE, Store
from .test_standby import shared_node

OWN_URL, SHARED_URL = "http://qwen3-8b.models.svc/v1", "http://models.models.svc/v1"
FIRST_RUNS = [
    ["--gateway=models"],
    ["--gateway=models", "--context-length=8192", "--", "--enforce-eager", "--seed", "1"],
    ["--engine=vllm", "--image=example.com/vllm:1", "--accelerators=1", "--storage-class=standard"],
    ["--", "--max-model-len", "4096", "--api-key", "open-sesame"],
]


def arguments(api: Store) -> list[str]:
    return list(api.objects[SERVICE]["spec"]["runtime"]["argsOverride"])


def record_as_version_0_5(api: Store) -> None:
    """That version recorded the digest of the options, the fields with all arguments, and `embeds`."""
    annotations = api.objects[SERVICE]["metadata"]["annotations"]
    record = json.loads(annotations[ANNOTATION])
    record["fields"]["spec"]["runtime"]["argsOverride"] = arguments(api)
    annotations[ANNOTATION] = json.dumps({name: record[name] for name in ("request", "fields", "embeds")})


@pytest.fixture(params=["0.5", "now"])
def first(request: pytest.FixtureRequest, api: Store, deploy: Deploy) -> Deploy:
    """A first run, by either version."""

    def run(*words: str) -> Result:
        done = deploy(*words)
        assert done.exit_code == 0, done.output
        if request.param == "0.5":
            record_as_version_0_5(api)
        api.writes.clear()
        return done

    return run


def test_it_says_what_it_drops_and_a_script_goes_on(api: Store, first: Deploy, deploy: Deploy) -> None:
    first(
        "--gateway=models", "--context-length=8192", "--image=example.com/vllm:1", "--", "--seed", "1", "-q"
    )
    done = deploy("--", "--seed", "2")
    assert done.exit_code == 0
    drops = [line.removeprefix("warning: this run drops ") for line in done.stderr.splitlines()]
    assert [drop.partition(": ")[0] for drop in drops] == [
        "--gateway models",
        "--image example.com/vllm:1",
        "--context-length 8192",
        "the engine's arguments -q",
        "note",
    ]
    assert f"{SHARED_URL} will answer 404" in drops[0]
    assert "gateway" not in api.objects[SERVICE]["metadata"]["labels"]


def test_a_run_that_only_adds_or_changes_options_drops_nothing(first: Deploy, deploy: Deploy) -> None:
    first("--context-length=8192", "--", "--seed=1")
    assert deploy("--context-length=4096", "--gateway=models", "--", "--seed", "2", "-q").stderr == ""


@pytest.mark.parametrize("words", FIRST_RUNS, ids=" ".join)
def test_keep_alone_changes_nothing(api: Store, first: Deploy, deploy: Deploy, words: list[str]) -> None:
    first(*words)
    done = deploy("--keep")
    assert (done.exit_code, done.stderr, api.writes) == (0, "", [])


def test_keep_adds_to_the_last_run_and_new_options_win(api: Store, first: Deploy, deploy: Deploy) -> None:
    first("--gateway=models", "--", "--seed", "1", "--max-model-len=4096", "--enforce-eager")
    words = ("--keep", "--context-length=8192", "--", "--seed=2", "-q")
    expected = ["--max-model-len", "8192", *TOOLS, *POLICY, *NAMES, "--seed=2", "--enforce-eager", "-q"]
    assert "- --enforce-eager" in deploy("--dry-run", *words).stdout
    assert api.writes == []
    assert SHARED_URL in deploy(*words).stdout
    assert (arguments(api), api.objects[SERVICE]["metadata"]["labels"]["gateway"]) == (expected, "models")
    assert "nothing was changed" in deploy(*words).stdout


def test_standby_and_a_named_secret_are_kept_or_said_to_go(api: Store, first: Deploy, deploy: Deploy) -> None:
    api.collections[NODES] = [shared_node()]
    api.objects[f"{SECRETS}/hub"] = {"metadata": {}}
    first("--standby=8h", "--secret=hub")
    assert deploy("--keep", "--", "-q").stderr == ""
    spec = api.objects[SERVICE]["spec"]
    assert (spec["scaling"]["standby"], spec["model"]["source"]["secretRef"]) == ("8h", {"name": "hub"})
    api.collections[NODES] = [gpu_node()]
    warnings = deploy().stderr
    assert ("drops --standby 8h: " in warnings, "drops --secret hub: " in warnings) == (True, True)


def test_the_digest_is_that_of_version_0_5() -> None:
    request = ModelSpec(
        uri="hf://Qwen/Qwen3-8B",
        name="qwen3-8b",
        engine=Family.VLLM,
        gateway="models",
        engine_args=("--seed", "1"),
    )
    assert digest_of(request) == "316e35ad7280dbe4"


def test_keep_keeps_the_part_of_an_accelerator(api: Store, first: Deploy, deploy: Deploy) -> None:
    first("--accelerator-memory=22Gi", "--gateway=models", "--", "--seed", "1")
    before = arguments(api)
    assert "--gpu-memory-utilization" in before
    done = deploy("--keep", "--", "-q")
    assert (done.exit_code, done.stderr, arguments(api)) == (0, "", [*before, "-q"])
    assert SHARED_URL in done.stdout


def test_keep_gives_another_engine_neither_image_nor_arguments(api: Store, deploy: Deploy) -> None:
    deploy("--image=example.com/vllm:1", "--", "--enforce-eager")
    done = deploy("--keep", "--engine=sglang")
    assert "drops the engine's arguments --enforce-eager" in done.stderr
    assert api.objects[SERVICE]["spec"]["runtime"]["name"].startswith("sglang")


def test_a_kept_mirror_gets_the_stored_token_but_no_new_one(api: Store, deploy: Deploy) -> None:
    gated = {"uri": "hf://gated/Qwen3-8B"}
    deploy(**gated, HF_ENDPOINT="https://mirror.invalid", HF_TOKEN=TOKEN)
    assert "add --keep to stay with that server" in deploy("--context-length=8192", **gated).stderr
    assert deploy("--keep", "--context-length=8192", **gated, HF_TOKEN="for another hub").exit_code == 0
    assert api.objects[SERVICE]["spec"]["model"]["source"]["endpoint"] == "https://mirror.invalid"
    assert api.objects[SERVICE]["spec"]["model"]["source"]["secretRef"] == {"name": "qwen3-8b-hub-token"}
    assert base64.b64decode(api.objects[SECRET]["data"]["token"]).decode() == TOKEN
    assert TOKEN not in json.dumps(api.objects[SERVICE])


def test_secret_arguments_are_kept_but_neither_recorded_nor_shown(api: Store, deploy: Deploy) -> None:
    secrets = ["--api-key", "open-sesame", "--hf_token=open-sesame"]
    deploy("--", *secrets)
    assert deploy("--keep", "--", "-q").exit_code == 0
    assert arguments(api)[-4:] == [*secrets, "-q"]
    assert "sesame" not in json.dumps(api.objects[SERVICE]["metadata"])
    done = deploy()
    assert ("--api-key" in done.stderr, "sesame" in done.output) == (True, False)


@pytest.mark.parametrize(
    ("kept", "new", "expected"),
    [
        (["--seed", "-1", "-q"], ["--seed=2"], ["--seed=2", "-q"]),
        (["-c", "512", "--no-mmap"], ["--mmap", "--ctx_size", "9"], ["--ctx_size", "9", "--mmap"]),
        (["--lora", "a", "-q", "--lora", "b"], ["--lora", "c"], ["--lora", "c", "-q"]),
        (["PARAMETER top_k 1", "SYSTEM Hi"], ["PARAMETER top_k 2"], ["PARAMETER top_k 2", "SYSTEM Hi"]),
    ],
)
def test_a_new_flag_takes_the_place_of_the_kept_one(
    kept: list[str], new: list[str], expected: list[str]
) -> None:
    assert list(merged(kept, new)) == expected


@pytest.mark.parametrize(
    ("typed", "words", "code"), [("n", [], 1), ("", [], 1), ("y", [], 0), ("n", ["--yes"], 0)]
)
def test_in_a_terminal_it_asks_before_it_writes(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, *, typed: str, words: list[str], code: int
) -> None:
    monkeypatch.setattr(output, "can_ask", lambda: True)
    deploy("--gateway=models")
    api.writes.clear()
    done = deploy("--image=example.com/vllm:1", *words, typed=f"{typed}\n")
    assert (done.exit_code, bool(api.writes)) == (code, code == 0), done.output


@pytest.fixture
def status(api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> Object:
    """Of a service behind `models`. The operator ends a move while the command pauses."""

    def end_move(_seconds: float) -> None:
        service = api.objects[SERVICE]
        service["status"]["gateway"] = service["metadata"]["labels"].get("gateway")

    deploy("--gateway=models")
    monkeypatch.setattr(time, "sleep", end_move)
    api.objects[SERVICE]["status"] |= {"gateway": "models", "endpointURL": OWN_URL}
    return api.objects[SERVICE]["status"]


@pytest.mark.parametrize("may_list", [True, False])
def test_it_follows_a_move_and_prints_the_url_after_it(
    api: Store, deploy: Deploy, status: Object, may_list: bool
) -> None:
    if not may_list:
        del api.collections[GATEWAYS]
    left = deploy().stdout
    assert "moving to a gateway of its own" in left
    assert (f"is at {OWN_URL}" in left, "service/qwen3-8b " in left, status["gateway"]) == (True, True, None)
    assert f"is at {SHARED_URL}" in deploy("--gateway=models").stdout
    assert status["gateway"] == "models"


@pytest.mark.usefixtures("status")
def test_without_waiting_it_prints_that_url_too(deploy: Deploy) -> None:
    assert f"still moving to a gateway of its own\nqwen3-8b is at {OWN_URL}" in deploy("--no-wait").stdout


@pytest.mark.usefixtures("status")
def test_an_older_gateway_that_selects_every_service_keeps_it(api: Store, deploy: Deploy) -> None:
    api.objects[f"{GATEWAYS}/models"]["spec"] = {}
    done = deploy("--gateway=newer")
    assert "not behind the LLMGateway newer: the older models" in done.stdout
    assert f"is at {SHARED_URL}" in done.stdout


@pytest.fixture
def on_cpus(api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    """Deploy a GGUF model on a cluster without accelerators."""
    monkeypatch.setattr(lookup, "inspect_model", lambda *_args, **_options: gguf())
    api.collections[NODES] = [node()]
    assert deploy().exit_code == 0


@pytest.mark.usefixtures("on_cpus")
@pytest.mark.parametrize(
    ("option", "moves"),
    [("--context-length=2048", False), ("--accelerators=1", True), ("--image=example.com/cuda:1", True)],
)
def test_a_model_leaves_the_cpus_for_a_new_gpu_only_if_asked(
    api: Store, deploy: Deploy, option: str, *, moves: bool
) -> None:
    api.collections[NODES].append(gpu_node())
    said = deploy(option).stdout
    assert (api.objects[SERVICE]["spec"]["runtime"]["name"] != "llamacpp-cpu") == moves
    assert ("can no longer run on node cpu" in said) == moves
    assert ("`noctaya remove" in said) != moves
    assert "no accelerator is usable" not in said


@pytest.mark.usefixtures("on_cpus")
def test_a_gguf_model_without_a_gpu_is_not_sent_to_gguf(deploy: Deploy) -> None:
    assert "on CPUs: the same command without --accelerators\n" in deploy("--accelerators=1").stderr


def test_a_dry_run_says_that_the_service_exists(deploy: Deploy) -> None:
    assert "exists" not in deploy("--dry-run").stderr
    deploy()
    assert "exists, but these manifests are for a new one" in deploy("--dry-run").stderr


def test_a_dropped_image_that_stays_is_not_called_chosen_anew(deploy: Deploy) -> None:
    deploy("--image=example.com/vllm:1")
    done = deploy("--yes")
    assert "keeps that image" in done.stderr
    assert "its settings stay as they are" in done.stdout


def test_the_description_follows_a_change(api: Store, first: Deploy, deploy: Deploy) -> None:
    def described() -> ModelDescription:
        return parse_description(api.objects[SERVICE]["metadata"]["annotations"][ANNOTATION_DESCRIPTION])

    first("--context-length=8192")
    before = described()
    assert (before.engine, before.format, before.context) == ("vllm", "safetensors", 8192)
    assert before.parameter_size.endswith("B")
    assert {"completion", "tools"} <= set(before.capabilities or ())
    deploy("--context-length=4096", "--", "--no-enable-auto-tool-choice")
    after = described()
    assert (after.context, after.digest) == (4096, before.digest)
    assert "tools" not in (after.capabilities or ["tools"])


def test_a_model_whose_files_cannot_be_described_is_deployed(
    deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    listing = gguf(gguf=QWEN3_GGUF | {"general.size_label": "B" * 600})
    monkeypatch.setattr(lookup, "inspect_model", lambda *_, **__: listing)
    done = deploy(uri="hf://org/model-GGUF:Q4_K_M")
    assert done.exit_code == 0, done.output
