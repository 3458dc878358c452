"""Advice on every reason that a condition can have."""

import re
from pathlib import Path

import pytest
from noctaya_api.conditions import (
    FallbackReason,
    KeepReason,
    ObservationReason,
    ProtectionReason,
    Reason,
    StepReason,
    WaitCause,
)
from noctaya_cli.errors import OptionError
from noctaya_cli.main import app
from noctaya_cli.models.file.reading import parse_models_file
from noctaya_cli.views import remedies
from noctaya_cli.views.hint import DEFAULT, Target
from noctaya_cli.views.remedies import REMEDIES, CommandReason, remedy
from noctaya_cli.views.remedies_page import FILE_MISTAKES, MODELS_FILE, page
from noctaya_cli.views.service_advice import advice_for

FINE = {
    Reason.SCALED_OBJECT_APPLIED,
    Reason.AVAILABLE,
    Reason.SCALED_TO_ZERO,
    Reason.INACTIVE,
    Reason.HEALTHY,
    Reason.PROGRESSING,
    KeepReason.AWAKE,
}


def test_every_reason_that_is_not_fine_has_advice() -> None:
    missing = [
        str(reason)
        for reason in (*Reason, *KeepReason, *ObservationReason, *StepReason, *CommandReason, *WaitCause)
        if reason not in FINE and not remedy(reason)
    ]
    assert missing == []


def test_nothing_is_advised_where_all_is_well() -> None:
    assert [reason for reason in FINE if remedy(reason)] == []


def test_the_page_explains_each_reason_once() -> None:
    without_one_machine = re.sub(r"## On one machine\n.*?\n## ", "", page(), flags=re.DOTALL)
    reasons = re.findall(r"^\| `(\w+)` \|", without_one_machine, re.MULTILINE)
    assert reasons.count("Standby") == 1
    assert len(reasons) == len(set(reasons))


def test_the_page_lacks_no_reason() -> None:
    constants = vars(remedies).items()
    local = {
        value for name, value in constants if name[0] != "_" and name.isupper() and isinstance(value, str)
    }
    assert {"ReplicaFailed", "RunUnresponsive"} <= local
    reasons = {*local, *Reason, *KeepReason, *ObservationReason, *StepReason, *CommandReason, *WaitCause}
    reasons |= {ProtectionReason.KEYS_PENDING, ProtectionReason.RETAINED_KEYS, FallbackReason.IGNORED}
    first_cells = " ".join(re.findall(r"^\| (`[^|]+) \|", page(), re.MULTILINE))
    assert [reason for reason in reasons - FINE if f"`{reason}`" not in first_cells] == []


CHAT = "models:\n  chat:\n    source: a.gguf\n"
WRONG_FILES = (
    CHAT + "    contxt: 8k",
    CHAT + "    engine: other",
    CHAT + "    task: other",
    "models:\n  chat: {context: 8k}",
    CHAT + "context: 8k",
    CHAT + "  context: 8k",
    "models:\n  - a.gguf",
    CHAT + "    sleepAfter: 300",
    CHAT + "    memory: 6",
    CHAT + "  Chat: b.gguf",
    CHAT + "  a*: b.gguf",
    CHAT + "aliases: {a: b}",
    CHAT + "  b: b.gguf\naliases: {b: chat}",
    CHAT + "  keys: keys.txt",
    CHAT + "keys: [a, b]",
    CHAT + "    args: --a 'b",
    CHAT + '    args: |\n      --a {"b":1}',
    CHAT + "    args: \u2014threads 4",
    CHAT + "---\n" + CHAT,
    CHAT + '    args: ["a\\0"]',
)


def mistakes_in(text: str) -> str:
    with pytest.raises(OptionError) as raised:
        parse_models_file(text, Path("models.yaml"))
    return str(raised.value)


def test_the_page_quotes_real_messages_about_the_models_file() -> None:
    messages = "\n".join(map(mistakes_in, WRONG_FILES))
    assert [quoted for quoted, _ in FILE_MISTAKES if quoted not in messages] == []
    assert mistakes_in(WRONG_FILES[0]) in MODELS_FILE


def test_an_unknown_reason_has_none() -> None:
    assert remedy("FromTheFuture") is None


def test_the_commands_of_an_advice_work_as_they_stand() -> None:
    advice = remedy(Reason.PREWARMING)
    assert advice is not None
    said = advice_for(advice.action, namespace="models", name="chat")
    assert "`kubectl logs job/chat-prewarm -n models`" in said


def test_no_command_in_an_advice_has_a_gap_to_fill() -> None:
    commands = {command.name or command.callback.__name__ for command in app.registered_commands}
    commands |= {group.typer_instance.info.name for group in app.registered_groups}
    for found in REMEDIES.values():
        said = advice_for(found.action, namespace="models", name="chat")
        for command in re.findall(r"`((?:kubectl|noctaya) [^`]+)`", said):
            assert not re.search(r"\b[A-Z]{3,}\b", command), command
            program, word = command.split()[:2]
            assert program == "kubectl" or word in commands, command


def test_commands_in_hints_lead_to_the_cluster_that_was_asked() -> None:
    said = "Try `noctaya explain chat -n models`, `kubectl get pods` or helm upgrade; `noctaya wake`, `pin`"
    assert DEFAULT.hint(said) == said
    assert Target(Path("my config"), "prod").hint(said) == (
        "Try `noctaya explain --kubeconfig 'my config' --context prod chat -n models`, "
        "`kubectl --kubeconfig 'my config' --context prod get pods` "
        "or helm --kubeconfig 'my config' --kube-context prod upgrade; `noctaya wake`, `pin`"
    )


def test_a_model_above_a_shared_cards_memory_is_told_to_lower_its_fraction() -> None:
    found = remedy("TooLarge", "it needs 22Gi of noctaya.io/gpu-memory, and the node has 20Gi")
    assert "spec.resources.fraction.memory" in str(found)
    assert "fraction" not in str(remedy("TooLarge", "it needs 22Gi of memory, and the node has 20Gi"))
