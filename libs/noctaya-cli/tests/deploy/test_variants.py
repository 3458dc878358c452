"""Variants through `deploy`, `remove` and the views of a cluster."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from noctaya_api.quantity import parse_quantity
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.commands import completion
from noctaya_cli.deploy import following, lookup
from noctaya_cli.errors import ModelUnavailable
from noctaya_cli.main import app
from noctaya_kit import WAIT_SECONDS
from noctaya_service.weights.listing import ListedFile, ModelListing
from typer.testing import CliRunner

from ..test_targets import completions
from . import samples
from .conftest import TOKEN, Deploy
from .samples import Object
from .store import OWN_SERVICES, SECRETS, Store, specs
from .test_rented_guide import guide, pieces

BASE = "models:\n  qwen:\n    source: hf://Qwen/Qwen3-8B\n"
SQL = BASE + "    variants:\n      sql: {adapter: hf://acme/sql-lora, overrides: {temperature: 0}}\n"
QWEN = f"{OWN_SERVICES}/qwen"
Command = Callable[..., str]


@dataclass
class World:
    """A hub whose repositories with `lora` in their names are adapters, and the operator's verdicts."""

    api: Store
    commit: str = "a" * 40
    is_down: bool = False
    verdicts: dict[str, Object] = field(default_factory=dict)

    def inspect(self, uri: str, *, environment: Mapping[str, str]) -> ModelListing:
        if "lora" not in uri:
            return samples.checkpoint()
        if self.is_down:
            raise ModelUnavailable("NetworkFault", "the hub is down")
        if "private/" in uri and environment["HF_TOKEN"] != TOKEN:
            raise ModelUnavailable("NotAuthorised", "it is private")
        files = (ListedFile(path="adapter_model.safetensors", size=100 << 20),)
        config = {"base_model_name_or_path": "Qwen/Qwen3-8B"}
        return ModelListing(source=uri, revision=self.commit, files=files, adapter_config=config)

    def report(self, *_request: str) -> None:
        if service := self.api.objects.get(QWEN):
            names = [each["name"] for each in service["spec"].get("variants", ())]
            statuses = [{"name": name, "state": "Ready"} | self.verdicts.get(name, {}) for name in names]
            service["status"]["variants"] = statuses


@pytest.fixture(autouse=True)
def world(api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch) -> World:
    world = World(api)
    api.before = world.report
    monkeypatch.setattr(lookup, "inspect_model", world.inspect)
    return world


@pytest.fixture
def noctaya(api: Store, tmp_path: Path) -> Command:
    option = f"--kubeconfig={api.kubeconfig(tmp_path)}"
    return lambda *words: CliRunner().invoke(app, [*words, option], catch_exceptions=False).output


def test_only_retraining_changes_the_service(api: Store, apply: Deploy, world: World) -> None:
    assert "variants of qwen: 1 ready" in apply(SQL).stdout
    sql = {"name": "sql", "adapter": {"uri": "hf://acme/sql-lora"}, "overrides": {"temperature": 0}}
    assert specs(api)["qwen"]["variants"] == [sql | {"version": "@" + "a" * 16}]
    api.writes.clear()
    apply(SQL)
    world.is_down = True
    assert "the source of sql could not be read from here: the hub is down" in apply(SQL).stdout
    assert api.writes == []

    world.is_down, world.commit = False, "b" * 40
    said = apply(SQL).stdout
    assert "fetches a new version of sql" in said
    assert "updated LLMService qwen: spec.variants\n" in said
    assert specs(api)["qwen"]["variants"] == [sql | {"version": "@" + "b" * 16}]


def test_the_guide_shows_what_deploy_prints(apply: Deploy) -> None:
    (file,) = pieces("fine-tunes")
    _, shown = guide("fine-tunes").split("$ noctaya deploy ~/fine-tunes.yaml\n")
    assert set(shown.partition("```")[0].splitlines()) <= set(apply(file).stdout.splitlines())


def test_parameters_change_nothing_else(apply: Deploy) -> None:
    apply(BASE)
    for text in (BASE + "    variants: {fast: {defaults: {think: false}}}", BASE):
        assert "updated LLMService qwen: spec.variants\n" in apply(text).stdout


@pytest.mark.parametrize(("expands", "growth"), [(True, 4 << 30), (False, 0)])
def test_the_first_adapter_brings_isolation_and_room(
    api: Store, apply: Deploy, expands: bool, growth: int
) -> None:
    api.collections["/apis/storage.k8s.io/v1/storageclasses"][0]["allowVolumeExpansion"] = expands
    api.objects["/api/v1/namespaces/models/persistentvolumeclaims/qwen-cache"] = {
        "spec": {"storageClassName": "standard"}
    }
    apply(BASE)
    spec = specs(api)["qwen"]
    before = parse_quantity(spec["cache"]["size"])
    assert "monitoring-access=true" in apply(SQL).stdout
    assert parse_quantity(spec["cache"]["size"]) - before == growth
    assert spec["endpoint"]["isolateEngine"]
    apply(SQL + "    isolateEngine: false")
    assert "isolateEngine" not in spec["endpoint"]


def test_only_the_adapter_that_needs_the_token_gets_it(api: Store, apply: Deploy, world: World) -> None:
    text = SQL + "      law: hf://private/law-lora\n"
    apply(text, HF_TOKEN=TOKEN)
    spec = specs(api)["qwen"]
    (secret,) = api.collections[SECRETS]
    sources = [spec["model"]["source"], *(each["adapter"] for each in spec["variants"])]
    assert [each.get("secretRef") for each in sources] == [None, None, {"name": secret["metadata"]["name"]}]
    api.writes.clear()
    assert "could not be read" not in apply(text).stdout
    world.is_down = True
    apply(text)
    assert api.writes == []


def test_keep_takes_no_secret_to_the_server_of_a_new_adapter(api: Store, apply: Deploy) -> None:
    api.objects[f"{SECRETS}/mine"] = {"kind": "Secret", "metadata": {"name": "mine"}, "data": {}}
    text = SQL + "      own: oci://ours.example.com/own:1\n"
    apply(text, "--secret=mine")
    apply(text + "      law: modelscope://acme/law-lora\n", "--keep")
    variants = specs(api)["qwen"]["variants"]
    assert [each["name"] for each in variants if "secretRef" in each["adapter"]] == ["sql", "own"]


def test_what_cant_work_is_refused_before_any_write(api: Store, apply: Deploy, deploy: Deploy) -> None:
    assert "can't read the adapter of law from this machine" in apply(SQL + "      law: ./law", code=1).stderr
    assert "a LoRA adapter for Qwen/Qwen3-8B" in deploy(uri="hf://acme/sql-lora").stderr
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}, "updatePolicy": {}}
    assert "too old for `variants`" in apply(SQL, code=1).stderr
    assert api.writes == []


def test_an_operator_that_ignores_variants_is_noticed(api: Store, apply: Deploy) -> None:
    api.before = lambda *_: None
    assert "too old for `variants`" in apply(SQL, code=1).stderr


def test_it_waits_for_the_verdict(apply: Deploy, world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    world.verdicts["sql"] = {"state": "Pending", "message": "it is fetched"}
    failure = {"state": "Failed", "message": "it uses DoRA", "digest": "0123"}
    monkeypatch.setattr(following.time, "sleep", lambda _: world.verdicts.update(sql=failure))
    done = apply(SQL, code=1)
    assert "1 pending; sql: it is fetched" in done.stdout
    assert "qwen is at http://" in done.stdout
    assert "sql: it uses DoRA; the previous version answers" in done.stderr


def test_a_removed_variant_comes_back_but_an_edit_stays(api: Store, apply: Deploy, noctaya: Command) -> None:
    apply(SQL)
    assert "removed the variant sql from the LLMService qwen" in noctaya("remove", "sql")
    spec = specs(api)["qwen"]
    assert "variants" not in spec
    apply(SQL)
    spec["variants"].append({"name": "mine"})
    assert "spec.variants of the LLMService qwen was edited" in apply(BASE, code=1).stderr


def test_two_hundred_stay_readable(api: Store, apply: Deploy, world: World, noctaya: Command) -> None:
    names = [f"tenant-{number}" for number in range(199)]
    apply(SQL + "".join(f"      {name}: pvc://adapters/{name}\n" for name in names))
    assert len(json.dumps(api.objects[QWEN]["metadata"])) < 4000
    world.verdicts = {name: {"state": "Failed", "message": f"{name} is damaged"} for name in names[150:]}
    for command in ("list", "status"):
        said = noctaya(command)
        assert len(said.splitlines()) < 20
        assert "✖ tenant-150: tenant-150 is damaged" in said
        assert "46 more variants of qwen failed" in said
    assert "49 failed, 151 ready" in noctaya("status")
    assert len(json.loads(noctaya("list", "-o", "json"))[0]["variants"]) == 200
    said = noctaya("explain", "sql")
    assert said.startswith("sql: ready, a variant of qwen\n  adapter   hf://acme/sql-lora")
    assert "tenant-198 is damaged" in said
    assert "Nothing is wrong" not in said
    assert "one of the variants of qwen" in noctaya("wake", "sql")


def test_what_the_engine_ignores_of_a_ready_variant_is_shown(
    apply: Deploy, world: World, noctaya: Command
) -> None:
    world.verdicts["sql"] = {"state": "Ready", "message": "its chat template differs", "digest": "0123"}
    apply(SQL)
    assert "! sql: its chat template differs" in noctaya("status")
    said = noctaya("explain", "qwen")
    assert "sql: its chat template differs" in said
    assert "Nothing is wrong" not in said


def test_completion_offers_variants_where_they_are_taken(
    api: Store, apply: Deploy, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    apply(SQL)
    kubeconfig = api.kubeconfig(tmp_path)
    monkeypatch.setattr(completion, "CLUSTER_TIMEOUT", WAIT_SECONDS)
    assert completions(f"noctaya chat --kubeconfig {kubeconfig} ") == ["qwen", "sql"]
    assert completions(f"noctaya stop --kubeconfig {kubeconfig} ") == ["qwen"]


def test_parameters_are_deployed_up_to_the_limit_of_nesting(api: Store, apply: Deploy) -> None:
    deepest = '{"a": ' * 254 + "1" + "}" * 254
    file = BASE + "    variants: {deep: {defaults: {metadata: %s}}}"
    assert "name: deep" in apply(file % deepest, "--dry-run").stdout
    apply(file % deepest)
    assert specs(api)["qwen"]["variants"][0]["defaults"] == {"metadata": json.loads(deepest)}
    assert "nested deeper than 254 levels" in apply(file % f"{{a: {deepest}}}", code=1).output


@pytest.mark.parametrize(("count", "warns"), [(64, False), (65, True)])
def test_parameters_beyond_the_limit_get_a_warning(
    apply: Deploy, tmp_path: Path, count: int, warns: bool
) -> None:
    kibibyte = {"defaults": {"stop": "x" * 1012}}
    text = BASE + f"    variants: {json.dumps({f'v{number}': kibibyte for number in range(count)})}\n"
    file = tmp_path / "many.yaml"
    file.write_text(text)
    for result in (CliRunner().invoke(app, ["validate", str(file)]), apply(text)):
        assert ("variants beyond 65,536 fail" in result.output) is warns
