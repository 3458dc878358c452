"""Adapters, and the headers of their base, from a registry."""

import json
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.messages.adapters import AdapterOrder, Cause, Location, WantedAdapter
from noctaya_prewarm.adapters import files, registry
from noctaya_prewarm.adapters.command import bring_adapters
from noctaya_prewarm.process.run import Run
from noctaya_small_models.adapters import write_peft_adapter, write_tiny_checkpoint
from oci_artifacts import LAYER, descriptor, image_of, manifest_of, packed, sha256, tar_of, titled, tree_of
from registries import LyingRegistry, basic, serve_beside


def artifact(folder: Path, form: str) -> dict[str, bytes]:
    """What a registry serves for a folder, whose name becomes the tag."""
    content = tree_of(folder)
    members = [(f"models/{name}", data) for name, data in content.items()]
    if form == "files":
        blobs = list(content.values())
        manifest = manifest_of([titled(data, name) for name, data in content.items()])
    elif form == "tar":
        blobs = [tar_of([member]) for member in members]
        manifest = image_of([descriptor(blob) for blob in blobs])
    else:
        blobs = [packed(tar_of(members))]
        manifest = image_of([descriptor(blobs[0], media_type=f"{LAYER}+gzip")])
    return {folder.name: manifest} | {f"sha256:{sha256(blob)}": blob for blob in (manifest, *blobs)}


@pytest.mark.parametrize("form", ["files", "tar", "gzip"])
def test_a_private_registry(run: Run, tmp_path: Path, form: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "QUIET_SECONDS", 0)
    monkeypatch.setattr(registry, "_LOGIN_SECONDS", 0)
    base = write_tiny_checkpoint(tmp_path / "base")
    good = write_peft_adapter(tmp_path / "good", base)
    deep = write_peft_adapter(tmp_path / "deep", write_tiny_checkpoint(tmp_path / "other", layers=3))
    blobs = artifact(base, form) | artifact(good, form) | artifact(deep, form)
    commit = f"sha256:{sha256(blobs['good'])}"
    with serve_beside(LyingRegistry(blobs, token="granted").answer) as host:
        (tmp_path / ".dockerconfigjson").write_text(json.dumps({"auths": {host: {"auth": basic()}}}))

        def tagged(tag: str, **changes: Any) -> Location:
            access: dict[str, Any] = {"endpoint": f"http://{host}", "secret_dir": str(tmp_path)}
            return Location(uri=f"oci://{host}/team/model:{tag}", **access | changes)

        causes = {
            tagged("good"): None,
            tagged("deep", commit=commit): None,
            tagged("deep"): Cause.WRONG_BASE,
            tagged("absent"): Cause.NOT_FOUND,
            tagged("good", secret_dir=""): Cause.NOT_AUTHORISED,
        }
        wanted = tuple(WantedAdapter(name=f"a{number}", source=each) for number, each in enumerate(causes))
        order = AdapterOrder(engine="vllm", base=tagged("base"), adapters=wanted)
        results = bring_adapters(run, order, root=tmp_path / "root").results
    assert [result.cause for result in results] == list(causes.values()), results
    assert results[0].commit == commit
    weights = "adapter_model.safetensors"
    assert tree_of(tmp_path / "root" / results[0].folder)[weights] == tree_of(good)[weights]
