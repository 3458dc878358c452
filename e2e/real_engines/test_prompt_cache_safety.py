"""A saved conversation never changes an answer: the logprobs equal those of a fresh llama-server."""

import base64
import random
import resource
import signal
from contextlib import suppress
from pathlib import Path

import psutil
import pytest
from noctaya_engine_contract.conversations import (
    LONG,
    NOCTAYA,
    ROUNDING,
    Messages,
    ask_fresh_engine,
    begin,
    go_on,
    running,
    saving,
    write_model,
)
from noctaya_kit import until
from noctaya_parts import ensure
from noctaya_small_models.random_models import (
    WIDTH,
    make_attentive,
    write_projector,
    write_recurrent_model,
    write_shallow_adapter,
    write_shallow_model,
    write_sliding_window_model,
)

pytestmark = [pytest.mark.xdist_group("others"), pytest.mark.timeout(1800)]
OLDER, NEWEST = BUILDS = ("llama-server", "newest-llama-server")
FIRST = begin("a")
SECOND = go_on(FIRST)
WRITERS = {
    "hybrid": write_recurrent_model,
    "window": write_sliding_window_model,
    "vision": write_shallow_model,
}


@pytest.fixture
def weights(tmp_path: Path) -> Path:
    return write_model(tmp_path / "model.gguf")


def test_only_an_unchanged_model_reuses_its_cache_after_a_restart(tmp_path: Path) -> None:
    adapter = tmp_path / "lora.gguf"
    write_shallow_adapter(adapter, alpha=64)
    args = {"same": [], "weights": [], "adapter": ["--lora", str(adapter)], "rope": []}
    files = {name: write_model(tmp_path / f"{name}.gguf") for name in args}
    with running(tmp_path, {name: saving(files[name], *args[name]) for name in args}) as desk:
        before = {name: desk.ask(name, FIRST) for name in args}
    assert len(list(tmp_path.rglob("*.slot"))) == len(args)

    make_attentive(files["weights"], seed=1)
    write_shallow_adapter(adapter, alpha=256)
    args["rope"] = ["--rope-freq-base", "500"]
    with running(tmp_path, {name: saving(files[name], *args[name]) for name in args}) as desk:
        after = {name: desk.ask(name, FIRST) for name in args}
    for name, answer in after.items():
        assert answer.distance(ask_fresh_engine(files[name], FIRST, *args[name])) < ROUNDING, name
    assert after.pop("same").reused > LONG
    for name, answer in after.items():
        assert answer.distance(before[name]) > 5 * ROUNDING, name


@pytest.mark.release
def test_a_conversation_survives_another_run_with_the_same_name(tmp_path: Path, weights: Path) -> None:
    write_model(tmp_path / "chat.gguf")
    with running(tmp_path, {"chat": saving(weights)}) as desk:
        desk.ask("chat", FIRST)
    with running(tmp_path, {}, "chat.gguf") as desk:
        desk.command("wake", "chat")
    with running(tmp_path, {"chat": saving(weights)}) as desk:
        assert desk.ask("chat", SECOND).reused > LONG


@pytest.mark.release
@pytest.mark.parametrize("moment", ["asleep", "awake"])
def test_weights_that_are_replaced_during_a_run_get_no_old_cache(
    tmp_path: Path, weights: Path, moment: str
) -> None:
    other = write_model(tmp_path / "other.gguf")
    make_attentive(other, seed=1)
    with running(tmp_path, {"chat": saving(weights)}) as desk:
        desk.ask("chat", FIRST)
        if moment == "awake":
            other.replace(weights)
        desk.stop("chat")
        assert any(tmp_path.rglob("*.slot"))
        if moment == "asleep":
            other.replace(weights)
        assert desk.ask("chat", SECOND).distance(ask_fresh_engine(weights, SECOND)) < ROUNDING


@pytest.mark.release
def test_another_build_gets_no_old_cache(tmp_path: Path, weights: Path) -> None:
    with running(tmp_path, {"chat": saving(weights)}) as desk:
        desk.ask("chat", FIRST)
        folder = desk.last_folder()
        desk.stop("chat")
        assert any(folder.glob("*.slot"))
        (tmp_path / "bin/llama-server").unlink()
        (tmp_path / "bin/llama-server").symlink_to(ensure(NEWEST)[NEWEST])
        answer = desk.ask("chat", SECOND)
        assert desk.last_folder() != folder
    assert answer.reused == 0
    assert answer.distance(ask_fresh_engine(weights, SECOND, build=NEWEST)) < ROUNDING


@pytest.mark.release
@pytest.mark.parametrize("build", BUILDS)
def test_scales_of_a_request_neither_take_nor_leave_a_cache(
    tmp_path: Path, weights: Path, build: str
) -> None:
    adapter, scales = tmp_path / "lora.gguf", [{"id": 0, "scale": 4}]
    write_shallow_adapter(adapter, alpha=64)
    usual = ask_fresh_engine(weights, SECOND, "--lora", str(adapter), build=build)
    scaled = ask_fresh_engine(weights, SECOND, "--lora-scaled", f"{adapter}:4", build=build)
    assert usual.distance(scaled) > 5 * ROUNDING
    with running(tmp_path, {"chat": saving(weights, "--lora", str(adapter))}, build=build) as desk:
        desk.ask("chat", FIRST, lora=scales)
        desk.stop("chat")
        assert desk.ask("chat", SECOND).distance(usual) < ROUNDING
        desk.stop("chat")
        assert any(tmp_path.rglob("*.slot")) == (build != NEWEST)  # NEWEST saves nothing with an adapter
        desk.ask("chat", begin("short", 10), lora=scales)
        assert desk.ask("chat", SECOND, lora=scales).distance(scaled) < ROUNDING


def with_image(messages: Messages) -> Messages:
    pixels = base64.b64encode(b"P6 32 32 255\n" + random.Random(0).randbytes(3 * 32 * 32)).decode()
    image = {"type": "image_url", "image_url": {"url": f"data:image/x-portable-pixmap;base64,{pixels}"}}
    return [{"role": "user", "content": [image, {"type": "text", "text": messages[0]["content"]}]}]


@pytest.mark.release
@pytest.mark.parametrize("build", BUILDS)
@pytest.mark.parametrize("kind", WRITERS)
def test_checkpoints_and_images_come_back_or_get_a_note(tmp_path: Path, kind: str, build: str) -> None:
    weights, first = write_model(tmp_path / "model.gguf", WRITERS[kind]), begin("a", 1600)
    args = []
    if kind == "vision":
        write_projector(tmp_path / "eyes.gguf", WIDTH)
        args, first = ["--mmproj", str(tmp_path / "eyes.gguf")], with_image(first)
    with running(tmp_path, {"chat": saving(weights, *args, concurrency=1)}, build=build) as desk:
        desk.ask("chat", first, max_tokens=20)
        desk.stop("chat")
        desk.ask("chat", begin("leaves its checkpoints in the slot", 600))
        answer = desk.ask("chat", go_on(first))
    has_note = "does not apply" in (tmp_path / "log").read_text(errors="replace")
    assert answer.distance(ask_fresh_engine(weights, go_on(first), *args, build=build)) < ROUNDING
    assert (answer.reused > 1600) == (build == NEWEST)
    assert has_note == (build == OLDER)


@pytest.mark.release
@pytest.mark.parametrize("build", BUILDS)
def test_a_disk_that_fills_during_a_save_costs_only_the_reading(
    tmp_path: Path, weights: Path, build: str
) -> None:
    # With this signal ignored, a write beyond the limit fails as it does on a full disk.
    (program := tmp_path / "bin/llama-server").parent.mkdir()
    program.write_text(f'#!/bin/sh\ntrap "" XFSZ\nexec "{ensure(build)[build]}" "$@"\n')
    program.chmod(0o755)
    with running(tmp_path, {"chat": saving(weights)}, build=build) as desk:
        desk.ask("chat", FIRST)
        folder = desk.last_folder()
        desk.last_engine().rlimit(resource.RLIMIT_FSIZE, (300_000, 300_000))
        desk.ask("chat", begin("title", 40))
        desk.stop("chat")
        until(lambda: not any(folder.iterdir()), what="the rest of the file is deleted")
        answer = desk.ask("chat", SECOND)
    assert answer.reused == 0
    assert answer.distance(ask_fresh_engine(weights, SECOND, build=build)) < ROUNDING


@pytest.mark.release
def test_a_run_that_is_killed_during_a_save_keeps_its_earlier_files(tmp_path: Path, weights: Path) -> None:
    models, other = {"chat": saving(weights)}, begin("b", 3800)
    with running(tmp_path, models, exit_codes=(-signal.SIGKILL, 0)) as desk:  # the kill may come late
        desk.ask("chat", FIRST)
        desk.ask("chat", other)
        folder = desk.last_folder()
        until(lambda: any(folder.glob("*.json")))
        run = next(parent for parent in desk.last_engine().parents() if str(NOCTAYA) in parent.cmdline())
        processes = [run, desk.last_engine(), *run.children(recursive=True)]
        run.terminate()
        until(lambda: len(list(folder.glob("*.slot"))) == 2, every=0)
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                process.kill()
    with running(tmp_path, models) as desk:
        assert desk.ask("chat", go_on(other)).distance(ask_fresh_engine(weights, go_on(other))) < ROUNDING
        assert desk.ask("chat", SECOND).reused > LONG
    assert sorted(path.suffix for path in folder.iterdir()) == [".json", ".json", ".slot", ".slot"]
