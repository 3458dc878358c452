"""Folders of GGUF files, Ollama's store and Hugging Face's cache."""

import asyncio
import hashlib
import json
import os
import subprocess
from datetime import UTC, datetime
from itertools import zip_longest
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from noctaya_api.messages.model_description import ModelDescription
from noctaya_api.messages.turns import Activity
from noctaya_cli.errors import OptionError
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.plan.gateway_plan import Route, service_document, service_settings
from noctaya_cli.local.scaling.overrides import Stopper
from noctaya_cli.models.file.reading import parse_models_file
from noctaya_cli.models.file.sources import EntryModels, resolve_source
from noctaya_cli.models.on_disk import folders, ollama_store
from noctaya_cli.models.on_disk.ollama_links import link_model
from noctaya_cli.models.on_disk.ollama_store import find_stored
from noctaya_cli.models.on_disk.search import models_on_disk
from noctaya_cli.weights.contents import read_contents
from noctaya_kit import eventually

from ..gguf_files import gguf_bytes
from .conftest import GGUF, Host

STORE = ".ollama/models"


@pytest.fixture(autouse=True)
def own_stores(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(host.folder))
    monkeypatch.delenv("OLLAMA_MODELS", raising=False)
    monkeypatch.setattr(ollama_store, "SERVICE_STORES", (str(host.folder / "service"),))


def pull(
    host: Host, name: str = "registry.ollama.ai/library/llama3/8b", store: str = STORE, **blobs: bytes
) -> Path:
    layers = []
    for kind, content in {"config": b"{}", "model": GGUF, **blobs}.items():
        digest, media = hashlib.sha256(content).hexdigest(), f"application/vnd.ollama.image.{kind}"
        host.write(f"{store}/blobs/sha256-{digest}", content)
        layers.append({"mediaType": media, "digest": f"sha256:{digest}", "size": len(content)})
    return host.write(
        f"{store}/manifests/{name}", json.dumps({"config": layers[0], "layers": layers[1:]}).encode()
    )


def test_a_folder_gives_each_model_once_with_its_own_projector(host: Host) -> None:
    for name in (
        "a",
        "._a",
        "mmproj-a",
        "s-00001-of-00002",
        "s-00002-of-00002",
        "org/v/v-Q8_0",
        "x/model",
        "y/model",
    ):
        host.write(f"all/{name}.gguf")
    for name in ("all/org/v/mmproj-model-f16", "all/1/2/3/4/5/deep", "outside"):
        host.write(f"{name}.gguf")
    for link, target in {"loop": ".", "up": "..", "self": "self", "z.gguf": "a.gguf"}.items():
        Path("all", link).symlink_to(target)
    found = {each.name: read_contents(each.model).listing.projector_file for each in resolve_source("all")}
    assert found == {
        "a": "mmproj-a.gguf",
        "v-q8-0": "mmproj-model-f16.gguf",
        "s": "",
        "x-model": "",
        "y-model": "",
    }
    host.install("llama-server")
    assert {plan.name for plan in host.plans("all")} == set(found)


def test_a_loose_file_hides_no_model_below_it_and_only_models_count(host: Host) -> None:
    for name in ("loose", "org/a/a-Q8_0", "llama.cpp/ggml-vocab-qwen2"):
        host.write(f"all/{name}.gguf")
    host.write("all/org/tuned.gguf", gguf_bytes({"general.architecture": "llama", "general.type": "adapter"}))
    for name in ("org/b", "org/b/checkpoint-500", "painter/text_encoder"):
        host.weights(f"all/{name}")
    host.write("all/painter/model_index.json", b"{}")
    file = parse_models_file("models: {chat: all}", Path("models.yaml"))
    found = {
        each.name: each.label.removeprefix(f"{host.folder}/") for each in EntryModels(file).of(*file.entries)
    }
    assert found == {"chat": "all", "a-q8-0": "all/org/a/a-Q8_0.gguf", "b": "all/org/b"}


def test_no_name_passes_to_other_weights_when_a_file_comes_or_goes(host: Host) -> None:
    def names() -> set[tuple[str, str]]:
        return {(each.name, each.label) for each in resolve_source("all")}

    first, *_ = (host.write(f"all/org/{folder}/x.gguf") for folder in "bcd")
    seen = names()
    host.write("all/org/a/x.gguf")
    seen |= names()
    first.unlink()
    seen |= names()
    assert len(seen) == len(dict(seen)) == 4


@pytest.mark.parametrize("source", ["all", "all/chat.gguf"])
def test_a_projector_for_another_length_of_embeddings_is_not_taken(host: Host, source: str) -> None:
    def projector(length: int) -> bytes:
        return gguf_bytes({"general.type": "mmproj", "clip.vision.projection_dim": length})

    host.install("llama-server")
    host.write("all/chat.gguf", gguf_bytes({"general.architecture": "llama", "llama.embedding_length": 64}))
    host.write("all/mmproj-F16.gguf", projector(128))
    (plan,) = host.plans(source)
    assert "--mmproj" not in plan.container.arguments
    assert "mmproj-F16.gguf may be another model's" in " ".join(map(str, plan.notes))
    assert str(host.write("all/mmproj-F32.gguf", projector(64))) in host.command(source)


def test_a_broken_file_does_not_stop_its_folder(host: Host) -> None:
    host.write("all/a.gguf")
    host.write("all/b.gguf", b"<html>")
    host.write("all/c-00002-of-00002.gguf")
    host.install("llama-server")
    assert set(host.options("all").left_out) == {"b", "c"}


@pytest.mark.parametrize("limit", ["MAX_ENTRIES", "MAX_FOLDER_MODELS"])
def test_a_huge_folder_is_refused(host: Host, monkeypatch: pytest.MonkeyPatch, limit: str) -> None:
    monkeypatch.setattr(folders, limit, 2)
    for name in "abc":
        host.write(f"all/{name}.gguf")
    assert "has more than 2 " in host.refusal("all")


def test_names_in_a_file_never_collide(host: Host) -> None:
    for name in ("one/x", "etc/two/a", "etc/two/b", "etc/more/b", "etc/more/c"):
        host.write(f"{name}.gguf")
    file = parse_models_file("models: {two: two, c: more, a: ~/one}", Path("etc/models.yaml"))
    sources = EntryModels(file)
    names = [[each.name for each in sources.of(entry)] for entry in file.entries]
    assert names == [["a-cbc20c", "b"], ["b-aba230", "c"], ["a"]]
    assert [each.name for each in resolve_source("one")] == ["one"]


@pytest.mark.parametrize(
    ("name", "path", "store"),
    [
        ("Llama3", "registry.ollama.ai/library/llama3/latest", STORE),
        ("me/a:1", "registry.ollama.ai/me/a/1", "service"),
        ("hf.co/org/a-gguf:q8_0", "hf.co/Org/A-GGUF/Q8_0", STORE),
    ],
)
def test_names_are_read_as_ollama_reads_them(host: Host, name: str, path: str, store: str) -> None:
    assert pull(host, path, store) == find_stored(name, os.environ).manifest


@pytest.mark.parametrize(
    ("source", "old", "new", "advice"),
    [
        ("ollama://llama3", "", "", "did you mean ollama://llama3:8b?"),
        ("ollama://lama3:8b", "", "", "did you mean ollama://llama3:8b?"),
        ("olama://llama3:8b", "", "", "did you mean ollama://llama3:8b?"),
        ("llama3:8b", "", "", "store, write ollama://llama3:8b"),
        ("ollama://qwen", "", "", "`ollama pull qwen`"),
        ("ollama://../a", "", "", "expected ollama://NAME"),
        ("ollama://llama3:8b", "sha256:", "sha256:../", "malformed digest"),
        ("ollama://llama3:8b", "sha256:4", "sha256:5", "is missing"),
        ("ollama://llama3:8b", '"size": ', '"size": 9', "is cut off"),
        ("ollama://llama3:8b", "image.model", "image.tensor", "no GGUF weights"),
        ("ollama://llama3:8b", "layers", "other", "not a manifest"),
        ("ollama://llama3:8b", "{", "", "is damaged"),
    ],
)
def test_what_the_store_lacks_is_named(host: Host, source: str, old: str, new: str, advice: str) -> None:
    manifest = pull(host)
    manifest.write_text(manifest.read_text().replace(old, new))
    assert advice in host.refusal(source)


def test_llamacpp_reads_the_blobs_and_the_run_says_what_is_unused(host: Host) -> None:
    pull(host, projector=GGUF + b"p", adapter=b"a", system=b"s", params=b'{"num_ctx": 5000, "num_gpu": 1}')
    host.install("llama-server")
    command, model = host.command("ollama://llama3:8b"), find_stored("llama3:8b", os.environ)
    assert {*map(str, model.files("model") + model.files("projector")), "5000"} <= set(command)
    assert "5000" not in host.command("ollama://llama3:8b", "--", "-c", "6000")
    (plan,) = host.plans("ollama://llama3:8b")
    said = "\n".join(map(str, plan.notes))
    assert "Its system prompt and parameter num_gpu are ignored on llama-server. " in said
    assert " tokens, from its Modelfile" in said
    assert command[command.index("--lora") + 1] == str(model.files("adapter")[0])


def flags_for(host: Host, parameters: dict[str, object], *args: str) -> tuple[list[str], str]:
    """Return the words that these parameters add to llama-server's command line, and the notes."""
    pull(host)
    plain = host.command("ollama://llama3:8b", "--", *args)
    pull(host, params=json.dumps(parameters).encode())
    (plan,) = host.plans("ollama://llama3:8b", "--", *args)
    words = plan.container.command_line(port=1)
    start = next((at for at, pair in enumerate(zip_longest(words, plain)) if pair[0] != pair[1]), 0)
    return words[start : start + len(words) - len(plain)], "\n".join(map(str, plan.notes))


@pytest.mark.parametrize(
    ("parameters", "args", "flags"),
    [
        ({"temperature": 0, "top_p": 0.9, "num_predict": 9}, "", "--temp 0 --top-p 0.9 --n-predict 9"),
        ({"temperature": 1, "seed": 7, "stop": ["a"]}, "--temperature 2 -r b", "--seed 7"),
        ({"num_predict": -2, "num_thread": 0, "min_p": 1e-50}, "", "--min-p 0.0"),
        ({"repeat_last_n": -1}, "-c 700", "--repeat-last-n 700"),
        (
            {"stop": ["--port", "{{$(A)\\n\n"]},
            "",
            r"--reverse-prompt \x2d-port --reverse-prompt \x7b\x7b\x24(A)\x5cn\x0a",
        ),
    ],
)
def test_parameters_become_flags_unless_the_user_has_set_those(
    host: Host, parameters: dict[str, object], args: str, flags: str
) -> None:
    host.install("llama-server")
    words, said = flags_for(host, parameters, *args.split())
    assert (words, "ignored" in said) == (flags.split(), False)


@pytest.mark.parametrize(
    ("name", "value"),
    [("top_k", 0.5), ("top_k", 1 << 31), ("seed", "--help"), ("seed", True), ("stop", "a"), ("stop", [""])],
)
def test_a_value_that_llamacpp_would_refuse_is_named(host: Host, name: str, value: object) -> None:
    host.install("llama-server")
    words, said = flags_for(host, {name: value})
    assert (words, f"Its parameter {name} is ignored on llama-server." in said) == ([], True)


def test_a_build_without_the_flag_for_stop_words_still_starts(host: Host) -> None:
    host.install("llama-server", script="echo 'version: 5649\n--ctx-size N\n--parallel N\n--host H'")
    words, said = flags_for(host, {"stop": ["a"], "temperature": 1})
    assert (words, "Its parameter stop is ignored" in said) == (["--temp", "1"], True)


def test_models_with_the_same_weights_share_no_store_and_no_request_changes_them(host: Host) -> None:
    pull(host, "registry.ollama.ai/library/pirate/latest", system=b"Talk like a pirate.")
    pull(host, "registry.ollama.ai/library/plain/latest")
    host.install("ollama")
    plans = host.plans("ollama://pirate", "ollama://plain")
    assert len({dict(plan.container.environment)["OLLAMA_MODELS"] for plan in plans}) == 2
    assert {service_settings(plan, host.folder)["NOCTAYA_FIXED_MODEL"] for plan in plans} == {"true"}


def test_ollama_is_preferred_and_gets_all_layers_in_a_store_of_its_own(host: Host) -> None:
    pull(host, projector=GGUF + b"p", adapter=b"a", system=b"s", params=b'{"num_ctx": 5000, "top_k": 1}')
    host.install("llama-server", "ollama")
    before = {path: path.stat().st_ctime_ns for path in Path(STORE).rglob("*")}
    (plan,) = host.plans("ollama://llama3:8b", "--", 'SYSTEM """Be $(brief)"""', 'PARAMETER stop "1"')
    environment = plan.container.process_environment(port=1, base={"PATH": host.path, "OLLAMA_MODELS": STORE})
    subprocess.run(plan.container.command_line(port=1), env=environment, check=True)
    linked = find_stored("llama3-8b", environment)
    assert plan.container.probes.lazy_model.name == "llama3-8b"
    assert {each.kind for each in linked.layers if each.file.is_symlink()} == {
        "config",
        "model",
        "projector",
        "adapter",
    }
    assert linked.settings("params") == {"num_ctx": 5000, "top_k": 1, "stop": ["1"]}
    assert linked.files("system")[0].read_text() == "Be $(brief)"
    with pytest.raises(OptionError, match="is only read"):
        link_model(find_stored("llama3:8b", os.environ), Path(STORE), "a", ())
    assert before == {path: path.stat().st_ctime_ns for path in Path(STORE).rglob("*")}
    assert "takes PARAMETER, SYSTEM" in host.refusal("ollama://llama3:8b", "--", "ADAPTER a")


def test_only_complete_models_are_listed(host: Host) -> None:
    pull(host)
    pull(host, "a/b/c/d").write_text("{")
    main, old = "a" * 40, "b" * 40
    host.write("hub/models--org--a/refs/main", main.encode())
    for name in (
        "a.gguf",
        "mmproj.gguf",
        "s-00001-of-00002.gguf",
        "config.json",
        "model-00001-of-00002.safetensors",
    ):
        snapshot = host.write(f"hub/models--org--a/snapshots/{main}/{name}").parent
    (snapshot / "gone.gguf").symlink_to("absent")
    host.weights(f"hub/models--org--b/snapshots/{old}")
    found = {each.source: each.size for each in models_on_disk(os.environ | {"HF_HUB_CACHE": "hub"})}
    assert found == {"ollama://llama3:8b": 26, "hf://org/a/a.gguf": 24, f"hf://org/b@{old}": 7}
    assert [resolve_source(source)[0].label for source in found] == list(found)


def test_the_gateway_learns_what_the_model_can_do_as_it_is_served(host: Host) -> None:
    def described(*arguments: str) -> ModelDescription:
        (plan,) = host.plans("ollama://llama3:8b", *arguments)
        return plan.endpoint.served.description

    parts = {"template": b"{{ .Tools }}", "params": b'{"num_ctx": 5000, "stop": ["$a"], "num_gpu": 1}'}
    pull(host, **parts)
    host.install("llama-server")
    plain = described()
    assert (plain.engine, plain.size, plain.context, plain.sleep_after) == ("llamacpp", len(GGUF), 5000, 300)
    assert (plain.capabilities, plain.parameters.split()) == (("completion",), ["stop", '"$a"'])
    own = described("--", "-c", "6000", "--chat-template", "chatml")
    assert (own.context, own.capabilities, own.flagged) == (6000, None, ("tools",))
    assert own.digest == plain.digest
    pull(host, **parts, model=GGUF + b"new")
    host.install("ollama")
    on_ollama = described()
    assert (on_ollama.engine, on_ollama.capabilities) == ("ollama", ("completion", "tools"))
    assert on_ollama.digest != plain.digest


def test_the_gateway_learns_which_models_of_one_file_are_started_alike(host: Host) -> None:
    host.install("llama-server")
    host.write("a.gguf")
    settings = ("", "priority: 1", "context: 3000", "args: [--temp, '0']", "env: {LLAMA_ARG_THINK: none}")
    models = ", ".join(f"m{number}: {{source: a.gguf, {each}}}" for number, each in enumerate(settings))
    host.write("models.yaml", f"models: {{{models}}}".encode())
    first, twin, *others = (plan.endpoint.served.description.launch for plan in host.plans("models.yaml"))
    assert first == twin
    assert len({first, *others}) == 4


def test_the_gateway_learns_the_template_and_system_prompt_that_ollama_applies(host: Host) -> None:
    def prompts(*arguments: str) -> tuple[int, str, str]:
        (plan,) = host.plans("ollama://llama3:8b", *arguments)
        described = plan.endpoint.served.description
        return described.size, described.template, described.system

    template = "{{ range $i, $_ := .Messages }}\r\n" * 500
    pull(host, template=template.encode(), system=b"Arr.")
    host.install("llama-server")
    assert prompts() == (len(GGUF), "", "")
    host.install("ollama")
    assert prompts() == (len(GGUF), template, "Arr.")
    assert prompts("--", 'SYSTEM """Be $(brief)"""') == (len(GGUF), template, "Be $(brief)")


@pytest.mark.parametrize("minimum", [0, 1])
async def test_an_unload_cuts_no_answer_and_restarts_no_kept_model(host: Host, minimum: int) -> None:
    pull(host)
    host.install("llama-server")
    (plan,) = host.plans("ollama://llama3:8b")
    document = service_document(
        Route(plan=plan), directory=host.folder, created=datetime.now(UTC), overrides={}
    )
    await asyncio.to_thread(Path(str(document["stopFile"])).touch)
    replicas, files = Mock(replicas=()), RequestFiles(host.folder, plan.name)
    activity = AsyncMock(return_value={plan.name: Activity(running=1)})
    stopper = Stopper(
        plan.name,
        files=files,
        replicas=replicas,
        timeout=lambda: 0,
        activity=activity,
        changed=AsyncMock(),
        minimum=lambda: minimum,
    )
    stopping = asyncio.create_task(stopper.run())
    await eventually(lambda: activity.await_count > 1 or files.stop() is None)
    assert activity.called == (minimum == 0)
    assert not replicas.stop_all.called
    files.ask_stop(drain=True)
    await eventually(lambda: replicas.stop_all.called)
    stopping.cancel()
