"""Every example is taken by a real API server, strictly, and by `noctaya validate`; no file is forgotten."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from noctaya_cli.main import app
from noctaya_core.manifests.loading import load_manifests
from noctaya_pages.commands import PAGES, REPOSITORY, fences
from noctaya_pages.stage import Stage
from typer.testing import CliRunner

EXAMPLES = REPOSITORY / "examples"
KUSTOMIZED = sorted(
    file.parent.relative_to(REPOSITORY).as_posix()
    for file in EXAMPLES.rglob("kustomization.yaml")
    if file.parent != EXAMPLES
)
PLAIN = ("examples/quickstart", "examples/second-model")
PROFILES = sorted(
    {
        file.parent.relative_to(REPOSITORY).as_posix()
        for file in EXAMPLES.rglob("*.yaml")
        if "kind: InferenceRuntime" in file.read_text(encoding="utf-8")
    }
)

WRITTEN_OUT = {
    f"{page}:{fence.map[0]}": fence.content
    for page in PAGES
    for fence in fences(page)
    if fence.info == "yaml" and fence.map and "\nkind: " in f"\n{fence.content}"
    if not fence.content.startswith(("# examples/schedulers/", "# examples/flux/"))
}
"""Whole objects of ours in pages; what is only a piece of one has no kind."""


def manifests(folder: Path) -> Iterator[Path]:
    """The files that make up the objects of a folder."""
    kustomization = yaml.safe_load((folder / "kustomization.yaml").read_text(encoding="utf-8"))
    for name in kustomization.get("resources", ()):
        target = (folder / name).resolve()
        yield from manifests(target) if target.is_dir() else (target,)
    for generated in kustomization.get("configMapGenerator", ()):
        yield from ((folder / name.rpartition("=")[2]).resolve() for name in generated.get("files", ()))


@pytest.mark.timeout(600)
def test_the_api_server_takes_every_example(stage: Stage) -> None:
    stage.prepare(installed=True)
    for folder, flag in [*((each, "-k") for each in KUSTOMIZED), *((each, "-f") for each in PLAIN)]:
        output = stage.run(f"kubectl apply --dry-run=server --validate=strict {flag} {folder}")
        assert output
        assert [line for line in output.splitlines() if "(server dry run)" not in line] == []


@pytest.mark.parametrize("folder", PROFILES)
def test_noctaya_takes_every_profile(folder: str, tmp_path: Path) -> None:
    result = CliRunner().invoke(app, ["validate", str(REPOSITORY / folder)], env={"HOME": str(tmp_path)})
    assert result.exit_code == 0, result.output
    assert "LLMService" in result.output
    assert "is not replaced" not in result.output


@pytest.mark.parametrize("place", WRITTEN_OUT)
def test_noctaya_takes_a_service_that_a_page_writes_out(place: str, tmp_path: Path) -> None:
    written = tmp_path / "written.yaml"
    written.write_text(WRITTEN_OUT[place], encoding="utf-8")
    found = load_manifests([written])
    assert found.services or found.runtimes or found.gateways


def test_the_manifest_of_the_readme_is_complete(tmp_path: Path) -> None:
    [manifest] = [fence.content for fence in fences("README.md") if fence.info == "yaml"]
    written = tmp_path / "written.yaml"
    written.write_text(manifest, encoding="utf-8")
    result = CliRunner().invoke(app, ["validate", str(written)], env={"HOME": str(tmp_path)})
    assert result.exit_code == 0, result.output
    assert "LLMService/qwen: the engine serves qwen" in result.output
    assert "warning" not in result.output
    runtime, service = yaml.safe_load_all(manifest)
    assert runtime["spec"]["lifecycle"]["preStopDrain"]
    assert service["spec"]["updatePolicy"] == "Rollback", "the README promises a rollback"


def test_every_example_drains_and_leaves_llamacpp_a_thread_for_its_probe() -> None:
    runtimes = {
        file: each["spec"]
        for folder in PROFILES
        for file in (REPOSITORY / folder).glob("*.yaml")
        for each in yaml.safe_load_all(file.read_text(encoding="utf-8"))
        if each.get("kind") == "InferenceRuntime"
    }
    assert runtimes
    for file, spec in runtimes.items():
        assert spec["lifecycle"]["preStopDrain"], file
        if "ggml-org/llama.cpp" in spec["container"]["image"]:
            variables = {each["name"] for each in spec["container"].get("env", ())}
            assert "LLAMA_ARG_THREADS_HTTP" in variables, file


def test_there_is_an_example_of_each_kind() -> None:
    kinds = {Path(each).parts[1] for each in (*KUSTOMIZED, *PLAIN)}
    assert {"nvidia", "ascend", "quickstart", "security", "observability"} <= kinds
    assert len(PROFILES) >= 6


def test_the_folder_of_rented_gpus_applies_only_the_pool_for_eks() -> None:
    folder = EXAMPLES / "rented-gpus"
    assert list(manifests(folder)) == [(folder / "eks/nodepool.yaml").resolve()]


def test_no_file_of_the_examples_is_forgotten() -> None:
    reached = {file for folder in KUSTOMIZED for file in manifests(REPOSITORY / folder)}
    reached |= {file for folder in PLAIN for file in (REPOSITORY / folder).glob("*.yaml")}
    there = {
        file
        for file in EXAMPLES.rglob("*")
        if file.suffix in {".yaml", ".yml", ".json"} and file.name != "kustomization.yaml"
    }
    assert there - reached == set()


def test_a_page_that_quotes_an_example_agrees_with_its_file() -> None:
    blocks = [block.content for page in PAGES for block in fences(page)]
    quotes = [(named[1], block) for block in blocks if (named := re.match(r"# (examples/\S+)\n", block))]
    assert quotes
    for file, quote in quotes:
        written = (REPOSITORY / file).read_text(encoding="utf-8")
        assert list(yaml.safe_load_all(quote)) == list(yaml.safe_load_all(written)), file
