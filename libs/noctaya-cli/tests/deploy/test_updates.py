"""Update policies and new weights with `noctaya deploy`."""

import pytest
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import applying, following
from noctaya_cli.errors import OptionError

from .conftest import TOKEN, Deploy
from .samples import Object
from .store import GATEWAYS, OWN_SERVICES, READY, SECRETS, Store, specs

CHAT = f"{OWN_SERVICES}/chat"
SCHEMA = f"/openapi/v3{SERVICES}"
OLD = "models: {chat: hf://org/old}\n"
NEW = "models: {chat: hf://org/new}\n"
STARTED = {"lastActivation": {"outcome": "Succeeded"}}
FIXED = {"provisioner": "ebs.csi.aws.com"}
EXPANDS = FIXED | {"allowVolumeExpansion": True}


def status(state: str, **update: object) -> Object:
    return READY | {
        "prewarm": {"state": "Complete", "bytesTotal": 15 << 30},
        "update": {"state": state, "message": state, "lastGood": {"source": "hf://org/old"}, **update},
    }


def set_class(api: Store, fields: Object) -> None:
    api.collections["/apis/storage.k8s.io/v1/storageclasses"][0].update(fields)


@pytest.fixture
def chat(api: Store, apply: Deploy) -> Object:
    """The spec of a service that has served, with a cache of 21Gi."""
    apply(OLD)
    api.objects[CHAT]["status"] = status("Verified")
    api.writes.clear()
    return specs(api)["chat"]


def test_the_policy_follows_the_file_and_the_option_but_spares_an_edit(apply: Deploy, chat: Object) -> None:
    assert chat["updatePolicy"] == "Rollback"
    said = apply(OLD + "defaults: {updatePolicy: verify}", "--update-policy=Replace").stdout
    assert "updated LLMService chat: spec.updatePolicy\n" in said
    assert chat["updatePolicy"] == "Verify"
    chat["updatePolicy"] = "Replace"
    apply(NEW)
    assert chat["updatePolicy"] == "Replace"
    assert "did you mean Verify?" in apply(NEW + "defaults: {updatePolicy: verfy}", code=1).stderr


def test_older_crds_get_no_policy_and_new_weights_only_with_prune(api: Store, apply: Deploy) -> None:
    api.objects[SCHEMA] = {"keepWarm": {}}
    apply(OLD)
    assert "too old for `updatePolicy`" in apply(OLD, "--update-policy=Verify", code=1).stderr
    assert "with --prune" in apply(NEW, code=1).stderr
    assert "no revision to go back to" in apply(NEW, "--prune").stdout
    assert "updatePolicy" not in specs(api)["chat"]


@pytest.mark.parametrize("operator_answers", [True, False])
def test_a_service_without_a_policy_is_recorded_before_its_source_changes(
    api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch, *, operator_answers: bool
) -> None:
    def operator(*_request: str) -> None:
        if operator_answers and "updatePolicy" in spec and source["uri"] == "hf://org/old":
            api.objects[CHAT]["status"] = status("Verified")

    monkeypatch.setattr(applying, "RECORD_SECONDS", 0)
    api.objects[SCHEMA] = {"keepWarm": {}}
    apply(OLD)
    del api.objects[SCHEMA]
    spec = specs(api)["chat"]
    source = spec["model"]["source"]
    api.before = operator
    assert "no revision" not in apply(NEW, code=0 if operator_answers else 1).stdout
    assert (source["uri"] == "hf://org/new") is operator_answers


@pytest.mark.parametrize(
    ("storage", "size"), [(EXPANDS, "36Gi"), ({"provisioner": "rancher.io/local-path"}, "21Gi")]
)
def test_new_weights_keep_the_service_its_edits_and_its_names(
    api: Store, apply: Deploy, chat: Object, storage: Object, size: str
) -> None:
    set_class(api, storage)
    chat["resources"]["memory"] = "40Gi"
    apply(NEW.replace("new", "typo"), "--prune")
    assert "your edit of spec.resources.memory stays" in apply(NEW).stdout
    assert {method for method, _ in api.writes} == {"PATCH"}
    assert chat["model"]["source"]["uri"] == "hf://org/new"
    assert chat["cache"].items() >= {("size", size), ("replace", True)}
    assert (chat["resources"]["memory"], chat["updatePolicy"]) == ("40Gi", "Rollback")
    assert api.objects[f"{GATEWAYS}/models"]["spec"]["aliases"] == {"org/old": "chat", "org/new": "chat"}


def test_weights_that_dont_fit_cost_the_old_ones_only_with_prune(
    api: Store, apply: Deploy, chat: Object
) -> None:
    set_class(api, FIXED)
    assert "need 36Gi, but the PVC chat-cache has 21Gi" in apply(NEW, code=1).stderr
    assert "to Replace" in apply(NEW, "--prune", "--update-policy=Rollback", code=1).stderr
    assert api.writes == []
    assert "no way back" in apply(NEW, "--prune").stdout
    assert (chat["cache"]["size"], chat["updatePolicy"]) == ("36Gi", "Replace")


def test_an_undone_edit_needs_no_room(api: Store, apply: Deploy, chat: Object) -> None:
    apply(NEW)
    set_class(api, FIXED)
    apply(OLD)
    assert chat["cache"]["size"] == "21Gi"


@pytest.mark.usefixtures("chat")
def test_a_second_bad_edit_keeps_the_name_of_the_weights_that_answer(api: Store, apply: Deploy) -> None:
    apply(NEW)
    api.objects[CHAT]["status"] = status("RolledBack")
    apply(NEW.replace("org", "gated"), code=1)
    assert "org/old" in api.objects[f"{GATEWAYS}/models"]["spec"]["aliases"]


@pytest.mark.parametrize(
    ("wanted", "moved", "written"), [("old", "new", "old"), ("old", "old", "old"), ("third", "old", "new")]
)
def test_only_weights_that_have_served_wait_for_their_new_name(
    api: Store, apply: Deploy, wanted: str, moved: str, written: str
) -> None:
    apply(NEW)
    api.objects[CHAT]["status"] = status("RolledBack")
    apply(f"models: {{chat: hf://org/{wanted}, other: hf://org/{moved}}}", "--no-wait")
    assert specs(api)["chat"]["model"]["source"]["uri"] == f"hf://org/{written}"


def test_edited_arguments_give_way_only_with_prune(apply: Deploy, chat: Object) -> None:
    chat["runtime"]["argsOverride"] = ["--mine"]
    text = NEW + "defaults: {context: 4k}"
    assert "was edited" in apply(text, code=1).stderr
    apply(text, "--prune")
    assert "4096" in chat["runtime"]["argsOverride"]


def test_a_named_model_gets_new_weights_without_the_former_token(api: Store, deploy: Deploy) -> None:
    deploy("--name=chat", uri="hf://gated/old", HF_TOKEN=TOKEN)
    assert "gated" in deploy("--name=chat", uri="hf://gated/new").stderr
    assert deploy("--name=chat", uri="hf://org/new").exit_code == 0
    assert specs(api)["chat"]["model"]["source"] == {"uri": "hf://org/new"}
    assert "org/new" in specs(api)["chat"]["runtime"]["argsOverride"]


def followed(policy: str, *statuses: Object) -> list[str]:
    base = {"metadata": {"name": "chat", "namespace": "models"}, "spec": {"updatePolicy": policy}}
    services = (base | {"status": each} for each in statuses)
    lines = following.follow(services.__next__, timeout=1, clock=lambda: 0, pause=lambda _: None)
    return list(filter(None, lines))


def test_deploy_waits_for_all_that_needs_no_request() -> None:
    states = [status(each) for each in ("Downloading", "Untried", "Trying", "Verified")]
    assert followed("Verify", *states) == ["Downloading", "Untried", "Trying"]
    assert followed("Rollback", *(each | {"replicas": 1} for each in states))[-1] == "Trying"
    assert "the change is untried" in followed("Rollback", *states)[-1]
    in_a_turn = status("Untried") | {"turn": {"state": "Waiting"}}
    assert followed("Rollback", in_a_turn, *states[2:])[-1] == "Trying"
    postponed = status("Untried") | {"trial": {"state": "Postponed", "message": "no room"}}
    assert followed("Verify", postponed)[-1].endswith("no room")


def test_an_update_that_has_not_answered_gets_a_warning() -> None:
    accepted = status("Verified", lastGood={"unanswered": "the engine refused a test request"})
    assert followed("Rollback", accepted)[-1].startswith("warning: the engine refused a test request;")


def test_a_rollback_is_a_failure_with_its_cause() -> None:
    rolled_back = status("RolledBack", message="It crashed.", failure={"message": "unknown flag"})
    with pytest.raises(OptionError, match=r"rolled back\nIt crashed.\nunknown flag"):
        followed("Verify", status("Trying"), rolled_back)


def test_a_remedy_is_said_once() -> None:
    rolled_back = status("RolledBack", message="it crashed; add memory", failure={"remedy": "add memory"})
    with pytest.raises(OptionError) as raised:
        followed("Verify", rolled_back)
    assert str(raised.value).count("add memory") == 1


def with_condition(base: Object, kind: str, value: str, reason: str) -> Object:
    others = [each for each in base["conditions"] if each["type"] != kind]
    return base | {"conditions": [*others, {"type": kind, "status": value, "reason": reason, "message": ""}]}


def test_deploy_does_not_wait_for_a_second_try_that_needs_a_request() -> None:
    retried = with_condition(status("Untried", reason="ImagePullBackOff"), "Degraded", "True", "UpdateFailed")
    with pytest.raises(OptionError, match="ImagePullBackOff"):
        followed("Rollback", retried)
    assert followed("Verify", retried, status("Verified"))


def test_deploy_does_not_wait_for_the_trial_of_a_paused_service() -> None:
    paused = with_condition(status("Untried"), "AutoscalingReady", "False", "ScaledObjectPaused")
    assert "the change is untried" in followed("Verify", paused)[-1]


def test_a_secret_that_was_added_by_hand_goes_to_no_other_server(apply: Deploy, chat: Object) -> None:
    source = chat["model"]["source"]
    source["secretRef"] = {"name": "mine"}
    apply(NEW)
    assert source["secretRef"] == {"name": "mine"}
    elsewhere = NEW.replace("hf:", "modelscope:")
    assert "secretRef.name of the LLMService chat was edited" in apply(elsewhere, code=1).stderr
    assert "secretRef" in apply(OLD, "--endpoint=https://mirror.invalid", code=1).stderr
    apply(elsewhere, "--prune")
    assert source == {"uri": "modelscope://org/new"}


def test_keep_takes_no_secret_to_another_server(api: Store, deploy: Deploy) -> None:
    api.objects[f"{SECRETS}/mine"] = {"kind": "Secret", "metadata": {"name": "mine"}, "data": {}}
    assert deploy("--name=chat", "--secret=mine", uri="hf://org/old").exit_code == 0
    deploy("--name=chat", "--keep", uri="hf://org/new")
    assert specs(api)["chat"]["model"]["source"] == {"uri": "hf://org/new", "secretRef": {"name": "mine"}}
    deploy("--name=chat", "--keep", uri="modelscope://org/new")
    assert specs(api)["chat"]["model"]["source"] == {"uri": "modelscope://org/new"}


def test_an_option_that_yields_to_an_edit_is_named(apply: Deploy, chat: Object) -> None:
    chat["scaling"]["max"] = 3
    said = apply(NEW + "defaults: {maxReplicas: 2}").stdout
    assert "your edit of spec.scaling.max stays" in said


def test_new_weights_are_refused_if_the_policy_asked_for_would_not_apply(apply: Deploy, chat: Object) -> None:
    chat["updatePolicy"] = "Replace"
    assert "spec.updatePolicy of the LLMService" in apply(NEW, "--update-policy=Verify", code=1).stderr
    assert "spec.updatePolicy of the LLMService" in apply(NEW, "--update-policy=Rollback", code=1).stderr
    assert chat["model"]["source"]["uri"] == "hf://org/old"


@pytest.mark.parametrize("consent", ["--prune", "--update-policy=Replace"])
@pytest.mark.parametrize("has_policy", [True, False])
def test_weights_that_no_revision_keeps_are_given_up_only_with_consent(
    api: Store, apply: Deploy, consent: str, *, has_policy: bool
) -> None:
    if not has_policy:
        api.objects[SCHEMA] = {"keepWarm": {}}
    apply(OLD)
    api.objects.pop(SCHEMA, None)
    api.objects[CHAT]["status"] = status("Unproven", lastGood={}) | STARTED
    before = dict(specs(api)["chat"])
    assert "with --prune" in apply(NEW, code=1).stderr
    assert specs(api)["chat"]["model"]["source"]["uri"] == "hf://org/old"
    assert specs(api)["chat"] == before
    assert "your edit" not in apply(NEW, consent).stdout
    assert specs(api)["chat"]["model"]["source"]["uri"] == "hf://org/new"


def test_an_older_service_that_never_started_holds_up_no_other_model(api: Store, apply: Deploy) -> None:
    api.objects[SCHEMA] = {"keepWarm": {}}
    apply(OLD)
    del api.objects[SCHEMA]
    api.objects[CHAT]["status"] = status("Unproven", lastGood={})
    api.writes.clear()
    assert "with --prune" in apply("models: {chat: hf://org/new, other: hf://org/other}", code=1).stderr
    assert "other" in specs(api)
    assert ("PATCH", CHAT) not in api.writes
