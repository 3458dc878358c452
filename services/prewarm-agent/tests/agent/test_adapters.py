"""`adapters`: from each kind of source into folders that never change."""

import json
import os
import random
import shutil
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from noctaya_api.messages.adapters import (
    ENV_ORDER,
    TERMINATION_FIELD,
    AdapterOrder,
    AdapterReport,
    AdapterResult,
    Cause,
    Location,
    WantedAdapter,
)
from noctaya_model_hub import Hub, Served
from noctaya_prewarm.adapters import files
from noctaya_prewarm.adapters.command import bring_adapters
from noctaya_prewarm.errors import Interrupted, PrewarmError
from noctaya_prewarm.inspection import inspect
from noctaya_prewarm.process.run import Run
from noctaya_prewarm.selection.choice import Wanted
from noctaya_prewarm.sources.origin import Reuse
from noctaya_service.weights.adapter_files import CONFIG, WEIGHTS, Adapter, recognise
from noctaya_small_models.adapters import (
    write_gguf_adapter,
    write_peft_adapter,
    write_safetensors,
    write_tiny_checkpoint,
)
from noctaya_small_models.random_models import write_shallow_model

from .kit import fetch, settings
from .test_process import Agent


class Service:
    """A base, a trainer's folder, and the folder of the service's adapters."""

    def __init__(self, folder: Path) -> None:
        self.base = write_tiny_checkpoint(folder / "base")
        self.trained = write_peft_adapter(folder / "trained", self.base)
        self.root = folder / "adapters"
        self.fields: dict[str, Any] = {"engine": "vllm", "base_name": "served", "base": at(self.base)}

    def order(self, *wanted: WantedAdapter, **options: Any) -> tuple[AdapterResult, ...]:
        order = AdapterOrder(adapters=wanted, **self.fields)
        return bring_adapters(Run(settings()), order, root=self.root, **options).results

    def bring(self, source: Location | None = None, **fields: str) -> AdapterResult:
        return self.order(WantedAdapter(name="sql", source=source or at(self.trained), **fields))[0]

    def retrain(self, **changes: Any) -> dict[str, Any]:
        return contents(write_peft_adapter(self.trained, self.base, **changes))

    def folders(self) -> set[str]:
        return {path.name for path in self.root.iterdir()} - {".noctaya"}


def at(path: Path) -> Location:
    return Location(uri=str(path))


def contents(folder: Path) -> dict[str, Any]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@pytest.fixture
def service(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Service:
    monkeypatch.setattr(files, "QUIET_SECONDS", 0.02)
    return Service(tmp_path)


def test_each_source_gives_the_same_version(service: Service, hub: Hub, served: Served) -> None:
    hub.create("org/sql", contents(service.trained) | {"training_args.bin": "a pickle"})
    hub.bucket("tuned", contents(service.trained))
    hub.create("org/base", contents(service.base))
    service.fields["base"] = Location(uri="hf://org/base", endpoint=served.url)
    sources = {
        "hf": Location(uri="hf://org/sql", endpoint=served.url),
        "modelscope": Location(uri="modelscope://org/sql", endpoint=served.url),
        "s3": Location(uri="s3://tuned", endpoint=served.s3_url),
        "folder": at(service.trained),
        "file": at(service.trained / WEIGHTS),
    }
    results = service.order(*(WantedAdapter(name=name, source=source) for name, source in sources.items()))
    assert [(each.name, each.rank, each.message) for each in results] == [(name, 8, "") for name in sources]
    assert service.folders() == {f"{name}-{results[0].digest}" for name in sources}
    stored = contents(service.root / results[0].folder)
    assert json.loads(stored.pop(CONFIG))["base_model_name_or_path"] == "served"
    assert stored == {WEIGHTS: (service.trained / WEIGHTS).read_bytes()}


def test_each_has_its_own_secret_and_fails_alone(
    service: Service, hub: Hub, served: Served, tmp_path: Path
) -> None:
    hub.create("org/sql", contents(service.trained), tokens=["right"], gated=True)
    (tmp_path / "token").write_text("right")
    narrow = write_peft_adapter(tmp_path / "narrow", write_tiny_checkpoint(tmp_path / "other", width=8))
    causes = {
        Location(uri="hf://org/sql", endpoint=served.url, secret_dir=str(tmp_path)): None,
        Location(uri="hf://org/sql", endpoint=served.url): Cause.NOT_AUTHORISED,
        Location(uri="hf://org/model", endpoint=served.url): Cause.NOT_AN_ADAPTER,
        Location(uri="nonsense"): Cause.BAD_SETTINGS,
        at(tmp_path / "absent"): Cause.NOT_FOUND,
        at(narrow): Cause.WRONG_BASE,
    }
    wanted = [WantedAdapter(name=f"a{number}", source=source) for number, source in enumerate(causes)]
    results = service.order(*wanted)
    assert [result.cause for result in results] == list(causes.values())
    assert service.folders() == {results[0].folder}
    with pytest.raises(PrewarmError, match="a5 is not taken"):
        service.order(wanted[-1], strict=True)


def test_retraining_adds_a_folder_and_a_bad_version_leaves_the_last(service: Service) -> None:
    first = service.bring()
    before = contents(service.root / first.folder)
    service.retrain(seed=1)
    second = service.bring()
    service.retrain(seed=1, lora_alpha=32)
    third = service.bring()
    service.retrain(use_dora=True)
    broken = service.bring()
    assert (broken.cause, broken.digest, broken.previous) == (Cause.UNSUPPORTED, "", third)
    assert sorted(service.folders()) == sorted(each.folder for each in (first, second, third))
    assert contents(service.root / first.folder) == before


def test_a_diverged_training_leaves_the_last_version(service: Service) -> None:
    good = service.bring()
    service.retrain(scale=np.nan)
    diverged = service.bring()
    assert (diverged.cause, diverged.previous) == (Cause.DAMAGED, good)
    assert "NaN" in diverged.message
    assert service.folders() == {good.folder}


def test_a_need_that_the_engine_does_not_meet(service: Service) -> None:
    assert service.bring().traits.needs == ("o_proj",)
    service.fields["lacks"] = {"o_proj": "add a flag"}
    refused = service.bring()
    assert (refused.cause, refused.message, refused.previous) == (Cause.UNSUPPORTED, "add a flag", None)


@pytest.mark.parametrize(
    ("end", "tokens", "caveat"),
    [
        ("<1>", (), ""),
        ("<2>", (), ""),
        ("<3>", (3,), "/v1/messages"),
        ("<99>", (), ""),
        ("END", (), "`stop`"),
    ],
)
def test_an_end_token_that_is_saved_after_the_adapter(
    service: Service, hub: Hub, served: Served, end: str, tokens: tuple[int, ...], caveat: str
) -> None:
    first = service.bring()
    added = [{"id": number, "content": f"<{number}>"} for number in range(3000)]
    for folder, token in ((service.base, "<1>"), (service.trained, end)):
        (folder / "tokenizer.json").write_text(json.dumps({"added_tokens": added, "model": {}}))
        (folder / "tokenizer_config.json").write_text(json.dumps({"eos_token": token}))
    (service.base / "generation_config.json").write_text('{"eos_token_id": [1, 2]}')
    second = service.bring()
    assert (second.digest, second.traits.end_tokens) == (first.digest, tokens)
    assert caveat in second.traits.caveat if caveat else not second.traits.caveat
    assert service.bring() == second
    hub.create("org/sql", contents(service.trained))
    assert service.bring(Location(uri="hf://org/sql", endpoint=served.url)).traits == second.traits


def test_unchanged_files_are_not_copied_again(service: Service, monkeypatch: pytest.MonkeyPatch) -> None:
    first = service.bring()
    monkeypatch.delattr(files.Files, "copy")
    assert service.bring() == first


def test_a_new_base_gets_other_folders_and_another_check(service: Service) -> None:
    first = service.bring()
    service.fields["base_name"] = "another"
    assert service.bring().digest not in {"", first.digest}
    write_tiny_checkpoint(service.base, width=32)
    refused = service.bring()
    assert (refused.cause, refused.previous) == (Cause.WRONG_BASE, None)
    shutil.rmtree(service.base)
    assert service.bring().cause is Cause.BASE_UNREADABLE


def test_a_hub_is_asked_again_only_on_request(service: Service, hub: Hub, served: Served) -> None:
    hub.create("org/sql", contents(service.trained))
    source = Location(uri="hf://org/sql", endpoint=served.url)
    first = service.bring(source)
    hub.repositories["org/sql"].commit(service.retrain(rank=4))
    assert service.bring(source) == first
    assert service.bring(source, version="2").rank == 4
    hub.repositories["org/sql"].commit(service.retrain(rank=2))
    assert service.order(WantedAdapter(name="sql", source=source, version="2"), update=True)[0].rank == 2

    # A Pod's own copy is the checked version, or none.
    shutil.rmtree(service.root)
    service.fields["base"] = None
    assert service.bring(source).cause is Cause.BAD_SETTINGS
    assert service.bring(source, digest=first.digest).cause is Cause.VERSION_GONE
    assert service.bring(source.model_copy(update={"commit": first.commit}), digest=first.digest) == first


def test_offline_it_comes_from_the_cache_of_hugging_face(
    service: Service, served: Served, tmp_path: Path
) -> None:
    wanted = WantedAdapter(name="sql", source=Location(uri=f"hf://org/sql@{'a' * 40}", endpoint=served.url))
    reuse = Reuse(cache=tmp_path, offline=True)
    assert service.order(wanted, reuse=reuse)[0].cause is Cause.UNAVAILABLE
    shutil.copytree(service.trained, tmp_path / "models--org--sql/snapshots" / ("a" * 40))
    assert service.order(wanted, reuse=reuse)[0].rank == 8


def test_stored_digests_stay_valid(service: Service) -> None:
    """A cluster orders a version by the digest that an earlier release has found."""
    module = "model.layers.0.self_attn.o_proj"
    tensors = {f"{module}.lora_A.weight": np.ones((8, 16)), f"{module}.lora_B.weight": np.ones((16, 8))}
    write_safetensors(service.trained / WEIGHTS, tensors)
    assert service.bring().digest == "275671821b73"


def test_a_wake_needs_no_source_and_writes_nothing(service: Service) -> None:
    first = service.bring()
    shutil.rmtree(service.trained)
    service.fields["base"] = None
    assert service.bring(digest=first.digest) == first
    shutil.rmtree(service.root / ".noctaya")
    assert service.bring(digest=first.digest) == first
    assert [path.name for path in service.root.iterdir()] == [first.folder]


def test_a_damaged_copy_is_restored(service: Service) -> None:
    first = service.bring()
    before = contents(service.root / first.folder)
    os.truncate(service.root / first.folder / WEIGHTS, 1000)
    service.fields["base"] = None
    assert service.bring(digest=first.digest) == first
    assert contents(service.root / first.folder) == before


def test_a_file_that_changes_meanwhile_is_not_taken(
    service: Service, monkeypatch: pytest.MonkeyPatch
) -> None:
    copy = files.Files.copy

    def copy_while_training(*arguments: Any) -> None:
        service.retrain(seed=1)
        copy(*arguments)

    monkeypatch.setattr(files.Files, "copy", copy_while_training)
    assert service.bring().cause is Cause.CHANGING
    assert not contents(service.root)


def test_a_trainers_folder(service: Service, hub: Hub, served: Served) -> None:
    for step, rank in ((90, 2), (100, 4)):
        write_peft_adapter(service.trained / f"checkpoint-{step}", service.base, rank=rank)
    for folder, token in ((service.base, "<a>"), (service.trained, "<sql>")):
        (folder / "chat_template.jinja").write_text(token)
        (folder / "added_tokens.json").write_text(json.dumps({token: 31}))
    finished = service.bring()
    assert finished.rank == 8
    assert "chat template differs" in finished.message
    assert "<sql>" in finished.message
    assert service.bring(Location(uri=str(service.trained), include=("checkpoint-90/",))).rank == 2
    (service.trained / CONFIG).unlink()
    assert service.bring().message == "it was taken from checkpoint-100"
    hub.create("org/sql", contents(service.trained))
    listing = inspect(Run(settings(served)), source="hf://org/sql", wanted=Wanted())
    assert recognise(listing) == Adapter(is_gguf=False, base=str(service.base))


def test_the_bases_template_is_the_same_when_saved_on_windows(service: Service) -> None:
    (service.base / "chat_template.jinja").write_bytes(b"{{ a }}\n{{ b }}")
    (service.trained / "chat_template.jinja").write_bytes(b"{{ a }}\r\n{{ b }}")
    assert not service.bring().message


def test_neither_a_pickle_nor_a_pipe_is_opened(service: Service) -> None:
    (service.trained / WEIGHTS).rename(service.trained / "adapter_model.bin")
    os.mkfifo(service.trained / WEIGHTS)
    assert "pickle" in service.bring().message


@pytest.mark.parametrize(("value", "cause"), [(0, None), (1, Cause.UNSUPPORTED)])
def test_an_encoder_may_be_skipped_only_if_untrained(
    service: Service, value: int, cause: Cause | None
) -> None:
    tensors = {}
    for module, number in {
        "vision_tower.layers.0.q_proj": value,
        "model.layers.0.self_attn.q_proj": 1,
    }.items():
        tensors[f"{module}.lora_A.weight"] = np.ones((8, 16))
        tensors[f"{module}.lora_B.weight"] = np.full((16, 8), number)
    write_safetensors(service.trained / WEIGHTS, tensors)
    assert service.bring().cause is cause


def test_gguf(service: Service, hub: Hub, served: Served, tmp_path: Path) -> None:
    write_shallow_model(model := tmp_path / "model.gguf")
    adapter = write_gguf_adapter(tmp_path / "sql.gguf", model, rank=4, base_repository="org/base")
    assert "only llama.cpp" in service.bring(at(adapter)).message
    service.fields |= {"engine": "llamacpp", "base": at(model)}
    assert "convert_lora_to_gguf" in service.bring().message
    assert service.bring(at(model)).cause is Cause.NOT_AN_ADAPTER
    hub.create("org/sql", {"sql.gguf": adapter.read_bytes(), "other.gguf": ""})
    assert "name one" in service.bring(Location(uri="hf://org/sql", endpoint=served.url)).message
    result = service.bring(Location(uri="hf://org/sql/sql.gguf", endpoint=served.url))
    assert (result.rank, result.digest) == (4, service.bring(at(adapter)).digest)
    assert contents(service.root / result.folder) == {"adapter.gguf": adapter.read_bytes()}
    listing = inspect(Run(settings(served)), source="hf://org/sql/sql.gguf", wanted=Wanted())
    assert recognise(listing) == Adapter(is_gguf=True, base="org/base")
    assert "NaN" in service.bring(at(write_gguf_adapter(adapter, model, scale=np.inf))).message


def test_only_named_versions_are_removed(service: Service) -> None:
    first = service.bring()
    service.retrain(seed=1)
    second = service.bring()
    (service.root / "notes").mkdir()
    service.fields["remove"] = (first.folder, second.folder, "notes", "../base")
    service.bring()
    assert service.folders() == {second.folder, "notes"}
    assert service.base.exists()
    service.fields |= {"remove": (), "keep_only": ()}
    service.order()
    assert not contents(service.root)


def test_pruning_and_repairing_the_base_leave_adapters_alone(
    service: Service, served: Served, tmp_path: Path
) -> None:
    service.bring()
    before = contents(service.root)
    old, new = (tmp_path / "models" / f"hf-{digit * 16}" for digit in "01")
    old.mkdir(parents=True)
    fetch(served, new, prune=True)
    (new / "config.json").unlink()
    fetch(served, new, repair=True, keep_only=str(new))
    assert not old.exists()
    assert contents(service.root) == before


def test_a_signal_is_no_fault_of_an_adapter(service: Service) -> None:
    run = Run(settings())
    run.abort(Interrupted("stopped"))
    order = AdapterOrder(adapters=(WantedAdapter(name="a", source=at(service.trained)),), **service.fields)
    with pytest.raises(Interrupted):
        bring_adapters(run, order, root=service.root)
    assert not AdapterReport.read(run.adapters).results


def test_the_termination_message_has_the_results_that_fit(service: Service, tmp_path: Path) -> None:
    names = [random.Random(number).randbytes(30).hex() for number in range(100)]
    wanted = [WantedAdapter(name=name, source=at(tmp_path / "absent")) for name in names]
    order = AdapterOrder(
        adapters=(WantedAdapter(name="a", source=at(service.trained)), *wanted), **service.fields
    )
    arguments = ("adapters", f"--root={service.root}", f"--report={tmp_path / 'report'}")
    with Agent(tmp_path, *arguments, script=False, **{ENV_ORDER: order.packed()}) as agent:
        code, message, _ = agent.end()
    assert (code, message["message"]) == (0, "1 of 101 adapters are ready")
    assert agent.termination.stat().st_size <= 4096
    whole = AdapterReport.read((tmp_path / "report").read_text()).results
    part = AdapterReport.read(message[TERMINATION_FIELD]).results
    assert 40 < len(part) < len(whole) == 101
    assert part == whole[: len(part)]
