"""What the owner asks for runs, if the engine can do it."""

import pytest

from .conftest import Host
from .test_builds import CUDA, FLAGS, llama
from .test_settings import EMBEDDER, cards, line
from .test_together import large_gguf, plans, size

pytestmark = pytest.mark.slow
SMALL_HOST = {"NOCTAYA_HOST_MEMORY": "32Gi"}


@pytest.fixture(autouse=True)
def _machine(host: Host) -> None:
    llama(host, CUDA, flags=f"{FLAGS} --no-repack")
    host.install("ollama")
    cards(host, 24_564)
    host.write("embed.gguf", EMBEDDER)


def models(host: Host, gibibytes: int, *, chat: str = "", embed: str = "") -> str:
    source = large_gguf(host, "chat.gguf", gibibytes)
    text = f"models:\n  chat: {{source: {source}, {chat}}}\n  embed: {{source: embed.gguf, {embed}}}"
    return host.write("models.yaml", text.encode()).name


@pytest.mark.parametrize(
    "fields",
    [
        "args: --device none",
        "env: {LLAMA_ARG_DEVICE: none}",
        "env: {CUDA_VISIBLE_DEVICES: '-1'}",
        "engine: ollama, args: [PARAMETER num_gpu 0]",
    ],
)
def test_an_embedder_on_the_cpu_takes_no_card(host: Host, fields: str) -> None:
    _, embedder = plans(host, models(host, 23, embed=fields))
    assert embedder.turns.accelerators == size(embedder).device == 0


@pytest.mark.parametrize("args", ["--cpu-moe", "-ncmoe 20", "-ngl 4", "-ot blk.1=CPU", "-cmoe -dev none"])
def test_weights_that_exceed_the_ram_are_read_from_disk(host: Host, args: str) -> None:
    chat, _ = plans(host, models(host, 61, chat=f"args: {args}"), env=SMALL_HOST)
    assert "reads them from disk" in str(chat.notes)
    assert "--no-repack" in line(chat)
    assert "16384" in line(chat) or "32768" in line(chat)
    assert chat.turns.size is None


@pytest.mark.parametrize(
    "args", ["", "-cmoe --no-mmap", "-cmoe --mlock", "-cmoe --load-mode dio", "-ngl 99", "-ngl 27"]
)
def test_weights_that_must_stay_in_memory_are_still_refused(host: Host, args: str) -> None:
    options = host.options(models(host, 61, chat=f"args: '{args}'"), env=SMALL_HOST)
    assert "does not fit" in options.left_out["chat"]


@pytest.mark.parametrize("engine", ["llamacpp", "ollama"])
def test_a_context_of_zero_is_the_models_limit(host: Host, engine: str) -> None:
    zero, _ = plans(host, models(host, 22, chat=f"engine: {engine}, context: 0"))
    limit, _ = plans(host, models(host, 22, chat=f"engine: {engine}, context: 128k"))
    assert "131072" in line(zero)
    assert line(zero) == line(limit)
    assert zero.notes == limit.notes
