from __future__ import annotations

import json
import time
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import httpx
import ollama
import pytest
from noctaya_api.messages.model_description import ModelDescription
from noctaya_gateway.catalogue.entries import CONTEXT_MEMBERS, parse_list
from noctaya_gateway.catalogue.model_list import ModelList
from noctaya_gateway.catalogue.model_names import ModelNames, State
from noctaya_gateway.errors import ModelNotFound

CREATED = 1_700_000_000
KNOWN = ModelNames(("Org/A", "lora"), ("Org/A", "lora"), ("gpt", "claude-*"), ("a", "default/a"))
UNKNOWN = ModelNames(("a",), (), ("gpt",), ("a", "default/a"))


def model_list(names: ModelNames, *engine: dict[str, Any], **beside_data: Any) -> ModelList:
    models = ModelList(created=CREATED)
    models.configure(names)
    if engine:
        models.learn(parse_list({"data": list(engine), **beside_data}, None))
    return models


def answered(models: ModelList, target: bytes = b"/v1/models", state: State = State.COLD) -> Any:
    reply = models.answer(target, state=state)
    assert reply is not None
    assert reply.status == 200
    assert dict(reply.headers)[b"content-length"] == b"%d" % len(reply.body)
    return json.loads(reply.body)


MODELS = model_list(ModelNames(("qwen", "org/Model-7B", "qwen")))


def listed(model_id: str, state: str = "cold") -> dict[str, object]:
    return {
        "id": model_id,
        "object": "model",
        "created": CREATED,
        "owned_by": "noctaya",
        "noctaya": {"state": state},
    }


@pytest.mark.parametrize("target", [b"/v1/models", b"/v1/models/", b"/v1/models?limit=1"])
def test_g15_the_models_are_listed_with_their_state(target: bytes) -> None:
    assert answered(MODELS, target) == {"object": "list", "data": [listed("qwen"), listed("org/Model-7B")]}


@pytest.mark.parametrize(
    ("target", "model_id"),
    [
        (b"/v1/models/qwen", "qwen"),
        (b"/v1/models/org/Model-7B", "org/Model-7B"),
        (b"/v1/models/org%2FModel-7B", "org/Model-7B"),
        (b"/v1/models/org%2fModel%2d7B?x=1", "org/Model-7B"),
    ],
)
def test_g15_a_model_is_found_by_id_with_slashes_encoded_or_not(target: bytes, model_id: str) -> None:
    assert answered(MODELS, target, State.ACTIVATING) == listed(model_id, "activating")


async def test_g16_clients_of_ollama_see_the_models_of_a_sleeping_service() -> None:
    listing = httpx.MockTransport(lambda _: httpx.Response(200, json=answered(MODELS, b"/api/tags")))
    async with ollama.AsyncClient("http://gateway", transport=listing) as client:
        found = (await client.list()).models
    assert [model.model for model in found] == ["qwen:latest", "org/Model-7B:latest"]
    assert found[0].modified_at == datetime.fromtimestamp(CREATED, UTC)
    assert len(found[0].digest or "") >= 12, "`ollama list` crashes on a shorter one"


@pytest.mark.parametrize("target", [b"/v1/models/other", b"/v1/models/qwen/x", b"/v1/models/%ff"])
def test_another_id_is_not_found(target: bytes) -> None:
    with pytest.raises(ModelNotFound) as refusal:
        MODELS.answer(target, state=State.COLD)
    assert (refusal.value.status, refusal.value.code) == (404, "model_not_found")


@pytest.mark.parametrize("target", [b"/favicon.ico", b"/health/x", b"/v1/modelsx", b"/api/tags/x"])
def test_other_paths_are_not_about_models(target: bytes) -> None:
    assert MODELS.answer(target, state=State.COLD) is None


@pytest.mark.parametrize(
    ("names", "expected"),
    [
        (
            KNOWN,
            {"lora": "lora", "gpt": "Org/A", "claude-x": "Org/A", "default/a": "Org/A", "a:latest": "Org/A"},
        ),
        (replace(KNOWN, learned=("a:latest", "gpt", "new")), {"a": "Org/A", "gpt": "Org/A", "new": "new"}),
        (
            replace(KNOWN, separator=":", learned=("Org/A", "new")),
            {"Org/A": "Org/A", "lora": "Org/A:lora", "Org/A:lora": "Org/A:lora", "new": "Org/A:new"},
        ),
        (UNKNOWN, {"a": "a", "gpt": "a", "default/a": "a"}),
        (
            replace(UNKNOWN, learned=("b:7b", "a:latest")),
            {"gpt": "a", "b:7b": "b:7b", "a:latest": "a:latest"},
        ),
        (
            replace(UNKNOWN, learned=("/models/x", "lora"), guess="/models/x"),
            {"a": "/models/x", "gpt": "/models/x", "lora": "lora"},
        ),
        (replace(UNKNOWN, learned=("x", "gpt"), guess="x"), {"a": "x", "gpt": "gpt"}),
    ],
)
def test_g14_the_engine_gets_a_name_that_it_knows(names: ModelNames, expected: dict[str, str]) -> None:
    assert {asked: names.for_engine(asked) for asked in expected} == expected
    assert all(map(names.knows, expected))
    assert not names.knows("stranger")


def test_g14_base_weights_never_stand_in_for_an_unknown_adapter() -> None:
    assert replace(KNOWN, separator=":").for_engine("Org/A:other") == "Org/A:other"


def test_g15_aliases_and_adapters_have_the_context_length_of_their_base_model() -> None:
    models = model_list(
        KNOWN,
        {"id": "new", "parent": "Org/A", "max_model_len": None},
        {"id": "Org/A", "owned_by": "vllm", "created": 5, "max_model_len": 4096, "noctaya": "x"},
    )
    found = {model["id"]: model for model in answered(models)["data"]}
    assert list(found) == ["Org/A", "lora", "new", "gpt"]
    context = dict.fromkeys(CONTEXT_MEMBERS, 4096) | {"meta": {"n_ctx": 4096}}
    assert found["gpt"] == listed("gpt") | context | {"owned_by": "vllm"}
    assert found["new"] == listed("new") | context | {"parent": "Org/A"}
    assert found["lora"] == listed("lora") | context
    assert answered(models, b"/v1/models/claude-x") == found["gpt"] | {"id": "claude-x"}


def test_g15_models_that_state_only_the_same_context_are_not_taken_for_one() -> None:
    models = model_list(UNKNOWN, *({"id": name, "meta": {"n_ctx": 4096}} for name in "xy"))
    assert models.has_several


def test_g15_all_of_llama_cpps_list_is_kept() -> None:
    meta = {"n_ctx": 2048, "n_ctx_train": 8192}
    models = model_list(UNKNOWN, {"id": "x", "aliases": ["x", "y"], "meta": meta}, models=[{"name": "x"}])
    found = answered(models)
    assert found["models"] == [{"name": "x"}]
    assert [(model["id"], model["meta"], model["context_length"]) for model in found["data"]] == [
        (name, meta, 2048) for name in ("x", "y", "a", "gpt")
    ]


def test_g15_a_name_with_the_tag_latest_is_listed_once() -> None:
    models = model_list(UNKNOWN, {"id": "a:latest"}, {"id": "b:latest"})
    assert [model["id"] for model in answered(models)["data"]] == ["a", "b:latest", "gpt"]


def test_g15_what_an_engine_makes_up_for_each_request_does_not_change_the_list() -> None:
    models = model_list(KNOWN, {"id": "Org/A", "created": 1, "permission": [{"id": "modelperm-1"}]})
    before = answered(models)
    again = {"id": "Org/A", "created": 2, "permission": [{"id": "modelperm-2"}]}
    models.learn(parse_list({"data": [again]}, models.catalogue))
    assert answered(models) == before


def test_g15_the_list_of_a_replaced_model_is_forgotten() -> None:
    models = model_list(KNOWN, {"id": "Org/A"}, {"id": "new"})
    models.configure(replace(KNOWN, aliases=()))
    assert models.names.knows("new")
    models.configure(replace(KNOWN, listed=("Org/B",), served=("Org/B",)))
    assert not models.names.knows("new")
    assert not models.names.knows("Org/A")


def test_g15_entries_without_a_usable_id_are_left_out() -> None:
    data = [
        None,
        7,
        {},
        {"id": 7},
        {"id": ""},
        {"id": "a\nb"},
        {"id": "x" * 513},
        {"id": "x", "aliases": [[]]},
    ]
    assert list(parse_list({"data": data}, None).entries) == ["x"]


@pytest.mark.parametrize(
    ("sleep_after", "idle", "left"), [(600, 100, 500), (None, 0, 300), (600, 610, -10), (600, 5000, 600)]
)
def test_g16_a_model_expires_with_its_idle_time(sleep_after: int | None, idle: int, left: int) -> None:
    models = model_list(ModelNames(("qwen",)))
    models.description = ModelDescription(sleep_after=sleep_after)
    before = time.time()
    reply = models.answer(b"/api/ps", state=State.READY, idle=idle)
    assert reply is not None
    expires = datetime.fromisoformat(json.loads(reply.body)["models"][0]["expires_at"]).timestamp()
    assert before - 1 <= expires - left <= time.time() + 1


@pytest.mark.parametrize(("pin", "idle", "left"), [(3600, 0, 3600), (200, 100, 500), (200, 5000, 200)])
def test_g16_a_pin_puts_off_the_expiry(pin: int, idle: int, left: int) -> None:
    models, before = model_list(ModelNames(("qwen",))), time.time()
    models.description = ModelDescription(sleep_after=600, pinned_until=round(before + pin))
    reply = models.answer(b"/api/ps", state=State.READY, idle=idle)
    assert reply is not None
    expires = datetime.fromisoformat(json.loads(reply.body)["models"][0]["expires_at"]).timestamp()
    assert before - 1 <= expires - left <= time.time() + 1
