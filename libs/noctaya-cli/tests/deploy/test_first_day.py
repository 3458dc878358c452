"""What `deploy` and `doctor` say about a cloud's storage, GPU drivers and open engines."""

import json
from pathlib import Path

import pytest
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.cluster.access import connect
from noctaya_cli.deploy import lookup
from noctaya_cli.doctor.platform_checks import check_storage
from noctaya_cli.planner import engines

from . import samples
from .conftest import Deploy
from .store import NODES, RUNTIMES, Store, specs

CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
EBS, AUTO_MODE = "ebs.csi.aws.com", "ebs.csi.eks.amazonaws.com"
KEYED = "keys: keys.txt\nmodels:\n  chat: hf://org/a\n"
OPEN = "other Pods can call the engine of"
LIBRARIES = "/usr/local/nvidia/lib:/usr/local/nvidia/lib64:/usr/local/cuda/lib64"


@pytest.mark.parametrize(
    ("provisioner", "running", "is_default", "said"),
    [
        ("kubernetes.io/aws-ebs", "", False, "add-on aws-ebs-csi-driver"),
        ("kubernetes.io/aws-ebs", AUTO_MODE, False, f"with the provisioner {AUTO_MODE}"),
        (EBS, "efs.csi.aws.com", True, f"{EBS}, which no node runs"),
        ("kubernetes.io/gce-pd", "", True, "pd.csi.storage.gke.io"),
        ("kubernetes.io/azure-disk", "", True, "disk.csi.azure.com"),
        ("kubernetes.io/no-provisioner", "", True, "if none of its volumes is available"),
        ("kubernetes.io/aws-ebs", EBS, False, ""),
        (AUTO_MODE, AUTO_MODE, True, ""),
        ("rancher.io/local-path", "", True, ""),
    ],
)
def test_a_class_without_its_driver_is_named(
    api: Store, deploy: Deploy, tmp_path: Path, *, provisioner: str, running: str, is_default: bool, said: str
) -> None:
    default = {"storageclass.kubernetes.io/is-default-class": json.dumps(is_default)}
    api.collections[CLASSES] = [
        {"metadata": {"name": "gp2", "annotations": default}, "provisioner": provisioner}
    ]
    if running:
        drivers = {"csi.volume.kubernetes.io/nodeid": json.dumps({running: "i-1"})}
        api.collections[NODES][0]["metadata"]["annotations"] = drivers
    doctor = repr(list(check_storage(connect(api.kubeconfig(tmp_path), None), [], api.collections[NODES])))
    for text in (deploy().stdout, deploy().stdout, doctor):
        assert ("may stay Pending" in text) == bool(said)
        assert said in text
    assert "qwen3-8b" in specs(api)


def test_a_class_is_not_blamed_if_the_nodes_are_hidden_or_it_is_unused(api: Store, deploy: Deploy) -> None:
    api.collections[CLASSES][0]["provisioner"] = EBS
    assert "Pending" not in deploy("--max-replicas=2", "--dry-run").stderr
    api.forbidden.add(f"GET {NODES}")
    done = deploy("--accelerator-memory=24G")
    assert (done.exit_code, "Pending" in done.stdout) == (0, False)


def test_llamacpp_finds_the_driver_on_gke(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda *_args, **_more: samples.gguf())
    api.collections[NODES] = [samples.gpu_node(driver="", labels={"cloud.google.com/gke-nodepool": "gpu"})]
    said = deploy().stdout
    assert "driver 570 or newer" in said
    assert "may miss the driver" not in said
    (runtime,) = api.collections[RUNTIMES]
    assert runtime["spec"]["family"] == Family.LLAMACPP
    assert runtime["spec"]["container"]["env"].pop() == {"name": "LD_LIBRARY_PATH", "value": LIBRARIES}
    api.writes.clear()
    assert f"add LD_LIBRARY_PATH={LIBRARIES}" in deploy().stdout
    assert api.writes == []
    assert "may miss the driver" in deploy("--name=other").stdout
    assert api.collections[RUNTIMES] == [runtime]


@pytest.mark.parametrize("option", ["--toleration=gpu:NoSchedule", "--engine=llamacpp"])
def test_an_engine_that_was_deployed_without_the_library_path_keeps_its_runtime(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch, option: str
) -> None:
    monkeypatch.setattr(lookup, "inspect_model", lambda *_args, **_more: samples.gguf())
    with monkeypatch.context() as earlier:
        earlier.setattr(engines, "library_variables", lambda _image: {})
        assert deploy(option).exit_code == 0
    runtime = specs(api)["qwen3-8b"]["runtime"]
    api.writes.clear()
    assert (deploy(option).exit_code, api.writes) == (0, [])
    assert deploy(option, "--sleep-after=5m").exit_code == 0
    assert specs(api)["qwen3-8b"]["runtime"] == runtime


def test_a_file_isolates_its_engines_without_a_restart(api: Store, apply: Deploy) -> None:
    assert OPEN not in apply(KEYED.removeprefix("keys: keys.txt\n")).stdout
    assert f"{OPEN} chat" in apply(KEYED).stdout
    assert "isolateEngine" not in specs(api)["chat"]["endpoint"]
    said = apply(KEYED + "defaults: {isolateEngine: true}").stdout
    assert "updated LLMService chat: spec.endpoint.isolateEngine\n" in said
    assert "network plugin" in said
    assert OPEN not in said
    assert specs(api)["chat"]["endpoint"]["isolateEngine"] is True
    assert OPEN in apply(KEYED, "--keep").stdout


def test_one_model_is_isolated_by_an_option(api: Store, deploy: Deploy, apply: Deploy) -> None:
    apply(KEYED)
    assert "add --isolate-engine" in deploy("--gateway=models").stdout
    assert OPEN not in deploy("--gateway=models", "--isolate-engine").stdout
    deploy("--keep", "--sleep-after=5m")
    assert specs(api)["qwen3-8b"]["endpoint"]["isolateEngine"] is True
    assert "drops --isolate-engine" in deploy("--gateway=models", "--yes").stderr
