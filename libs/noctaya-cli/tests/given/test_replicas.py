"""`minReplicas` and `maxReplicas` in a models file, and on one machine."""

from pathlib import Path

import pytest
from noctaya_cli.control.file.adding import Addition
from noctaya_cli.control.file.adding_variant import add_source
from noctaya_cli.errors import OptionError
from noctaya_cli.local.plan.scaling_policy import Scaling
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.models.file.reading import parse_models_file
from noctaya_cli.views.origin import Origin

from .conftest import Host
from .test_models_file import RAM, Followed
from .test_settings import CHAT, cards, checkpoint


def room_warnings(plan: ServicePlan) -> list[str]:
    return [each.text for each in plan.notes if each.code == "no-room"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        *(
            (f"models: {{a: {{source: a.gguf, maxReplicas: {value}}}}}", "replicas from 1 to 100")
            for value in ("0", "-1", "two", "true", "2.5", "1e9", "101", "9" * 5000, "[2]")
        ),
        ("models: {a: {source: a.gguf, minReplicas: -1}}", "replicas from 0 to 100"),
        ("models: {a: {source: a.gguf, minReplicas: 2}}", "1 unless given; set maxReplicas to 2 or more"),
        ("models: {a: {source: a.gguf, minReplicas: 3}}\ndefaults: {maxReplicas: 2}", "above maxReplicas 2"),
        ("models: {a: {source: a.gguf, maxReplicas: 2}}\ndefaults: {standby: 1h}", "works with one replica"),
        ("models: {a: {url: 'http://127.0.0.1:1/v1', maxReplicas: 2}}", "does not apply to a remote model"),
        ("models: {a: {source: a.gguf, replicas: 2}}", "use minReplicas and maxReplicas"),
    ],
    ids=lambda value: value[-30:],
)
def test_a_bad_value_is_named_with_its_line(text: str, said: str) -> None:
    with pytest.raises(OptionError, match=f"^models.yaml:1: models.a.*{said}"):
        parse_models_file(text, Path("models.yaml"))


def test_a_model_overrules_the_defaults() -> None:
    text = "models: {a: {source: a.gguf, maxReplicas: 2, minReplicas: 0, standby: false}, b: b.gguf}\n"
    file = parse_models_file(text + "defaults: {standby: 1h, minReplicas: 1}", Path("models.yaml"))
    found = [(each.settings.min_replicas, each.settings.max_replicas) for each in file.entries]
    assert found == [(0, 2), (1, 0)]


async def test_an_edit_of_the_replicas_keeps_the_engine(host: Host) -> None:
    host.install("vllm")
    cards(host, 24_000, 24_000)
    source = checkpoint(host, "small", 4)
    text = f"models:\n  a: {{source: {source}, %s}}\n  b: {{source: {source}, %s}}"
    run = Followed(host, text % ("", ""))
    before = run["a"].engine, run["b"].engine
    assert run["a"].origin is Origin.MODELS_FILE
    await run.edit(text % ("minReplicas: 1, maxReplicas: 2", ""))
    assert (run["a"].scaling.minimum, run["a"].scaling.maximum, run["b"].scaling.maximum) == (1, 2, 1)
    assert (run["a"].engine, run["b"].engine) == before
    await run.edit(text % ("minReplicas: 3, maxReplicas: 2", ""))
    assert run["a"].scaling.minimum == 1


async def test_replicas_that_do_not_fit_the_machine_are_warned_of(host: Host) -> None:
    host.install("llama-server")
    host.write("a.gguf", CHAT)
    cards(host, 24_000, 24_000)
    text = (
        "defaults: {memory: 20Gi}\nmodels:\n  a: {source: a.gguf, %s}\n  b: {source: a.gguf, minReplicas: 1}"
    )
    run = Followed(host, text % "minReplicas: 2, maxReplicas: 3")
    assert "room for 2 of its 3 replicas" in room_warnings(run["a"])[0]
    assert "doesn't fit this machine beside the minimum of a" in room_warnings(run["b"])[0]
    await run.edit(text % "minReplicas: 1, maxReplicas: 2")
    assert room_warnings(run["a"]) == room_warnings(run["b"]) == []


def test_a_model_of_the_command_line_leaves_ram_for_its_replicas(host: Host) -> None:
    host.install("llama-server")
    host.write("a.gguf", CHAT)
    (plan,) = host.plans("a.gguf", env=RAM, max_replicas=2)
    assert (plan.scaling.maximum, plan.turns.size is None, room_warnings(plan)) == (2, False, [])
    (plan,) = host.plans("a.gguf", env=RAM, max_replicas=3, accelerators=2)
    assert room_warnings(plan) == ["this machine has room for 2 of its 3 replicas"]
    assert "set --max-replicas to 2" in host.refusal("a.gguf", min_replicas=2)


def test_add_writes_no_minimum_above_the_maximum(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    host.install("llama-server")
    host.write("a.gguf", CHAT)
    monkeypatch.setenv("PATH", host.path)
    path = host.write("models.yaml", b"models: {}\n")
    addition = Addition(path=path, source="a.gguf", name="a", settings={"minReplicas": "2"}, replace=False)
    with pytest.raises(OptionError, match="set maxReplicas to 2"):
        add_source(addition, say=print)
    assert path.read_text() == "models: {}\n"


def test_further_replicas_stop_long_before_the_last_one(host: Host) -> None:
    host.install("llama-server")
    host.write("a.gguf", CHAT)
    run = Followed(host, "models: {a: {source: a.gguf, maxReplicas: 2}}")
    scaling = Scaling(run["a"].scaling)
    assert scaling.polled(True, demand=1000, now=0) == 2
    assert scaling.polled(True, demand=1, now=601) == 1
    scaling.resident = True
    assert [scaling.polled(False, demand=0, now=601 + idle) for idle in (3599, 3600)] == [1, 0]
