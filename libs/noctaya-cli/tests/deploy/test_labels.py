"""`--label` and `labels` reach all that `deploy` creates."""

import pytest
from noctaya_api.v1alpha1._common_metadata import RECORD
from noctaya_cli.cluster.access import SERVICES

from .conftest import TOKEN, Deploy
from .store import GATEWAYS, OWN_SERVICES, RUNTIMES, SECRET, SECRETS, SERVICE, Store

MODELS = "keys: keys.txt\nmodels:\n  a: hf://org/a\n  b: {source: hf://org/b, labels: {team: web}}\n"
GATEWAY, KEYS = f"{GATEWAYS}/models", f"{SECRETS}/models-keys"


def labels(api: Store, path: str) -> dict[str, str]:
    obj, ours = api.objects[path], ("gateway", "app.kubernetes.io/created-by")
    found = {key: value for key, value in obj["metadata"]["labels"].items() if key not in ours}
    if "spec" in obj:
        assert obj["spec"]["commonMetadata"]["labels"] == found
    return found


def test_the_flag_labels_every_object_and_keep_adds_to_it(api: Store, deploy: Deploy) -> None:
    def run(*words: str) -> None:
        done = deploy("--gateway=models", *words, uri="hf://gated/Qwen3-8B", HF_TOKEN=TOKEN)
        assert (done.exit_code, "leaves that gateway" in done.output) == (0, False), done.output

    run("--label=team=ml")
    assert [labels(api, path) for path in (SERVICE, SECRET, GATEWAY)] == [{"team": "ml"}] * 3
    assert api.collections[RUNTIMES][0]["metadata"]["labels"]["team"] == "ml"
    runtime = dict(api.objects[SERVICE]["spec"]["runtime"])
    run("--keep", "--label=tier=a")
    assert labels(api, SERVICE) == {"team": "ml", "tier": "a"}
    run("--label=tier=b")
    assert labels(api, SERVICE) == labels(api, SECRET) == {"tier": "b"}
    assert api.objects[SERVICE]["spec"]["runtime"] == runtime


def test_a_files_labels_add_up_as_written_and_go(api: Store, apply: Deploy) -> None:
    text = "defaults:\n  labels: {cost-centre: 0471, team: no}\n" + MODELS
    apply(text, "--label=tier=a")
    shared, paths = {"cost-centre": "0471", "team": "no", "tier": "a"}, (GATEWAY, KEYS, f"{OWN_SERVICES}/a")
    assert [labels(api, path) for path in paths] == [shared] * 3
    assert labels(api, f"{OWN_SERVICES}/b") == shared | {"team": "web"}
    assert len(api.collections[RUNTIMES]) == 1
    api.writes.clear()
    apply(text, "--label=tier=a")
    assert not api.writes
    apply(MODELS, "--keep")
    assert [labels(api, path) for path in paths] == [{"tier": "a"}] * 3


def test_a_gateway_of_another_owner_gets_no_labels(api: Store, apply: Deploy) -> None:
    apply(MODELS)
    api.objects[GATEWAY]["metadata"]["labels"] = {}
    apply(MODELS, "--label=tier=a", "--gateway=models")
    assert "tier" not in str(api.objects[GATEWAY])


@pytest.mark.parametrize("label", ["team", "team=a b", "a..b/c=d", "gateway=x", "sidecar.istio.io/inject=no"])
def test_a_bad_label_changes_nothing(api: Store, deploy: Deploy, label: str) -> None:
    done = deploy("--label", label)
    assert (done.exit_code, label.partition("=")[0] in done.output, api.writes) == (2, True, [])


def test_old_crds_are_named(api: Store, deploy: Deploy) -> None:
    api.objects[f"/openapi/v3{SERVICES}"] = {"keepWarm": {}}
    assert "too old for labels" in deploy("--label=team=ml").output
    assert not api.writes


@pytest.mark.parametrize("annotations", [{}, {RECORD: '{"labels": {"team": "ml"}}'}])
def test_an_old_operator_is_named(api: Store, deploy: Deploy, annotations: dict[str, str]) -> None:
    api.objects["/api/v1/namespaces/models/services/qwen3-8b"] = {"metadata": {"annotations": annotations}}
    assert ("ignores the labels" in deploy("--label=team=ml").output) == (not annotations)
