"""What belongs to a model's revision on one machine, and when the previous one may run again."""

import pytest
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.reload.way_back import find_obstacle
from noctaya_cli.models.file.editing import edit_file, with_model
from noctaya_cli.models.on_disk.model_files import overwritten_weights, read_model_files, what_is_lacking
from noctaya_cli.validation import validate

from .conftest import Host
from .test_settings import CHAT, EMBEDDER, checkpoint


@pytest.fixture(autouse=True)
def _machine(host: Host) -> None:
    host.install("vllm", "llama-server", "ollama", "docker")
    host.write("chat.gguf", CHAT)
    checkpoint(host, "tuned", 1)


def planned(host: Host, entry: str) -> ServicePlan:
    host.write("models.yaml", f"models:\n  chat: {entry}".encode())
    return host.plans("models.yaml")[0]


def test_a_new_file_has_the_policy_only_for_a_run(host: Host) -> None:
    path = host.folder / "models.yaml"
    edit_file(path, lambda text: with_model(text, "a", {"source": "chat.gguf"}))
    file = edit_file(
        path, lambda text: with_model(text, "b", {"source": "chat.gguf", "updatePolicy": "Replace"})
    )
    assert [plan.rolls_back for plan in host.plans("models.yaml")] == [True, False]
    assert not file.entries[0].settings.has("update_policy")


@pytest.mark.parametrize(
    ("entry", "names"),
    [
        ("{source: chat.gguf, engine: ollama}", {"chat.gguf"}),
        ("{source: chat.gguf, args: --lora ./sql.gguf}", {"chat.gguf", "sql.gguf"}),
        ("{command: 'llama-server --port ${PORT} -m ./chat.gguf'}", {"chat.gguf"}),
        ("{command: 'docker run --rm image ${PORT} ./chat.gguf'}", set()),
    ],
)
def test_the_paths_that_are_followed(host: Host, entry: str, names: set[str]) -> None:
    assert {path.name for path in planned(host, entry).files} == names


def test_a_trainers_files_are_no_part_of_a_revision(host: Host) -> None:
    files = planned(host, "./tuned").files
    for name in ("train.log", "trainer_state.json", "optimizer.pt", "step-9.safetensors", "ck-9/config.json"):
        host.write(f"tuned/{name}", b"{}")
    assert read_model_files(files) == files

    host.write("tuned/tokenizer.json", b"{}")
    host.write("tuned/config.json", b"{}")
    edited = read_model_files(files)
    assert edited != files
    assert not overwritten_weights(files, edited)
    (host.folder / "tuned/tokenizer.json").unlink()
    assert what_is_lacking(edited, read_model_files(files)).endswith("lacks its tokenizer")


def test_a_model_of_the_command_line_is_planned_again(host: Host) -> None:
    options = host.options("chat.gguf")
    host.write("chat.gguf", EMBEDDER)
    (plan,) = make_plans(options.lineup.with_new_files(options, ["chat"]), path=host.path)
    assert plan.container.arguments == host.plans("chat.gguf")[0].container.arguments


@pytest.mark.parametrize(
    ("before", "after", "named"),
    [
        ("-v /a:/a image", "image", "-v"),
        ("-e HF_TOKEN=a image", "image", "the variable HF_TOKEN"),
        ("image --host 0.0.0.0", "image", "the engine's address"),
        ("image", "image --api-key a", "--api-key"),
        ("image", "-v /a:/a newer", ""),
        ("-v/a:/a image", "image", "-v"),
        ("--mount type=bind,src=/a,dst=/a image", "--mount type=bind,src=/a,dst=/a,ro image", "--mount"),
        ("-P image", "image", "-P"),
        ("--pid=host image", "image", "--pid"),
        ("image", "--read-only image", "--read-only"),
        ("-e HF_TOKEN image", "image", "the variable HF_TOKEN"),
        ("image --host 192.0.2.1", "image --host 127.0.0.1", "the engine's address"),
        ("image -v --temp 1 --host localhost", "image -v --tmep 1 -ub 64", ""),
    ],
)
@pytest.mark.parametrize("form", ["{}", '/bin/sh -c "{}"'])
def test_a_rollback_restores_no_access(host: Host, form: str, before: str, after: str, named: str) -> None:
    lines = (form.format(f"docker run --rm {each} --port ${{PORT}}") for each in (before, after))
    entries = (f"{{command: '{line}'}}" for line in lines)
    obstacle = find_obstacle(*(planned(host, each) for each in entries))
    assert obstacle.removeprefix("the edit changed ").partition(",")[0] == named


def test_validate_warns_of_what_would_fail_a_start(host: Host) -> None:
    file = host.write(
        "models.yaml", b"models: {a: {source: chat.gguf, context: 1024k, args: --lora ./x.gguf}}"
    )
    report = validate([file])
    assert not report.problems
    assert "x.gguf does not exist" in str(report.summary)
    assert "the model's limit is" in str(report.summary)
