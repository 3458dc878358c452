"""`--scheduler` and `--queue`, their fields in the models file, and what `doctor` says of queues."""

from pathlib import Path

import pytest
from noctaya_cli.cluster.access import connect
from noctaya_cli.cluster.queues import QUEUES
from noctaya_cli.doctor.queue_checks import check_queues
from noctaya_cli.local.given.lineup import warnings_here
from noctaya_cli.main import app
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.views.remedies import remedy
from typer.testing import CliRunner

from .conftest import Deploy
from .samples import Object
from .store import OWN_SERVICES, RUNTIMES, Store, specs
from .test_sharing import share

ONE = "models:\n  chat: hf://org/chat\n"
TEAM = {"name": "volcano", "queue": "team"}


def queue(name: str, *, state: str = "Open", **spec: object) -> Object:
    """Make a Queue with the defaults and the status that Volcano 1.14.1 writes."""
    return {
        "metadata": {"name": name},
        "spec": {"dequeueStrategy": "traverse", "parent": "root", "reclaimable": True, "weight": 1, **spec},
        "status": {"allocated": {"cpu": "0", "memory": "0"}, "reservation": {}, "state": state},
    }


TROUBLES = {
    "has no Volcano": [],
    "queue team does not exist": [queue("default")],
    "queue team is closed": [queue("team", state="Closed")],
    "queue team allows 0 of nvidia.com/gpu": [queue("team", capability={"nvidia.com/gpu": 0})],
    "queue team allows 1Gi of memory": [queue("team", capability={"memory": "1Gi"})],
}


@pytest.fixture(autouse=True)
def volcano(api: Store) -> None:
    api.collections[QUEUES] = [queue("default"), queue("team", capability={"nvidia.com/gpu": 1})]


def schedulers(api: Store) -> dict[str, Object | None]:
    runtimes = {each["metadata"]["name"]: each["spec"] for each in api.collections[RUNTIMES]}
    return {
        name: runtimes[spec["runtime"]["name"]].get("accelerator", {}).get("scheduler")
        for name, spec in specs(api).items()
    }


def findings(api: Store, folder: Path) -> str:
    return str(list(check_queues(connect(api.kubeconfig(folder), None), api.collections[OWN_SERVICES])))


def test_a_queue_implies_volcano_and_a_models_own_wins(api: Store, apply: Deploy, tmp_path: Path) -> None:
    text = ONE + "  code: {source: hf://org/code, queue: default}"
    said = apply(text, "--queue=team").stdout
    assert "team, of Volcano, for up to 1 nvidia.com/gpu; its models take turns" in said
    assert schedulers(api) == {"chat": TEAM, "code": TEAM | {"queue": "default"}}
    assert "queue team is open and large enough" in findings(api, tmp_path)
    api.writes.clear()
    apply(text, "--queue=team")
    apply(text, "--keep")
    assert api.writes == []


def test_a_model_is_only_in_a_queue_that_it_asks_for(api: Store, deploy: Deploy) -> None:
    deploy("--name=chat", "--queue=team")
    deploy("--name=code")
    deploy("--name=mail", "--scheduler=volcano")
    assert schedulers(api) == {"chat": TEAM, "code": None, "mail": {"name": "volcano"}}
    deploy("--name=code", "--queue=team")
    assert "--queue team: the model leaves that queue" in deploy("--name=chat", "--yes").output
    assert schedulers(api).items() >= {"chat": None, "code": TEAM}.items()


def test_a_new_option_wins_over_the_kept_one_that_contradicts_it(api: Store, deploy: Deploy) -> None:
    deploy("--name=chat", "--scheduler=mine")
    deploy("--name=chat", "--keep", "--queue=team")
    assert schedulers(api) == {"chat": TEAM}
    deploy("--name=chat", "--keep", "--scheduler=mine")
    assert schedulers(api) == {"chat": {"name": "mine"}}


def test_a_named_runtime_must_have_the_queue(api: Store, apply: Deploy) -> None:
    apply(ONE)
    runtime = specs(api)["chat"]["runtime"]["name"]
    assert (
        "has another scheduler or queue" in apply(ONE, f"--runtime={runtime}", "--queue=team", code=1).output
    )


@pytest.mark.parametrize("words", TROUBLES)
def test_a_queue_that_would_run_nothing_is_named(
    api: Store, apply: Deploy, tmp_path: Path, words: str
) -> None:
    apply(ONE, "--queue=team")
    api.collections[QUEUES] = TROUBLES[words]
    assert words in findings(api, tmp_path)
    assert words in apply(ONE, "--queue=team").output
    apply(ONE + "  code: hf://org/code", "--queue=team", code=1)
    assert list(specs(api)) == ["chat"]


def test_the_scheduler_volcano_must_be_installed(api: Store, apply: Deploy) -> None:
    del api.collections[QUEUES]
    assert "has no Volcano" in apply(ONE, "--scheduler=volcano", code=1).output


def test_a_parent_queue_gets_a_warning(api: Store, apply: Deploy, tmp_path: Path) -> None:
    api.collections[QUEUES].append(queue("interns", parent="team"))
    assert "team is the parent of interns" in apply(ONE, "--queue=team").output
    assert "team is the parent of interns" in findings(api, tmp_path)


def test_a_user_who_may_not_list_queues_can_name_one(api: Store, apply: Deploy) -> None:
    api.forbidden.add(f"GET {QUEUES}")
    assert "the queue team was not checked" in apply(ONE, "--queue=team").output
    assert schedulers(api) == {"chat": TEAM}


@pytest.mark.parametrize(("method", "option"), [("HAMi", "--queue=team"), ("Volcano", "--scheduler=mine")])
def test_shared_cards_need_their_own_scheduler(api: Store, apply: Deploy, method: str, option: str) -> None:
    share(api, method)
    assert f"{method} shares these cards through its own scheduler" in apply(ONE, option).output


@pytest.mark.parametrize(
    ("defaults", "option", "code", "words"),
    [
        ("", "--queue=My_Team", 2, "not a valid name"),
        ("", "--queue=", 2, "not a valid name"),
        ("queue: a/b", "--yes", 1, "not a valid name"),
        ("queue: [a, b]", "--yes", 1, "expected one name"),
        ("", "--queue=taem", 1, "queue taem does not exist"),
        ("scheduler: mine", "--queue=team", 1, "needs the scheduler volcano, not mine"),
    ],
)
def test_a_bad_name_changes_nothing(
    api: Store, apply: Deploy, *, defaults: str, option: str, code: int, words: str
) -> None:
    assert words in apply(f"{ONE}defaults: {{{defaults}}}", option, code=code).output
    assert api.writes == []


@pytest.mark.parametrize("fields", ["scheduler: kai, queue: my-team", "queue: my-team/a"])
def test_the_files_reader_names_a_wrong_queue_once(tmp_path: Path, fields: str) -> None:
    file = tmp_path / "models.yaml"
    file.write_text(f"{ONE}defaults: {{{fields}}}")
    done = CliRunner().invoke(app, ["validate", str(file)])
    assert (done.exit_code, done.output.count("my-team")) == (1, 1), done.output


def test_one_machine_says_that_a_queue_does_not_apply(tmp_path: Path) -> None:
    file = tmp_path / "models.yaml"
    file.write_text(ONE + "defaults: {queue: team}")
    assert warnings_here(read_models_file(file)) == ("`queue` is for clusters, and is ignored for chat",)


@pytest.mark.parametrize("name", ["volcan", "volcano", "default-scheduler"])
def test_a_scheduler_that_may_not_exist_is_called_unchecked(apply: Deploy, name: str) -> None:
    said = apply(ONE, f"--scheduler={name}").output
    assert (f"the scheduler {name} was not checked" in said) is (name == "volcan")


def test_the_advice_on_a_pod_that_volcano_holds_back_includes_its_queue() -> None:
    message = "pod group is not ready, 1 Pending, 1 minAvailable; Pending: 1 Unschedulable"
    assert "`capability`" in str(remedy("Unschedulable", message))
    assert "`capability`" not in str(remedy("Unschedulable", "0/1 nodes are available"))
