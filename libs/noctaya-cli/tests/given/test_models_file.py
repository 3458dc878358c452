"""What a run makes of a models file and of its edits: real files and plans, a fake clock."""

import os
import threading
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from noctaya_api.model_source import ModelSource
from noctaya_cli.local.given import lineup
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.inputs.snapshot import take_snapshot
from noctaya_cli.local.journal.events import Event, EventKind, EventLog
from noctaya_cli.local.plan.loading import make_plans, start_warnings
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.reloader import Reloader
from noctaya_cli.weights import lookups
from noctaya_cli.weights.contents import Contents, read_contents
from noctaya_kit import eventually

from ..running import manifests_of
from .conftest import Host
from .test_settings import CHAT, EMBEDDER, GIB, cards, checkpoint, line
from .test_together import ENCODER, RAM, size

ONE = "models:\n  chat: chat.gguf\n"
NETWORK = "192.0.2.1"
"""Nothing listens in these tests."""


class Followed:
    """A run that only records what is applied to it."""

    def __init__(self, machine: Host, text: str, *words: str, **changes: Any) -> None:
        self.file = machine.write("models.yaml", text.encode())
        self.options = machine.options("models.yaml", *words, env=RAM, **changes)
        plan, events = partial(make_plans, path=machine.path), EventLog()
        self.plans: Sequence[ServicePlan] = plan(self.options)
        self.now, self.applied_at, self.events, self.failed = 0, list[int](), list[Event](), dict[str, str]()
        events.subscribe(self.events.append)
        snapshot = take_snapshot(self.options.watched)
        self.reloader = Reloader(
            self.options,
            self,
            snapshot=snapshot,
            plan=plan,
            take_up=self.take_up,
            events=events,
            clock=lambda: self.now,
        )

    def __getitem__(self, name: str) -> ServicePlan:
        return {plan.name: plan for plan in self.plans}[name]

    def apply(self, plans: Sequence[ServicePlan], options: RunOptions) -> None:
        self.plans, self.options = plans, options
        self.applied_at.append(self.now)

    def failed_downloads(self) -> dict[str, str]:
        return self.failed

    def open(self) -> None:
        pass

    async def take_up(self) -> None:
        pass

    async def wait(self, seconds: int) -> None:
        for _ in range(seconds):
            self.now += 1
            await self.reloader.look()

    async def edit(self, text: str) -> str:
        """Returns why it was refused, if it was."""
        self.file.write_text(text)
        await self.wait(3)
        return str(self.reloader.state()["edit_refusal"])


@pytest.fixture(autouse=True)
def _machine(host: Host) -> None:
    host.install("vllm", "sglang", "llama-server", "ollama", "text-generation-launcher")
    host.write("chat.gguf", CHAT)
    host.write("embed.gguf", EMBEDDER)
    host.write("keys.txt", b"sk-0123456789abcdef\n")
    checkpoint(host, "big", 4)
    checkpoint(host, "encoder", 1, **ENCODER)


def test_without_arguments_the_default_file_is_served(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(host.folder))
    assert "`noctaya add MODEL`" in host.refusal()
    host.write("noctaya/models.yaml", b"models: {'Chat:8b': ../chat.gguf}")
    (plan,) = host.plans(env=RAM)
    assert (plan.name, list(plan.aliases), plan.scaling.stabilization) == ("chat-8b", ["Chat:8b"], 3600)


async def test_only_a_file_that_says_so_hides_derived_names(host: Host) -> None:
    host.write("many/a/tiny.gguf", CHAT)
    host.write("many/b/tiny.gguf", CHAT)
    text = ONE + "  Qwen3.5-9B: chat.gguf\n  many: many\n  GPT.5: {url: 'http://127.0.0.1:1/v1'}\n"
    text += "aliases: {fast: Qwen3.5-9B}\n"
    run = Followed(host, text)
    before = [(plan.engine, plan.aliases) for plan in run.plans]
    assert not any(plan.listed_as for plan in run.plans)

    assert not await run.edit(text + "listNames: written")
    listed = {name for plan in run.plans for name in plan.listed_as}
    assert listed == {"chat", "Qwen3.5-9B", "fast", "a-tiny", "b-tiny", "GPT.5"}
    assert [(plan.engine, plan.aliases) for plan in run.plans] == before
    assert "'written' or 'all'" in await run.edit(text + "listNames: once")


def test_the_engine_gets_paths_that_begin_at_the_file(host: Host) -> None:
    host.write("sub/chat.jinja", b"")
    host.write("sub/m.yaml", b"models: {a: {source: ../chat.gguf, args: --chat-template-file chat.jinja}}")
    (plan,) = host.plans("sub/m.yaml", env=RAM)
    assert f"--chat-template-file {host.folder}/sub/chat.jinja" in line(plan)


def test_a_model_may_stay_for_more_than_an_hour(host: Host) -> None:
    run = Followed(host, ONE + "  own: {source: chat.gguf, sleepAfter: 8760h}", sleep_after=7200)
    assert [plan.scaling.keep_warm for plan in run.plans] == [7200, 8760 * 3600]


def test_fields_reach_one_model_and_options_fill_the_gaps(host: Host) -> None:
    fields = "args: [--threads, 3], env: {A: $(B)}, task: embed, sleepAfter: 0s, preload: false, priority: 4"
    text = ONE + f"  own: {{source: chat.gguf, {fields}}}"
    run = Followed(host, text, "chat.gguf", "--", "--mlock", sleep_after=60, preload=True)
    flags = {
        plan.name: {"--threads", "--embeddings", "--mlock"} & {*line(plan).split()} for plan in run.plans
    }
    assert flags == {"chat-2": {"--mlock"}, "chat": set(), "own": {"--threads", "--embeddings"}}
    assert run["own"].container.process_environment(port=1, base={})["A"] == "$(B)"
    scaling = [(plan.scaling.stabilization, plan.preload, plan.turns.priority) for plan in run.plans]
    assert scaling == [(60, True, 0), (60, True, 0), (0, False, 4)]


@pytest.mark.parametrize(
    ("engine", "source", "flag"),
    [
        ("llamacpp", "chat.gguf", "--ctx-size"),
        ("ollama", "chat.gguf", "num_ctx"),
        ("vllm", "big", "--max-model-len"),
        ("sglang", "big", "--context-length"),
        ("tgi", "big", "--max-total-tokens"),
    ],
)
def test_each_engine_gets_the_context(host: Host, engine: str, source: str, flag: str) -> None:
    cards(host, 24_564)
    run = Followed(host, f"models: {{a: {{source: {source}, engine: {engine}, context: 5k}}}}")
    slots = 4 if engine == "llamacpp" else 1
    assert f"{flag} {slots * 5120}" in line(run["a"])


def test_memory_bounds_an_engine_and_standby_is_for_one_model(host: Host) -> None:
    cards(host, 24_564)
    entries = {
        "a": "memory: 10Gi",
        "b": "standby: 8h",
        "c": "memory: 1Gi",
        "d": "memory: 1Ti",
        "e": "engine: ollama",
    }
    run = Followed(host, "models:\n" + "".join(f"  {n}: {{source: big, {f}}}\n" for n, f in entries.items()))
    assert size(run["a"]).device == 10 * GIB and "--kv-cache-memory-bytes" in line(run["a"])
    assert [plan.scaling.standby for plan in run.plans] == [None, 8 * 3600]
    assert [plan.turns.has_given_size for plan in run.plans] == [True, False]
    small, large, engine = run.options.left_out.values()
    assert "less than its weights" in small and "more than the accelerator" in large
    assert engine.startswith("models.yaml:6: engine ollama: ollama can't load")


@pytest.mark.parametrize("mebibytes", [(), (49_000,)])
async def test_models_come_and_go_without_restarting_others(host: Host, mebibytes: tuple[int]) -> None:
    if mebibytes:
        cards(host, *mebibytes)
    run = Followed(host, ONE)
    engine = run["chat"].engine
    for more in ("  b: embed.gguf\n", "  b: embed.gguf\n  c: chat.gguf\n", "defaults: {sleepAfter: 1m}"):
        await run.edit(ONE + more)
        assert (len(run.plans), run["chat"].engine) == (1 + more.count("gguf"), engine)
    assert run["chat"].scaling.stabilization == 60


async def test_a_model_with_the_whole_device_shrinks_only_if_that_makes_room(host: Host) -> None:
    cards(host, 24_564)
    checkpoint(host, "huge", 16)
    run = Followed(host, "models: {a: big}")
    await run.edit("models: {a: big, b: huge}")
    assert (len(run.plans), run["a"].turns.size) == (2, None)
    await run.edit("models: {a: big, b: huge, c: encoder}")
    assert size(run["a"]).device + size(run["c"]).device < 24 * GIB


async def test_a_served_model_outlasts_mistakes_and_failed_edits(host: Host) -> None:
    run = Followed(host, ONE)
    plans = run.plans
    assert "models.yaml:3: " in await run.edit(ONE + "alises: {}")
    for entry in ("gone.gguf", "{source: chat.gguf, engine: vllm}"):
        assert not await run.edit(f"models:\n  chat: {entry}")
        assert run.plans == plans
        assert "chat keeps its previous engine: models.yaml:2: " in str(run.events[-1].details["text"])
    await run.edit("models:")
    assert not run.plans


async def test_what_cannot_be_had_is_tried_again_ever_less_often(host: Host) -> None:
    run = Followed(host, ONE + "  late: late.gguf\naliases: {any: [late, chat]}")
    assert run["chat"].aliases == {"any": ("chat",)}
    await run.wait(20)
    assert (run.applied_at, run.events) == ([6, 17], [])
    host.write("late.gguf", CHAT)
    run.failed["chat"] = "can't download"
    await run.wait(60)
    assert (run.applied_at, run["chat"].aliases) == ([6, 17, 38, 79], {"any": ("late", "chat")})
    assert [event.kind for event in run.events] == [EventKind.RELOADED]


async def test_a_slow_hub_delays_no_keys_and_is_asked_once(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    run, answer, asked = Followed(host, ONE), threading.Event(), []

    def read(model: ModelSource, *_: object) -> Contents:
        asked.append(model.uri)
        answer.wait(60)
        return read_contents(host.folder / "embed.gguf")

    monkeypatch.setattr(lookups, "read_contents", read)
    monkeypatch.setattr(lineup, "EDIT_WAIT", 0)
    await run.edit(text := ONE + "  far: hf://org/far\nkeys: keys.txt\n")
    assert [plan.endpoint.api_key_file for plan in run.plans] == [host.folder / "keys.txt"]
    assert run.options.aliases == {"org/far": ("far",)}
    assert run.reloader.state()["pending"] == ("far",)
    answer.set()
    await eventually(lambda: run.options.lineup and run.options.lineup.has_news())
    await run.wait(1)
    assert (len(run.plans), run.reloader.state()["pending"]) == (2, ())
    await run.edit(text + "aliases: {x: far}")
    assert asked == ["hf://org/far"]


async def test_keys_protect_manifests_too_and_stay_on_a_network(host: Host) -> None:
    host.write("big.yaml", manifests_of("big").encode())
    given: dict[str, Any] = {"host": NETWORK, "volumes": {"models": host.folder}}
    run, keys = Followed(host, ONE, "big.yaml", **given), host.folder / "keys.txt"
    assert start_warnings(run.plans, run.options)[0].startswith("no API key: anyone")
    await run.edit(ONE + "keys: keys.txt")
    await run.edit(ONE)
    assert [plan.endpoint.api_key_file for plan in run.plans] == [keys, keys]
    assert "there is no file" in await run.edit(ONE + "keys: gone.txt")
    assert [plan.endpoint.api_key_file for plan in run.plans] == [host.folder / "gone.txt"] * 2
    assert "there is no file" in host.refusal("models.yaml")
    assert host.plans("big.yaml", api_key_file=keys, **given)[0].endpoint.api_key_file == keys
    assert "no such file" in host.refusal("chat.gguf", api_key_file=host.folder / "gone.txt")


@pytest.mark.parametrize("address", ["127.0.0.1", NETWORK])
async def test_a_run_asks_for_keys_until_the_file_says_none(host: Host, address: str) -> None:
    run, keys = Followed(host, ONE + "keys: keys.txt", host=address), host.folder / "keys.txt"
    for text in (ONE, "# half saved", "models: {new: chat.gguf}"):
        assert not await run.edit(text)
        assert run.options.key_file == keys
        assert all(plan.endpoint.api_key_file == keys for plan in run.plans)
    assert sum("still asks for the keys" in str(event.details["text"]) for event in run.events) == 1
    await run.edit(ONE + "keys: none")
    assert run["chat"].endpoint.api_key_file is None


async def test_a_key_file_called_none_opens_nothing_when_it_is_gone(host: Host) -> None:
    keys = host.write("none", b"sk-0123456789abcdef\n")
    run = Followed(host, ONE + "keys: none")
    keys.unlink()
    await run.edit(ONE + "keys: none\n")
    assert run["chat"].endpoint.api_key_file == keys


@pytest.mark.parametrize(("line", "warnings"), [("", 1), ("keys: none", 0), ("keys: keys.txt", 0)])
def test_a_start_warns_of_keys_that_the_file_does_not_name(host: Host, line: str, warnings: int) -> None:
    run = Followed(host, ONE + line)
    assert sum("keys.txt are not used" in each for each in start_warnings(run.plans, run.options)) == warnings


@pytest.mark.parametrize("words", ["chat.gguf big -- -c 9", "chat.gguf -- -c 9 embed.gguf", "a.yaml -- -c 9"])
def test_flags_for_one_of_two_models_lead_to_the_file(host: Host, words: str) -> None:
    assert "args in the models file" in host.refusal(*words.split())


async def test_a_model_that_its_folder_renames_answers_to_its_former_names(host: Host) -> None:
    host.write("all/one.gguf", CHAT)
    run = Followed(host, text := "models: {All: all}\naliases: {gpt: all}\n")
    second = host.write("all/two.gguf", CHAT)
    assert not await run.edit(text + "\n")
    assert (set(run["one"].aliases), run["two"].aliases) == ({"All", "all", "gpt"}, {})
    second.unlink()
    for ending in ("", "\n"):
        assert not await run.edit(text + ending)
        assert set(run["all"].aliases) == {"All", "one", "gpt"}
    assert not await run.edit("models: {other: all}")
    assert not run["other"].aliases


def test_the_files_of_a_folder_answer_to_their_names_in_any_script(host: Host) -> None:
    for name in ("通义", "千问 v2", "模型", "plain"):
        host.write(f"all/{name}.gguf", CHAT)
    run = Followed(host, "models: {all: all}\naliases: {模型: plain}")
    names = {Path(plan.model).stem: set(plan.aliases) for plan in run.plans}
    assert names == {
        "通义": {"通义", "model-2"},
        "千问 v2": {"千问-v2"},
        "模型": {"model"},
        "plain": {"模型"},
    }


@pytest.mark.parametrize("source", ["models.yaml", "all"])
def test_a_numbered_name_never_passes_to_other_weights(host: Host, source: str) -> None:
    def versions() -> dict[str, str]:
        """Start a new run, and return the version that each name leads to."""
        options = host.options(source, env=RAM, aliases={"gpt": ("acme-model-2",)})
        plans = make_plans(options, path=host.path)
        return {name: Path(plan.model).parent.name for plan in plans for name in plan.aliases}

    host.write("models.yaml", b"models: {all: all}")
    first, _ = (host.write(f"all/acme/{version}/model.gguf", CHAT) for version in ("v1", "v2"))
    assert versions() == {"acme-model": "v1", "acme-model-2": "v2", "gpt": "v2"}
    host.write("all/acme/v0/model.gguf", CHAT)
    assert versions().items() >= {"acme-model": "v1", "acme-model-2": "v2", "gpt": "v2"}.items()
    first.unlink()
    assert versions()["acme-model-2"] == "v2"
    assert "acme-model" not in versions()


async def test_a_missing_models_file_is_reported_once(host: Host) -> None:
    run = Followed(host, ONE)
    run.file.unlink()
    await run.wait(3)
    assert str(run.reloader.state()["edit_refusal"]).count("models.yaml") == 1


async def test_the_run_says_which_version_of_the_file_it_has_applied_or_refused(host: Host) -> None:
    run = Followed(host, ONE)
    for text in (ONE + "  embed: embed.gguf", "models: ["):
        run.file.write_text(text)
        os.utime(run.file, ns=(0, len(text)))
        await run.reloader.look()
        assert run.reloader.state()["edit_time"] != len(text)
        await run.wait(3)
        assert run.reloader.state()["edit_time"] == len(text)


def test_a_file_whose_models_are_left_out_is_not_called_empty(host: Host) -> None:
    for text, is_empty in (("models:", True), ("models: {a: gone.gguf}", False)):
        run = Followed(host, text)
        assert ("has no model to serve" in " ".join(start_warnings(run.plans, run.options))) == is_empty


def test_a_refused_flag_is_named_without_its_value(host: Host) -> None:
    run = Followed(host, "models: {a: {source: chat.gguf, engine: ollama, args: [--api-key=sk-1]}}")
    assert "--api-key: Ollama takes lines" in run.options.left_out["a"]
