"""`deploy` without the internet: images from a mirror, and weights from a registry or a volume."""

import re
import shutil
from copy import deepcopy
from pathlib import Path

import pytest
from noctaya_api.v1alpha1 import LLMService
from noctaya_cli.deploy import lookup

from ..gguf_files import gguf_bytes
from .conftest import Deploy
from .samples import QWEN3_GGUF, Object
from .store import OWN_SERVICES, RUNTIMES, SERVICE, Store, specs

CHAT = f"{OWN_SERVICES}/chat"
MIRROR = "mirror.example.com:5000"
TAGGED, PINNED = f"oci://{MIRROR}/chat:v1", f"oci://{MIRROR}/chat@sha256:{'a' * 64}"


def models(source: str, copy: str = "weights") -> str:
    return f"models:\n  chat:\n    source: {source}\n    localCopy: {copy}\n    maxReplicas: 2\n"


def container(api: Store, service: str) -> Object:
    runtime = api.objects[service]["spec"]["runtime"]["name"]
    return dict(api.objects[f"{RUNTIMES}/{runtime}"]["spec"]["container"])


@pytest.fixture
def offline(apply: Deploy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Deploy:
    """Deploy a file that has the folder `weights` beside it, and fail if a hub is asked."""
    (tmp_path / "weights").mkdir()
    (tmp_path / "weights/chat.gguf").write_bytes(gguf_bytes(QWEN3_GGUF))
    monkeypatch.setattr(lookup, "inspect_model", lambda uri, **_: pytest.fail(f"{uri} was listed"))
    return apply


@pytest.mark.parametrize("copy", ["weights", "weights/chat.gguf"])
@pytest.mark.parametrize(
    ("uri", "more", "strategy"),
    [
        (TAGGED, {"allowTags": True, "endpoint": f"http://{MIRROR}"}, "PerReplica"),
        (PINNED, {"endpoint": f"http://{MIRROR}"}, "PerReplica"),
        ("oci://other.example.com/chat:v1", {"allowTags": True}, "PerReplica"),
        ("pvc://models/chat", {}, "None"),
    ],
)
def test_a_model_is_planned_from_its_local_copy(
    api: Store, offline: Deploy, *, uri: str, more: Object, strategy: str, copy: str
) -> None:
    offline(models(uri, copy), f"--endpoint=http://{MIRROR}")
    spec = api.objects[CHAT]["spec"]
    LLMService.model_validate(api.objects[CHAT] | {"status": None})
    assert spec["model"]["source"] == {"uri": uri, **more}
    assert (spec["cache"]["strategy"], spec["scaling"]["max"]) == (strategy, 2)
    assert "{{ .Model.Path }}/chat.gguf" in spec["runtime"]["argsOverride"]


@pytest.mark.parametrize("uri", [TAGGED, "pvc://models"])
def test_an_unchanged_model_needs_no_copy(api: Store, offline: Deploy, tmp_path: Path, uri: str) -> None:
    offline(models(uri), f"--image-registry={MIRROR}")
    before = deepcopy(api.objects)
    shutil.rmtree(tmp_path / "weights")
    offline(models(uri), "--keep")
    assert api.objects == before


@pytest.mark.parametrize(
    ("uri", "copy", "message"),
    [
        (TAGGED, "", "set `localCopy`"),
        (TAGGED, "absent", "there is no file or folder"),
        (TAGGED, "[a, b]", "expected the path"),
        (TAGGED, "keys.txt", "keys.txt can't be read"),
        ("hf://org/name", "weights", "only for oci:// and pvc://"),
        ("pvc://models/chat.gguf", "weights", "write pvc://models as the source"),
    ],
)
def test_a_wrong_copy_is_named(api: Store, offline: Deploy, uri: str, copy: str, message: str) -> None:
    assert message in offline(models(uri, copy), code=1).output
    assert CHAT not in api.objects


def test_a_claim_replaces_a_model_only_if_it_exists(api: Store, offline: Deploy) -> None:
    offline(models(TAGGED))
    api.writes.clear()
    assert "there is no PVC store" in offline(models("pvc://store/chat"), "--prune", code=1).stderr
    assert api.writes == []
    api.objects["/api/v1/namespaces/models/persistentvolumeclaims/store"] = {"metadata": {"name": "store"}}
    offline(models("pvc://store/chat"), "--prune")
    assert specs(api)["chat"]["model"]["source"]["uri"] == "pvc://store/chat"
    assert "prewarm" not in specs(api)["chat"]["cache"]
    offline(models(TAGGED))
    assert specs(api)["chat"]["cache"]["prewarm"]
    assert specs(api)["chat"]["cache"]["strategy"] == "PerReplica"


def test_a_claim_as_the_source_has_no_cache_copies(api: Store, offline: Deploy) -> None:
    text = "models:\n  chat: {source: '%s', localCopy: weights, cacheCopies: %d}"
    offline(text % (TAGGED, 2))
    assert specs(api)["chat"]["cache"]["maxCopies"] == 2
    api.objects["/api/v1/namespaces/models/persistentvolumeclaims/store"] = {"metadata": {"name": "store"}}
    assert "does not download pvc://store" in offline(text % ("pvc://store", 2), code=1).stderr
    offline(text % ("pvc://store", 1), "--prune")
    assert "maxCopies" not in specs(api)["chat"]["cache"]


def test_a_mirrored_image_keeps_its_build_and_its_variables(api: Store, offline: Deploy) -> None:
    offline(models(TAGGED))
    public = container(api, CHAT)
    assert "-cuda" in public["image"]
    offline(models(TAGGED), f"--image-registry={MIRROR}/team/")
    assert container(api, CHAT) == public | {"image": public["image"].replace("ghcr.io", f"{MIRROR}/team")}


def test_an_image_of_docker_hub_keeps_its_whole_path(api: Store, deploy: Deploy) -> None:
    assert deploy(f"--image-registry={MIRROR}").exit_code == 0
    assert container(api, SERVICE)["image"].startswith(f"{MIRROR}/vllm/vllm-openai:")


@pytest.mark.parametrize("registry", ["https://mirror.example.com", "team", "mirror.example.com/a:1", "/"])
def test_a_mirror_begins_with_a_host(deploy: Deploy, registry: str) -> None:
    result = deploy(f"--image-registry={registry}")
    assert result.exit_code == 2
    assert "expected a registry's host" in result.output


def test_the_manuals_file_for_a_nodes_folder_deploys(api: Store, offline: Deploy, tmp_path: Path) -> None:
    page = (Path(__file__).parents[4] / "docs/reference/weights.md").read_text(encoding="utf-8")
    (text,) = re.findall(r"```yaml\n(models:\n  mine:[^`]+)", page)
    (tmp_path / "weights/mine.gguf").write_bytes(gguf_bytes(QWEN3_GGUF))
    offline(text.replace("/srv/models", "weights"))
    assert "{{ .Model.Path }}/mine.gguf" in specs(api)["mine"]["runtime"]["argsOverride"]
