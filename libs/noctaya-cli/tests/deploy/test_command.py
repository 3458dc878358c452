"""`noctaya deploy` against an API server on loopback: what it writes, what it leaves alone, what it says."""

import base64
from collections.abc import Iterator
from itertools import count
from typing import Any

import pytest
import yaml
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy.following import FAILURE_GRACE, WaitTimeout, follow, follow_all
from noctaya_cli.errors import ClusterError, OptionError

from . import samples
from .conftest import TOKEN, Deploy
from .samples import NAMES, POLICY, TOOLS, Object
from .store import GATEWAYS, NODES, OWN_SERVICES, READY, RUNTIMES, SECRET, SERVICE, Store

UNREACHABLE: Object = {}


def test_it_creates_a_runtime_and_a_service_and_says_how_to_call_it(api: Store, deploy: Deploy) -> None:
    done = deploy(HF_TOKEN=TOKEN)
    assert done.exit_code == 0, done.output
    assert api.writes == [("POST", RUNTIMES), ("POST", OWN_SERVICES)], "a public model gets no token"
    assert "http://qwen3-8b.models.svc/v1, without an API key" in done.stdout
    assert "kubeconfig port-forward -n models service/qwen3-8b 8080:80 &" in done.stdout


def test_a_second_run_writes_nothing_whatever_has_appeared(api: Store, deploy: Deploy) -> None:
    deploy()
    api.writes.clear()
    api.collections[NODES] = [samples.gpu_node("NVIDIA-H100", 81_559)]
    api.collections[RUNTIMES].append(samples.runtime("better"))
    api.objects[SERVICE]["spec"]["scaling"]["max"] = 3
    again = deploy("-n", "models")
    assert (again.exit_code, api.writes) == (0, [])
    assert "nothing was changed" in again.stdout


def test_a_second_run_brings_back_a_deleted_runtime(api: Store, deploy: Deploy) -> None:
    deploy()
    del api.objects[f"{RUNTIMES}/{api.collections[RUNTIMES].pop()['metadata']['name']}"]
    assert "created InferenceRuntime" in deploy().stdout


def test_other_options_change_only_fields_that_nobody_edited(api: Store, deploy: Deploy) -> None:
    deploy()
    spec = api.objects[SERVICE]["spec"]
    spec["scaling"]["max"], spec["resources"]["memory"] = 3, "40Gi"
    assert "updated LLMService qwen3-8b: spec.runtime.argsOverride" in deploy("--context-length=8192").stdout
    assert spec["runtime"]["argsOverride"] == ["--max-model-len", "8192", *TOOLS, *POLICY, *NAMES]
    assert (spec["scaling"]["max"], spec["resources"]["memory"]) == (3, "40Gi")

    spec["runtime"]["argsOverride"].append("--enforce-eager")
    api.writes.clear()
    refused = deploy("--context-length=4096", "--image=example.com/vllm:1")
    assert (refused.exit_code, api.writes) == (1, [])
    assert "spec.runtime.argsOverride of the LLMService qwen3-8b was edited" in refused.stderr


def test_a_service_of_somebody_else_or_of_another_model_is_left_alone(api: Store, deploy: Deploy) -> None:
    deploy()
    api.writes.clear()
    assert "serves hf://Qwen/Qwen3-8B; add --name qwen3-8b" in deploy(uri="hf://other/Qwen3-8B").stderr
    del api.objects[SERVICE]["metadata"]["annotations"]
    assert "was not made by `noctaya deploy`" in deploy().stderr
    assert api.writes == []


def test_a_dry_run_prints_only_manifests_and_the_same_after_deploying(api: Store, deploy: Deploy) -> None:
    before = deploy("--dry-run", "--", "--seed", "1")
    assert api.writes == []
    assert [each["kind"] for each in yaml.safe_load_all(before.stdout)] == ["InferenceRuntime", "LLMService"]
    assert "Context" in before.stderr
    deploy("--", "--seed", "1")
    after = deploy("--dry-run", "--", "--seed", "1")
    assert list(yaml.safe_load_all(after.stdout)) == list(yaml.safe_load_all(before.stdout))


def test_a_refusal_writes_nothing(api: Store, deploy: Deploy) -> None:
    refused = deploy("--accelerator-memory=12Gi")
    assert (refused.exit_code, refused.stdout, api.writes) == (1, "", [])
    assert "\nwhat would work:\n  a 4-bit checkpoint" in refused.stderr


@pytest.mark.parametrize(("group", "said"), [(SERVICES, "helm"), ("/apis/keda.sh/v1alpha1", "KEDA is not")])
def test_what_is_not_installed_is_named(api: Store, deploy: Deploy, group: str, said: str) -> None:
    del api.objects[group]
    assert said in deploy().stderr
    assert api.writes == []
    assert deploy("--dry-run").exit_code == 0


def test_a_missing_right_is_found_before_the_first_write(api: Store, deploy: Deploy) -> None:
    api.forbidden = {f"POST {OWN_SERVICES}"}
    assert "noctaya-deployer" in deploy().stderr
    api.forbidden = {f"POST {RUNTIMES}"}
    assert deploy().stderr.endswith("give an administrator the output of --dry-run\n")
    api.forbidden = {NODES}
    assert "--accelerator-memory" in deploy().stderr
    assert api.writes == []
    assert deploy("--accelerator-memory=24GB").exit_code == 0


def test_a_failure_halfway_takes_back_what_was_created(api: Store, deploy: Deploy) -> None:
    before, api.failing = set(api.objects), {OWN_SERVICES}
    failed = deploy("--gateway=models", uri="hf://gated/Qwen3-8B", HF_TOKEN=TOKEN)
    assert (failed.exit_code, "etcd is down" in failed.stderr) == (1, True)
    assert [method for method, _ in api.writes] == ["POST"] * 3 + ["DELETE"] * 3
    assert set(api.objects) == before


def test_a_gated_models_token_goes_into_a_secret_that_the_service_owns(api: Store, deploy: Deploy) -> None:
    gated = {"uri": "hf://gated/Qwen3-8B"}
    assert "stores HF_TOKEN" in deploy(**gated).stderr
    assert "create secret generic qwen3-8b-hub-token" in deploy("--dry-run", **gated, HF_TOKEN=TOKEN).stderr
    assert deploy(**gated, HF_TOKEN=TOKEN).exit_code == 0
    service, secret = api.objects[SERVICE], api.objects[SECRET]
    assert service["spec"]["model"]["source"]["secretRef"] == {"name": "qwen3-8b-hub-token"}
    assert base64.b64decode(secret["data"]["token"]).decode() == TOKEN
    assert secret["metadata"]["ownerReferences"][0]["uid"] == service["metadata"]["uid"]
    assert deploy("--context-length=8192", **gated).exit_code == 0, "the stored token serves for a change"
    assert "secretRef" in service["spec"]["model"]["source"]


def test_a_second_run_brings_back_a_deleted_secret(api: Store, deploy: Deploy) -> None:
    gated = {"uri": "hf://gated/Qwen3-8B", "HF_TOKEN": TOKEN}
    deploy(**gated)
    api.writes.clear()
    assert (deploy(**gated).exit_code, api.writes) == (0, [])
    del api.objects[SECRET]
    assert "created Secret" in deploy(**gated).stdout
    assert api.objects[SECRET]["metadata"]["ownerReferences"]


def test_a_cache_that_other_options_would_change_is_said_to_stay(api: Store, deploy: Deploy) -> None:
    api.collections["/apis/storage.k8s.io/v1/storageclasses"].append({"metadata": {"name": "fast"}})
    deploy()
    assert "an existing cache" not in deploy("--context-length=8192").stdout
    assert "does not get storageClassName fast" in deploy("--storage-class=fast").stdout
    assert "storageClassName" not in api.objects[SERVICE]["spec"]["cache"]


def test_a_secret_of_somebody_else_is_used_only_if_named(api: Store, deploy: Deploy) -> None:
    gated = {"uri": "hf://gated/Qwen3-8B"}
    assert "there is no Secret typo" in deploy("--secret=typo", **gated).stderr
    api.objects[SECRET] = {"metadata": {}, "data": {"token": base64.b64encode(TOKEN.encode()).decode()}}
    assert "add --secret qwen3-8b-hub-token" in deploy(**gated, HF_TOKEN=TOKEN).stderr
    assert deploy("--secret=qwen3-8b-hub-token", **gated).exit_code == 0
    assert not [path for _, path in api.writes if "secrets" in path]


def test_a_gateway_is_joined_by_its_own_selector_or_made_with_one(api: Store, deploy: Deploy) -> None:
    spec = {"serviceSelector": {"matchLabels": {"team": "a"}}}
    theirs = {
        "apiVersion": "serving.noctaya.io/v1alpha1",
        "kind": "LLMGateway",
        "metadata": {"name": "theirs"},
    }
    api.objects[f"{GATEWAYS}/theirs"] = theirs | {"spec": spec}
    deploy("--gateway=theirs")
    labels = api.objects[SERVICE]["metadata"]["labels"]
    assert labels["team"] == "a"
    api.objects[SERVICE]["status"] |= {"gateway": "new", "authentication": {"inheritedFrom": "new"}}
    done = deploy("--gateway=new")
    assert api.objects[f"{GATEWAYS}/new"]["spec"] == {
        "serviceSelector": {"matchLabels": {"gateway": "new"}},
        "drainTimeout": "5m",
        "aliases": {"Qwen/Qwen3-8B": "qwen3-8b"},
    }
    assert (labels.get("team"), labels["gateway"]) == (None, "new")
    assert "service/new 8080:80" in done.stdout
    assert "Bearer $API_KEY" in done.stdout


@pytest.mark.parametrize(
    ("words", "variables", "said"),
    [
        (["--accelerator-memory=24"], {}, "with its unit"),
        (["--engine=vlm"], {}, "did you mean vllm?"),
        (["--context-length=4q"], {}, "such as 32768 or 32k"),
        (["--cache-type-k", "q8_0"], {}, "engine go after --"),
        (["--max-model-len", "4096"], {}, "--context-length"),
        (["--name=8b"], {}, "begin with a letter"),
        (["hf://a/second"], {}, "one model at a time"),
        ([], {"HF_ENDPOINT": f"https://user:{TOKEN}@mirror.invalid"}, "without a user"),
    ],
)
def test_wrong_usage_is_named(deploy: Deploy, words: list[str], variables: dict[str, str], said: str) -> None:
    done = deploy(*words, **variables)
    assert (done.exit_code, said in " ".join(done.stderr.split())) == (2, True), done.stderr


def followed(*statuses: Object, timeout: float = 1000, interval: float = 0) -> list[str]:
    """The lines for a service that has these statuses, ten seconds each; the last one stays."""
    pending, time = list(statuses), [0.0]
    ticks = count(10, 10)

    def read() -> Object:
        status = pending.pop(0) if len(pending) > 1 else pending[0]
        if status is UNREACHABLE:
            raise ClusterError("no answer")
        return {"metadata": {"name": "chat", "namespace": "models", "generation": 2}, "status": status}

    def pause(_seconds: float) -> None:
        time[0] = next(ticks)

    lines: list[str] = []
    follower = follow(read, timeout=timeout, clock=lambda: time[0], pause=pause, download_interval=interval)
    if errors := follow_all({"chat": follower}, lambda _, line: lines.append(line), pause):
        raise errors["chat"]
    return lines


def test_services_are_followed_together_and_a_failure_ends_only_its_own() -> None:
    def failing() -> Iterator[str]:
        yield from ("a1", "")
        raise OptionError("a2")

    lines: list[str] = []
    followers = {"a": failing(), "b": iter(["b1", "", "", "b2"])}
    errors = follow_all(followers, lambda _, line: lines.append(line), lambda _: None)
    assert lines == ["a1", "b1", "b2"]
    assert {name: str(error) for name, error in errors.items()} == {"a": "a2"}


def downloading(**prewarm: Any) -> Object:
    return {"phase": "Prewarming", "prewarm": {"state": "Running", "bytesTotal": 4 << 30, **prewarm}}


def test_following_shows_the_download_and_outlasts_a_short_failure() -> None:
    failed = {
        "conditions": [{"type": "Degraded", "status": "True", "reason": "PrewarmFailed", "message": "503"}]
    }
    running = downloading(bytesDone=1 << 30, bytesPerSecond=100 << 20, etaSeconds=31)
    assert followed({}, READY | {"observedGeneration": 1}, failed, running, UNREACHABLE, READY) == [
        "waiting for the operator",
        "PrewarmFailed: 503",
        "downloading 25% of 4.0 GiB, 100 MiB/s, 31s left",
    ]
    with pytest.raises(OptionError, match=r"(?s)PrewarmFailed: 503.*noctaya explain chat -n models"):
        followed(running, failed, timeout=2 * FAILURE_GRACE)
    with pytest.raises(ClusterError, match="no answer"):
        followed(running, UNREACHABLE)
    with pytest.raises(WaitTimeout, match="keeps trying: downloading 25%"):
        followed(running, timeout=60)
    assert followed(downloading(message="no hub"), READY) == ["downloading 0% of 4.0 GiB: no hub"]


def test_following_outlasts_the_deletion_of_an_earlier_services_claim() -> None:
    def conflict(message: str) -> Object:
        return {
            "conditions": [
                {"type": "Degraded", "status": "True", "reason": "NameConflict", "message": message}
            ]
        }

    deleting = conflict("the claim is being deleted and will be recreated")
    assert followed(*[deleting] * 30, conflict("another object is in the way for a moment"), READY)
    with pytest.raises(OptionError, match="being deleted"):
        followed(deleting, timeout=3600)
    with pytest.raises(OptionError, match="NameConflict"):
        followed(*[conflict("the claim is there and was not made for this service")] * 30, READY)


@pytest.mark.parametrize(("condition", "before"), [("Degraded", ""), ("AutoscalingReady", "KEDA is ready; ")])
def test_following_names_the_deleted_claim_that_it_waits_for(condition: str, before: str) -> None:
    note = "PersistentVolumeClaim chat-cache is being deleted and will be recreated"
    status = {
        "conditions": [{"type": condition, "status": "True", "reason": "Any", "message": before + note}]
    }
    assert followed(status, status, READY) == [f"waiting: {note}"]


def test_following_knows_a_deletion_by_its_field_whatever_the_words_are() -> None:
    degraded = {"type": "Degraded", "status": "True", "reason": "NameConflict", "message": "the claim goes"}
    status = {"conditions": [degraded], "awaitedDeletion": {"message": "the claim goes", "blocks": True}}
    assert followed(*[status] * 30, READY) == ["waiting: the claim goes"]
    beside = status | {"awaitedDeletion": {"message": "another claim goes"}}
    with pytest.raises(OptionError, match="NameConflict"):
        followed(*[beside] * 30, READY)


def test_following_says_why_a_download_has_no_node() -> None:
    wait = {"cause": "NodeComing", "message": "Karpenter is adding l4-x", "download": True}
    failed = [{"type": "Degraded", "status": "True", "reason": "StartFailed", "message": "earlier"}]
    waiting = {"phase": "Prewarming", "podWait": wait}
    lines = followed(waiting, *[waiting | {"conditions": failed}] * 6, READY)
    assert lines == ["the download waits: Karpenter is adding l4-x"]


def test_following_ends_if_no_node_comes_for_the_download() -> None:
    def waiting(cause: str) -> Object:
        return {"phase": "Prewarming", "podWait": {"cause": cause, "message": "no match", "download": True}}

    with pytest.raises(OptionError, match=r"(?s)the download waits: no match.*stays on the cluster"):
        followed(waiting("Unschedulable"), timeout=130)
    assert followed(*[waiting("Unschedulable")] * 9, *[waiting("NodeComing")] * 30, READY)
    assert followed(*[waiting("AcceleratorsInUse")] * 30, READY)
    assert followed(*[waiting("QueueInUse")] * 30, READY)


def test_progress_is_spaced_out_but_other_news_is_not() -> None:
    steps = [{"prewarm": {"bytesTotal": 100, "bytesDone": done}} for done in (1, 2, 3)]
    lines = followed(*steps, {"prewarm": {"state": "Complete"}}, READY, interval=15)
    assert [line.split()[1] for line in lines] == ["1%", "3%", "and"]


def test_the_context_is_written_as_in_a_models_file(deploy: Deploy) -> None:
    assert "4,096 tokens, as asked" in deploy("--context-length=4k").stdout
    assert "give --context-length 4k" in deploy("--context=4k").stderr
