"""The files that a run reads ahead, and which of several starts gets the disk."""

from pathlib import Path

import pytest
from noctaya_cli.local.plan.loaded_files import loaded_files
from noctaya_cli.local.weights.downloads import fetch_weights
from noctaya_cli.local.weights.read_ahead import Start, choose
from noctaya_cli.models.on_disk.ollama_links import link_model
from noctaya_cli.models.on_disk.ollama_store import read_stored

from ..test_run_standby import RUNTIME, SERVICE
from .conftest import GGUF, Host
from .test_hub_cache import fill
from .test_on_disk import pull


def files(host: Host, *words: str) -> list[Path]:
    (plan,) = host.plans(*words)
    return loaded_files(plan, {})


def test_the_splits_and_the_projector_are_read_and_no_other_model(host: Host) -> None:
    host.install("llama-server")
    wanted = [host.write(f"{name}.gguf") for name in ("a-00001-of-00002", "a-00002-of-00002", "mmproj-a")]
    host.write("b.gguf")
    assert files(host, str(wanted[0])) == wanted


def test_direct_io_and_a_command_get_nothing(host: Host) -> None:
    host.install("llama-server")
    weights = host.write("a.gguf")
    assert not files(host, str(weights), "--", "--direct-io")
    text = f"models:\n  a:\n    command: llama-server -m {weights} --port ${{PORT}}"
    assert not files(host, str(host.write("models.yaml", text.encode())))


def test_the_blobs_in_ollamas_store_are_read_for_both_engines(host: Host) -> None:
    host.install("llama-server", "ollama")
    stored = read_stored(pull(host, store="ollama", projector=GGUF + b"p"))
    wanted = [*stored.files("model"), *stored.files("projector")]
    (plan,) = host.plans(stored.uri, engine="llamacpp")
    assert loaded_files(plan, {}) == wanted
    (plan,) = host.plans(stored.uri, engine="ollama")
    link_model(stored, plan.engine_store, plan.name, [])
    assert {file.resolve() for file in loaded_files(plan, {})} >= set(wanted)


def test_a_manifest_can_turn_it_off_and_keeps_its_engine(host: Host) -> None:
    host.install("vllm")
    weights = host.weights("one") / "model.safetensors"
    text = RUNTIME + SERVICE.format(name="one", scaling="")
    on, off = (
        host.plans(str(host.write("all.yaml", each.encode())), volumes={"models": host.folder})[0]
        for each in (text, text + "  cache: {readAhead: false}")
    )
    assert loaded_files(on, {}) == [weights]
    assert on.reads_ahead
    assert not off.reads_ahead
    assert on.engine == off.engine


@pytest.mark.slow
@pytest.mark.usefixtures("hub")
async def test_downloads_and_the_cache_of_hugging_face_are_read(host: Host) -> None:
    host.install("llama-server", "vllm")
    snapshot = fill("org/Tiny", host.folder / "huggingface/hub")
    cached, downloaded = host.plans("hf://org/Tiny", "hf://org/Tiny-GGUF:Q8_0")
    for plan in (cached, downloaded):
        await fetch_weights(plan.weights, progress=lambda _: None)
    (file,) = loaded_files(cached, {})
    assert file.samefile(snapshot / "model.safetensors")
    assert [file.name for file in loaded_files(downloaded, {})] == ["tiny-Q8_0.gguf"]


def test_the_disk_goes_to_the_first_in_line_unless_two_engines_load(host: Host) -> None:
    host.install("vllm")
    one, two, three = host.plans(*(str(host.weights(name)) for name in ("one", "two", "three")))
    early = Start(one, has_room=False, waiting_since=1)
    late = Start(two, has_room=False, waiting_since=2)
    placed = Start(two, waiting_since=2)
    loading = Start(three, is_loading=True)
    assert choose([late, early]) is early
    assert choose([early, placed]) is placed
    assert choose([placed, loading]) is loading
    assert choose([loading, Start(one, is_loading=True)]) is None
