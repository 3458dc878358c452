"""A run as a systemd user unit or a launchd agent. Pure."""

import plistlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from noctaya_cli.errors import OptionError

STOP_SECONDS: Final = 360
"""Longer than a run waits for the answers in progress."""
RESTART_SECONDS: Final = 10
LABEL: Final = "io.noctaya.run"
LOG_FILE: Final = "Library/Logs/noctaya.log"
SECRETS_FILE: Final = ".config/noctaya.env"
_RELEVANT: Final = re.compile(
    r"HOME|PATH|PYTHONPATH|(DY)?LD_LIBRARY_PATH|XDG_(CONFIG|STATE|CACHE|DATA)_HOME|NOCTAYA_HOST_MEMORY"
    r"|SSL_CERT_(FILE|DIR)|REQUESTS_CA_BUNDLE|(?i:(https?|all|no)_proxy)|\w+_VISIBLE_DEVICES"
    r"|(HF|HUGGING_?FACE|TRANSFORMERS|MODELSCOPE|AWS|OLLAMA|LLAMA|GGML|VLLM|SGLANG|PYTORCH|OMP"
    r"|CUDA|NCCL|HIP|HSA|ROCM|ZE|ONEAPI|ASCEND)_\w+",
    re.ASCII,
)
_SECRET_NAME: Final = re.compile(
    r"(?!.*_(PATH|FILE)$).*(TOKEN(?!S|IZER)|KEY|SECRET|PASS|CREDENTIAL|AUTH|COOKIE|HEADER|_PAT$)"
)
_SECRET_VALUE: Final = re.compile(r"^(?!/).*@|://.*\?|\bhf_[A-Za-z0-9]{30}")
_SECRET_OPTION: Final = re.compile(r"(api[-_]key|hf[-_]token)(=|$)", re.IGNORECASE)
_UNWRITABLE: Final = re.compile("[\0-\x08\x0b-\x1f\x7f\ud800-\udfff\ufffe\uffff]")
_ESCAPES: Final = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\t": "\\t", "%": "%%"})


@dataclass(frozen=True, slots=True)
class Unit:
    """What a service manager starts. Raises OptionError for text that its files can't hold."""

    command: Sequence[str]
    directory: str
    environment: Mapping[str, str]

    def __post_init__(self) -> None:
        for text in (*self.command, self.directory, *map("=".join, self.environment.items())):
            if _UNWRITABLE.search(text) or (text == self.directory and "\n" in text):
                raise OptionError(f"{text!a} has a control character or is not UTF-8; a unit can't hold it")

    @property
    def has_secret(self) -> bool:
        """Whether an argument gives a key or a token."""
        return any(map(_SECRET_OPTION.search, self.command))


def sort_variables(environment: Mapping[str, str]) -> tuple[dict[str, str], list[str]]:
    """Of the variables that affect a run, those that may be printed, and the names of the secret ones."""
    relevant = {name: value for name, value in sorted(environment.items()) if _RELEVANT.fullmatch(name)}
    secret = [
        name
        for name, value in relevant.items()
        if (_SECRET_NAME.match(name.upper()) and value not in {"", "0", "1"})
        or (_SECRET_VALUE.search(value) and not name.endswith("PATH"))
    ]
    return {name: value for name, value in relevant.items() if name not in secret}, secret


def systemd_unit(unit: Unit) -> str:
    """The text of noctaya.service."""
    # systemd refuses most of these in a program's path, and reads a dollar there differently.
    shell = ["/bin/sh", "-c", 'exec "$@"', "sh"] if re.search(r"""['"\\$*?[\t\n]""", unit.command[0]) else []
    command = " ".join(_quoted(word).replace("$", "$$") for word in (*shell, *unit.command))
    variables = "\n".join(f"Environment={_quoted('='.join(each))}" for each in unit.environment.items())
    # This setting takes no quotes; the slash protects a final space or backslash.
    # Its dash lets the service start after the folder has been deleted.
    directory = unit.directory.replace("%", "%%").rstrip("/") + "/"
    return f"""\
[Unit]
Description=Noctaya

[Service]
ExecStart={command}
WorkingDirectory=-{directory}
{variables}
# Optional, for secrets such as HF_TOKEN.
EnvironmentFile=-%h/{SECRETS_FILE}
# Only noctaya gets SIGTERM, so that it can let running answers finish.
KillMode=mixed
TimeoutStopSec={STOP_SECONDS}
# An engine that runs out of memory must not stop the others.
OOMPolicy=continue
# A run exits with 0 after SIGHUP or a stray SIGTERM.
Restart=always
RestartSec={RESTART_SECONDS}

[Install]
WantedBy=default.target
"""


def launchd_plist(unit: Unit, home: Path) -> str:
    """The text of the agent's property list."""
    agent = {
        "Label": LABEL,
        "ProgramArguments": list(unit.command),
        "WorkingDirectory": unit.directory,
        "EnvironmentVariables": dict(unit.environment),
        "RunAtLoad": True,
        "KeepAlive": True,
        "ThrottleInterval": RESTART_SECONDS,
        "ExitTimeOut": STOP_SECONDS,
        "ProcessType": "Interactive",  # other types get less CPU time and disk bandwidth
        "StandardOutPath": str(home / LOG_FILE),
        "StandardErrorPath": str(home / LOG_FILE),
    }
    return plistlib.dumps(agent, sort_keys=False).decode()


def _quoted(word: str) -> str:
    return word if re.fullmatch(r"[\w/.,:=@+-]+", word) else f'"{word.translate(_ESCAPES)}"'
