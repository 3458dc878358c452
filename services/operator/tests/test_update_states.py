"""What makes a revision, the way back to one, and the transitions of an update."""

from datetime import timedelta
from random import Random

import pytest
from cluster import EPOCH
from noctaya_api import names
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.llmservice_update import GoodRevision, UpdateState
from noctaya_core.update.access import NoWayBack
from noctaya_core.update.failure import Failure
from noctaya_core.update.states import FAILED, Seen, Wanted, advance, follow_spec
from noctaya_operator.intent.access import way_back
from noctaya_operator.plan.revision import inputs_of
from samples import merged, raw_service, runtime, service

NEW_IMAGE = {"container": {"image": "example.com/engine:2"}}


def back(old, new, **runtime_edit):
    edited = runtime(**NEW_IMAGE, **runtime_edit)
    return way_back(inputs_of(old, runtime(allowedAdminPaths=["/x"])), inputs_of(new, edited), new, edited)


def args(*words):
    return {"runtime": {"argsOverride": list(words)}}


def pod(**spec):
    return {"podTemplate": {"spec": spec}}


def engine(**fields):
    return pod(containers=[{"name": "serving", **fields}])


def test_a_revision_keeps_its_hash_across_releases_and_unrelated_edits():
    edited = service(scaling={"max": 4}, cache={"size": "1Ti"}, updatePolicy="Verify")

    assert inputs_of(service(), runtime()).revision == "df4b3b79f4"
    assert inputs_of(edited, runtime(keepImage=True, priority=3)).revision == "df4b3b79f4"


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        (args("--trust_remote_code"), {}, "--trust_remote_code"),
        ({}, args("--api-key=hidden"), "--api-key"),
        (args("--api-key", "kept", "hidden"), args("--api-key", "kept"), "--api-key"),
        (args("--api-key", "-hidden"), args("--api-key", "-other"), "--api-key"),
        (engine(command=["sh", "-c", "serve --trust-remote-code"]), {}, "--trust-remote-code"),
        (engine(env=[{"name": "HF_TOKEN", "value": "hidden"}]), {}, "HF_TOKEN"),
        (engine(env=[{"name": "DB", "valueFrom": {"secretKeyRef": {"name": "db"}}}]), {}, "DB"),
        ({}, engine(securityContext={"readOnlyRootFilesystem": True}), "securityContext"),
        (engine(env=[{"name": "VLLM_ALLOW_INSECURE_SERIALIZATION", "value": "1"}]), {}, "ALLOW_INSECURE"),
        ({"model": {"source": {"secretRef": {"name": "hub"}}}}, {}, "secretRef"),
        (pod(serviceAccountName="admin"), {}, "serviceAccountName"),
        (pod(hostIPC=True), pod(hostIPC=False), "hostIPC"),
        (pod(volumes=[{"name": "root", "hostPath": {"path": "/"}}]), pod(volumes="typo"), "volume root"),
    ],
)
def test_narrowed_access_leaves_no_way_back(old, new, named):
    with pytest.raises(NoWayBack, match=named) as refusal:
        back(service(**old), service(**new))
    assert "hidden" not in str(refusal.value)


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (args(), args("--trust-remote-code")),
        (args() | engine(env=[{"name": "VLLM_ALLOW_LONG_MAX_MODEL_LEN", "value": "1"}]), args()),
        (args("--allow-auto-truncate"), args()),
        (args("--api-key", "same", "-c", "8"), args("--api-key=same", "--other")),
        (args("--trust-remote-code"), args("--trust-remote-code", "typo")),
        (args("--max-num-batched-tokens", "8", "--tokenizer", "x"), args()),
    ],
)
def test_other_edits_can_be_rolled_back(old, new):
    former, _ = back(service(**old), service(**new))

    assert former.spec.runtime.args_override == old["runtime"]["argsOverride"]


def test_access_follows_the_new_spec_and_the_description_the_old_one():
    keys = {"authentication": {"secretRef": {"name": "keys", "key": "keys"}}}
    described = {"metadata": {"annotations": {names.ANNOTATION_DESCRIPTION: '{"context":8}'}}}
    old = LLMService.model_validate(merged(raw_service(imagePullSecrets=[{"name": "old"}]), described))

    former, its_runtime = back(old, service(endpoint=keys), podSecurity={"level": "restricted"})

    assert its_runtime.spec.container.image == "example.com/engine:1"
    assert its_runtime.spec.restricted
    assert not its_runtime.spec.allowed_admin_paths
    assert former.spec.endpoint.authentication
    assert not former.spec.image_pull_secrets
    assert former.metadata.annotations == old.metadata.annotations


@pytest.mark.parametrize(("uri", "secret"), [("hf://org/next", {"name": "new"}), ("s3://bucket", None)])
def test_a_new_secret_reaches_only_its_own_server(uri, secret):
    old = service(model={"source": {"secretRef": {"name": "old"}}}, cache={"prewarm": True})
    former, _ = back(old, service(uri=uri, model={"source": {"secretRef": {"name": "new"}}}))

    assert former.spec.model.source.manifest().get("secretRef") == secret


@pytest.mark.parametrize("seed", range(5))
def test_what_holds_over_any_edits_failures_and_lost_writes(seed):
    random = Random(seed)
    stored = None
    last_served = None
    has_failed = False
    wanted = Wanted(revision="a", attempt="")
    for step in range(600):
        now = EPOCH + timedelta(minutes=step)
        if random.random() < 0.2:
            name = random.choice("abcd")
            obstacle = "access" if name == "c" else ""
            wanted = Wanted(
                revision=name, attempt="", obstacle=obstacle, downloads=name == "d", may_retry=True
            )

        status = follow_spec(stored, wanted, now)
        runs_former = status.state in {UpdateState.DOWNLOADING, UpdateState.ROLLED_BACK}
        has_same_failure = has_failed and stored.revision == wanted.revision
        assert follow_spec(status, wanted, now) == status
        assert (status.last_good and status.last_good.revision) == last_served
        assert (status.state in FAILED) == (status.reason is not None) == has_same_failure
        assert not runs_former or (last_served not in {None, wanted.revision} and not wanted.obstacle)

        record = GoodRevision(
            revision=wanted.revision, runtime="", image="", served_at=status.since, inputs=""
        )
        outcomes = (Seen(served=True, record=record), Seen(failure=Failure("Crash", "")))
        seen = random.choice((*outcomes, Seen(), Seen(starting=True), Seen(downloaded=True)))
        if random.random() < 0.3:
            continue  # the operator is killed before it writes
        stored = advance(status, seen, can_go_back=not wanted.obstacle, now=now)
        if seen.served and not runs_former:
            last_served = wanted.revision
        is_change = last_served not in {None, wanted.revision}
        has_failed = is_change and (has_same_failure or seen.failure is not None)


@pytest.mark.parametrize(
    ("old", "new", "named"),
    [
        ({}, {"accelerator": {"nodeSelector": {"pool": "guests"}}}, "nodeSelector"),
        ({}, {"accelerator": {"scheduler": {"name": "volcano", "queue": "guests"}}}, "scheduler"),
        ({"accelerator": {"tolerations": [{"key": "reserved", "operator": "Exists"}]}}, {}, "tolerations"),
        (pod(priorityClassName="urgent"), {}, "priorityClassName"),
    ],
)
def test_a_rollback_stays_where_an_administrator_has_confined_the_runtime(old, new, named):
    good = inputs_of(service(), runtime(**old))
    confined = runtime(**new)

    with pytest.raises(NoWayBack, match=named):
        way_back(good, inputs_of(service(), confined), service(), confined)


def test_a_failed_move_to_a_laxer_runtime_opens_nothing_in_the_former_one():
    strict = runtime(podSecurity={"level": "restricted"})
    lax = runtime(
        name="lax",
        podSecurity={"level": "baseline"},
        allowedAdminPaths=["/x"],
        accelerator={"nodeSelector": {"pool": "other"}},
    )

    _, former = way_back(inputs_of(service(), strict), inputs_of(service(), lax), service(), strict)

    assert former.spec.restricted
    assert not former.spec.allowed_admin_paths
