"""The ways to pack a model: modelcars, indexes, and the layouts of Ollama, Docker and ModelPack."""

import json
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from noctaya_prewarm.cache.verify import verify
from noctaya_prewarm.errors import Refused
from noctaya_prewarm.oci.artifact import plan_content
from noctaya_prewarm.oci.manifest import resolve
from noctaya_prewarm.oci.stage import stage
from noctaya_prewarm.process.run import Run
from oci_artifacts import (
    INDEX,
    LAYER,
    LAYER_GZIP,
    LAYER_ZSTD,
    TITLE,
    LayoutWriter,
    Member,
    descriptor,
    entry,
    image_of,
    index_of,
    manifest_of,
    packed,
    sha256,
    source_of,
    special,
    tar_of,
    titled,
    tree_of,
    unpacked_layer,
    zstd_packed,
)

Staged = Callable[[str], dict[str, bytes]]
FILEPATH = "org.cncf.model.filepath"
OLLAMA, DOCKER, CNCF = (
    "application/vnd.ollama.image.",
    "application/vnd.docker.ai.",
    "application/vnd.cncf.model.",
)
ATTESTATION = {"vnd.docker.reference.type": "attestation-manifest"}
BASE: list[Member] = [
    special("./", tarfile.DIRTYPE),
    ("bin/busybox", b"program"),
    special("bin/sh", tarfile.LNKTYPE, linkname="bin/busybox"),
    special("lib64", tarfile.SYMTYPE, linkname="usr/lib64"),
    special("dev/null", tarfile.CHRTYPE),
    ("usr/lib/systemd/system/system-systemd\\x2dcryptsetup.slice", b"unit"),
    ("models-of-others/a", b"x"),
]


@pytest.fixture
def staged(layout: LayoutWriter, cache: Path, new_run: Callable[[], Run]) -> Staged:
    """Stage a digest and verify it. Gives its files."""

    def run_it(digest: str) -> dict[str, bytes]:
        target, run = cache / f"sha256-{digest}", new_run()
        marker = target / ".noctaya-ready"
        source = source_of(digest)
        stage(layout=layout.root, source=source, target=str(target), marker=str(marker), prune=False, run=run)
        progress = run.progress.snapshot()
        assert progress.bytesDone <= progress.bytesTotal
        verify(new_run(), marker=marker, deep=True)
        return tree_of(target)

    return run_it


def layer(layout: LayoutWriter, content: bytes, media_type: str, **annotations: str) -> dict[str, Any]:
    layout.blob(content)
    return descriptor(content, media_type=media_type, **annotations)


@pytest.mark.parametrize("prefix", ["models", "./models", "/models"])
def test_a_modelcar_is_its_directory_models(
    layout: LayoutWriter, staged: Staged, cache: Path, prefix: str
) -> None:
    model: list[Member] = [special(prefix, tarfile.DIRTYPE), (f"{prefix}/a", b"1"), (f"{prefix}/sub/b", b"2")]
    assert staged(layout.image(BASE, model)) == {"a": b"1", "sub/b": b"2"}
    assert not [path for path in cache.rglob("*") if path.is_symlink()]


def test_a_base_may_have_more_files_than_a_model(layout: LayoutWriter, staged: Staged) -> None:
    base = [(f"usr/share/{number}", b"") for number in range(5000)]
    assert staged(layout.image(base, [("models/a", b"1")])) == {"a": b"1"}


@pytest.mark.parametrize(
    ("layers", "expected"),
    [
        ([["a"]], {"a": 1, "d/b": 0}),
        ([[".wh.a"]], {"d/b": 0}),
        ([[".wh.d"]], {"a": 0}),
        ([[".wh.d"], ["d/c"]], {"a": 0, "d/c": 2}),
        ([["d/c", "d/.wh..wh..opq"]], {"a": 0, "d/c": 1}),
        ([[".wh..wh..opq", "c"]], {"c": 1}),
        ([[".wh.a", "a"]], {"a": 1, "d/b": 0}),
        ([["d"]], {"a": 0, "d": 1}),
        ([["a/c"]], {"a/c": 1, "d/b": 0}),
        ([["d"], ["d/c"]], {"a": 0, "d/c": 2}),
        ([["/.wh.models"], ["c"]], {"c": 2}),
        ([["/.wh..wh..opq", "c"]], {"c": 1}),
        ([["/old.gguf"], ["/.wh.old.gguf"]], {"a": 0, "d/b": 0}),
    ],
)
def test_later_layers_replace_and_delete(
    layout: LayoutWriter, staged: Staged, layers: list[list[str]], expected: dict[str, int]
) -> None:
    """Each file holds the number of its layer."""
    members = [
        [(name[1:] if name[0] == "/" else f"models/{name}", b"%d" % number) for name in names]
        for number, names in enumerate([["a", "d/b"], *layers])
    ]
    assert staged(layout.image(BASE, *members)) == {name: b"%d" % number for name, number in expected.items()}


def test_a_link_that_a_later_layer_replaced_does_no_harm(layout: LayoutWriter, staged: Staged) -> None:
    link = special("models/a", tarfile.SYMTYPE, linkname="/etc/passwd")
    assert staged(layout.image([link], [("models/a", b"1")])) == {"a": b"1"}


@pytest.mark.parametrize(
    ("files", "links"),
    [
        ({"data/model.gguf": b"1"}, {"model.gguf": b"1"}),
        ({"models/README": b"1", "llm/model.gguf": b"2"}, {"model.gguf": b"2"}),
        ({"models/code.py": b"1", "config.json": b"{}", "model.safetensors": b"2"}, {}),
    ],
)
def test_an_image_that_is_no_modelcar_is_taken_whole(
    layout: LayoutWriter, staged: Staged, files: dict[str, bytes], links: dict[str, bytes]
) -> None:
    assert staged(layout.image(files.items())) == files | links


def test_paths_that_earlier_releases_gave_an_image_still_lead_to_its_files(
    layout: LayoutWriter, staged: Staged, cache: Path
) -> None:
    digest = layout.image([("models/model.gguf", b"1")])
    target = cache / f"sha256-{digest}"
    for _ in ("staged", "repaired"):
        staged(digest)
        assert (target / "model.gguf").read_bytes() == (target / "models/model.gguf").read_bytes() == b"1"
        (target / "model.gguf").unlink()


def as_earlier_releases(manifest: Any, **_: Any) -> Any:
    """They did not tell an image from an artifact."""
    return plan_content(type(manifest)(layers=manifest.layers))


def test_an_image_that_an_earlier_release_staged_stays_as_it_is(
    layout: LayoutWriter, staged: Staged, monkeypatch: pytest.MonkeyPatch
) -> None:
    digest = layout.image([("models/a", b"1")])
    with monkeypatch.context() as patch:
        patch.setattr("noctaya_prewarm.oci.stage.plan_content", as_earlier_releases)
        assert staged(digest) == {"models/a": b"1"}
    assert staged(digest) == {"models/a": b"1"}


def test_titled_layers_of_an_image_are_unpacked_also_if_an_earlier_release_kept_them(
    layout: LayoutWriter, staged: Staged, monkeypatch: pytest.MonkeyPatch
) -> None:
    config, card = tar_of([("models/config.json", b"{}")]), packed(tar_of([("models/README.md", b"card")]))
    layers = [
        layer(layout, config, LAYER, **{TITLE: "config.json"}),
        layer(layout, card, LAYER_GZIP, **{TITLE: "README.md"}),
    ]
    digest = layout.manifest(image_of(layers))
    with monkeypatch.context() as patch:
        patch.setattr("noctaya_prewarm.oci.stage.plan_content", as_earlier_releases)
        assert staged(digest)["config.json"] == config
    assert staged(digest) == {"config.json": b"{}", "README.md": b"card"}


@pytest.mark.parametrize("describe", [manifest_of, image_of])
def test_files_that_oras_pushed_stay_files(
    layout: LayoutWriter, staged: Staged, describe: Callable[[Any], bytes]
) -> None:
    files = {"data.tar": tar_of([("models/a", b"1")]), "config.json": b"{}", "vocab.gz": packed(b"words")}
    layers = [layer(layout, content, LAYER, **{TITLE: name}) for name, content in files.items()]
    assert staged(layout.manifest(describe(layers))) == files


def test_zstd_layers(layout: LayoutWriter, staged: Staged) -> None:
    layers = [layer(layout, zstd_packed(tar_of(one)), LAYER_ZSTD) for one in (BASE, [("models/a", b"1")])]
    assert staged(layout.manifest(image_of(layers))) == {"a": b"1"}


@pytest.mark.parametrize(
    ("prefix", "names"),
    [
        (
            OLLAMA,
            [
                ("model", "model.gguf"),
                ("projector", "model.mmproj.gguf"),
                ("template", "template"),
                ("license", "LICENSE-00001-of-00002"),
                ("license", "LICENSE-00002-of-00002"),
                ("params", "params"),
            ],
        ),
        (
            DOCKER,
            [
                ("gguf.v3", "model.gguf"),
                ("chat.template.jinja", "chat_template.jinja"),
                ("license", "LICENSE"),
            ],
        ),
        (
            DOCKER,
            [
                ("gguf.v3", "model-00001-of-00002.gguf"),
                ("mmproj", "model.mmproj.gguf"),
                ("gguf.v3", "model-00002-of-00002.gguf"),
            ],
        ),
        (DOCKER, [("safetensors", "model.safetensors")]),
    ],
)
def test_layers_without_a_name_get_one_that_engines_find(
    layout: LayoutWriter, staged: Staged, prefix: str, names: list[tuple[str, str]]
) -> None:
    layers = [layer(layout, name.encode(), prefix + kind) for kind, name in names]
    files = staged(layout.manifest(image_of(layers)))
    assert files == {name: name.encode() for _, name in names}
    assert min(name for name in files if name.endswith((".gguf", ".safetensors"))) == names[0][1]


def test_docker_s_paths_and_its_archive_of_configuration(layout: LayoutWriter, staged: Staged) -> None:
    layers = [
        layer(layout, b"1", DOCKER + "safetensors", **{FILEPATH: "encoder/model.safetensors"}),
        layer(layout, tar_of([("config.json", b"{}")]), DOCKER + "vllm.config.tar"),
    ]
    assert staged(layout.manifest(manifest_of(layers))) == {
        "encoder/model.safetensors": b"1",
        "config.json": b"{}",
    }


def test_modelpack(layout: LayoutWriter, staged: Staged) -> None:
    def notes(name: str) -> dict[str, str]:
        return {FILEPATH: name, TITLE: name}

    layers = [
        layer(layout, b"1", CNCF + "weight.v1.raw", **{FILEPATH: "model.gguf"}),
        layer(
            layout, tar_of([("config.json", b"{}")]), CNCF + "weight.config.v1.tar", **notes("config.json")
        ),
        layer(
            layout,
            zstd_packed(tar_of([("models/a.py", b"2")])),
            CNCF + "code.v1.tar+zstd",
            **notes("models/a.py"),
        ),
    ]
    expected = {"model.gguf": b"1", "config.json": b"{}", "models/a.py": b"2"}
    assert staged(layout.manifest(manifest_of(layers))) == expected


A, B, C = (manifest_of([titled(b"x", name)]) for name in "abc")
INNER = index_of(entry(A, "linux/arm64"), entry(B, "linux/amd64"))
DOCUMENTS = {sha256(content): content for content in (A, B, C, INNER)}


@pytest.mark.parametrize(
    "media_type", [INDEX, "application/vnd.docker.distribution.manifest.list.v2+json", ""]
)
@pytest.mark.parametrize(
    "entries",
    [
        [entry(C, "unknown/unknown", **ATTESTATION), entry(A, "linux/arm64"), entry(B, "linux/amd64")],
        [entry(A, "windows/amd64"), entry(B, "linux/arm64"), entry(C, "linux/s390x")],
        [entry(B, "linux/amd64"), entry(A, "linux/amd64")],
        [entry(A, **ATTESTATION), entry(B)],
        [entry(A, "unknown/unknown"), entry(B)],
        [entry(B, "unknown/unknown")],
        [entry(INNER)],
    ],
)
def test_an_index_leads_to_the_same_manifest_on_every_node(media_type: str, entries: list[Any]) -> None:
    found = resolve(index_of(*entries, media_type=media_type), DOCUMENTS.__getitem__)
    assert found.content == B
    assert found.unused.isdisjoint({sha256(B), sha256(INNER)})


@pytest.mark.parametrize(
    ("entries", "named"),
    [
        ([entry(A), entry(B)], f"pin one of them: sha256:{sha256(A)}, sha256:{sha256(B)}"),
        ([entry(A, "unknown/unknown", **ATTESTATION)], "no image or artifact"),
        ([], "no image or artifact"),
        (None, "no list of manifests"),
        ([1], "no list of manifests"),
        ([{"digest": "../evil"}], "malformed digest"),
    ],
)
def test_an_index_without_one_model_is_refused(entries: Any, named: str) -> None:
    with pytest.raises(Refused, match=named):
        resolve(json.dumps({"mediaType": INDEX, "manifests": entries}).encode(), DOCUMENTS.__getitem__)


def test_indexes_without_end_are_refused() -> None:
    with pytest.raises(Refused, match="lead to one another"):
        resolve(INNER, lambda _: INNER)


@pytest.mark.parametrize("folder", [".", "qwen", "out/qwen"])
def test_a_pushed_folder_is_served_from_the_top_and_under_its_name(
    layout: LayoutWriter, staged: Staged, cache: Path, folder: str
) -> None:
    files = {"config.json": b"{}", "model.safetensors": b"weights", "pooling/config.json": b"[]"}
    blob, pushed = unpacked_layer(
        tar_of([(f"{folder}/{name}", data) for name, data in files.items()]), folder
    )
    layout.blob(blob)
    digest = layout.manifest(manifest_of([pushed]))
    staged(digest)
    for path in (".", folder):
        assert {name: (cache / f"sha256-{digest}" / path / name).read_bytes() for name in files} == files


def test_a_cache_without_links_gets_them_and_needs_no_layer(
    layout: LayoutWriter, staged: Staged, cache: Path
) -> None:
    files = {"qwen/a.gguf": b"weights", "qwen/README": b"inner", "README": b"outer"}
    digest = layout.files(files)
    staged(digest)
    (cache / f"sha256-{digest}/a.gguf").unlink()
    layout.blob(b"weights").unlink()
    assert staged(digest) == files | {"a.gguf": b"weights"}


@pytest.mark.parametrize("other", ["config.json", "draft/b.gguf"])
def test_a_folder_with_a_part_of_the_model_gets_no_links(
    layout: LayoutWriter, staged: Staged, other: str
) -> None:
    files = {"qwen/a.gguf": b"weights", other: b"other"}
    assert staged(layout.files(files)) == files
