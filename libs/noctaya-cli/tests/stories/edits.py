"""What an owner writes into the models file. The good edits come from the declaration of the settings."""

from typing import Any

from noctaya_cli.models.settings import kinds
from noctaya_cli.models.settings.declaration import Setting
from noctaya_cli.models.settings.declared import SETTINGS

from .programs import Build

Entry = dict[str, Any]
"""Fields of a model. In an edit, None removes a field."""

SIZES = {"chat": 7, "coder": 7, "small": 1}
"""The GiB of each model, so the first two take turns."""
MISTAKES: list[tuple[str, Any, str]] = [
    ("args", "--tmep 0.5", "--tmep"),
    ("args", "--lora ./missing.gguf", "missing.gguf"),
    ("context", "1024k", "memory"),
    ("source", "./missing.gguf", "missing.gguf"),
    ("engine", "tei", "tei"),
    ("program", "./missing/llama-server", "missing"),
    ("program", f"./{Build.SEGFAULTS}/llama-server", "SIGSEGV"),
    ("program", f"./{Build.DIES_AT_A_REQUEST}/llama-server", ""),
    ("program", f"./{Build.ANSWERS_500}/llama-server", ""),
    ("program", f"./{Build.NEVER_LOADS}/llama-server", ""),
    ("program", f"./{Build.NEVER_ANSWERS}/llama-server", ""),
]
"""A field, a value with which no engine answers, and a word that the status must then have."""
_BY_KIND: list[tuple[object, list[Any]]] = [
    (kinds.ENGINE, ["llamacpp"]),
    (kinds.TASK, ["generate"]),
    (kinds.PROGRAM, [f"./{Build.GOOD}/llama-server"]),
    (kinds.CONTEXT, [2048, "4k"]),
    (kinds.WORDS, ["--temp 0.1", "--temp 0.9"]),
    (kinds.VARIABLES, [{"TUNING": "a"}, {"TUNING": "b"}]),
    (kinds.SIZE, ["10Gi"]),
    (kinds.SIZE_OR_OFF, [False]),  # the simulated engine saves no conversations
    (kinds.SWITCH, [True]),
    (kinds.IDLE_TIME, ["0s", "1m"]),
    (kinds.DURATION_OR_OFF, [False]),  # llama.cpp has no standby
    (kinds.MODEL_NAME, ["small"]),
    (kinds.WAIT, ["2s"]),
    (kinds.WAIT_OR_NEVER, ["2s"]),
]


def _values(setting: Setting) -> list[Any]:
    for kind, values in _BY_KIND:
        if kind is setting.kind:
            return values
    if setting.kind.choices:
        return list(map(str, setting.kind.choices()))
    return [1, 2] if setting.kind.limits else []


VALUES = {
    each.file.name: _values(each) for each in SETTINGS.values() if each.file and not each.file.is_cluster_only
}


def mistakes_in(entry: Entry) -> list[str]:
    """List the word for each. A command has no `engine`, and its `context` is only told to clients."""
    ignored = {"engine", "context"} if entry.get("command") else set()
    return [word for field, value, word in MISTAKES if entry.get(field) == value and field not in ignored]


def as_written(entry: Entry) -> Entry:
    """`command: True` stands for the same program, source and arguments in a command."""
    if not entry.get("command"):
        return entry
    words = [
        entry.get("program", "llama-server"),
        "--port ${PORT} --model",
        entry["source"],
        entry.get("args", ""),
    ]
    others = {
        field: value for field, value in entry.items() if field not in {"program", "source", "args", "engine"}
    }
    return {"task": "generate"} | others | {"command": " ".join(words)}
