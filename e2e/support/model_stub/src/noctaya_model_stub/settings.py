"""A stub's settings, and parsers for their values. Delays are in seconds."""

from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from noctaya_api.duration import parse_duration

SLEEP_FAULTS = ["", "fail", "hang", "leak", "late"]
WAKE_FAULTS = ["", "fail", "hang", "garbage"]


class BadInput(Exception):
    """A setting or a request is invalid."""


@dataclass(kw_only=True)
class Behaviour:
    """The settings that a test may change while the stub runs."""

    healthy: bool | None = None  # None: healthy after the startup delay
    health_delay: float = 0.0
    token_delay: float = 0.0
    token_count: int = 16
    token_size: int = 0  # pads each token to this length
    fail_status: int = 0
    cut_after: int = 0  # aborts the connection after this many tokens
    stall_after: int | None = None  # answers pause after this many tokens, until it is None again
    sleep_delay: float = 0.0
    wake_delay: float = 0.0
    sleep_fault: str = ""  # one of SLEEP_FAULTS
    wake_fault: str = ""  # one of WAKE_FAULTS

    def set(self, name: str, value: object) -> None:
        """Apply one field of `POST /control`."""
        match name, value:
            case "healthy", bool() | None as healthy:
                self.healthy = healthy
            case "tokenDelay", _:
                self.token_delay = seconds(name, value)
            case "tokenCount", _:
                self.token_count = integer(name, value, lowest=1)
            case "tokenSize", _:
                self.token_size = integer(name, value)
            case "failStatus", _:
                self.fail_status = 0 if value == 0 else integer(name, value, lowest=400, highest=599)
            case "cutAfter", _:
                self.cut_after = integer(name, value)
            case "stallAfter", _:
                self.stall_after = None if value is None else integer(name, value)
            case "sleepDelay", _:
                self.sleep_delay = seconds(name, value)
            case "wakeDelay", _:
                self.wake_delay = seconds(name, value)
            case "sleepFault", str() as fault:
                self.sleep_fault = one_of(SLEEP_FAULTS, name, fault)
            case "wakeFault", str() as fault:
                self.wake_fault = one_of(WAKE_FAULTS, name, fault)
            case _:
                raise BadInput(f"no field {name} takes the value {value!r}")


@dataclass(kw_only=True)
class Settings(Behaviour):
    host: str = "127.0.0.1"
    port: int = 0
    model: str = "stub"
    pod: str = "stub"
    startup_delay: float = 0.0
    exit_at_request: int | None = None  # the exit code of the whole process, so not for a stub within a test
    kept_requests: int = 100
    slots: int = 0  # requests that run at once, in steps; 0: any number, each at its own pace
    request_delay: float = 0.0  # what each running request adds to a step's `token_delay`
    prompt_rate: int = 0  # tokens that steps read in a second; 0: prompts take no time
    step_tokens: int = 2048  # of prompts, in one step
    kv_tokens: int = 0  # the size of the KV cache; 0: no limit, and no prefix is kept
    chunk_tokens: int = 1  # with slots: tokens in each chunk of a stream but the first
    engine: str = ""  # whose start and stop it imitates
    family: str = ""  # whose APIs it imitates as well; the fields below are for families
    other_names: tuple[str, ...] = ()
    weights: str = ""  # a path, with which the text of each answer begins
    adapters: dict[str, str] = field(default_factory=dict)  # paths by name
    context_length: int = 131072
    tool_parser: bool = True  # vllm: --tool-call-parser
    auto_tools: bool = True  # vllm: --enable-auto-tool-choice
    store: bool = False  # vllm: keeps responses
    resolver_folder: str = ""  # vllm: loads the adapters in it on demand
    max_rank: int = 16  # vllm: of those; 0 without --enable-lora
    kept_adapters: int = 1  # vllm: how many of those stay in memory
    scales: dict[str, float] = field(default_factory=dict)  # llamacpp: of adapters by path; 1 if absent
    embeddings: bool = False  # llamacpp: --embeddings
    models_folder: Path | None = None  # ollama: without one, it has the models that are named above
    api_keys: tuple[str, ...] = ()  # vllm, sglang: --api-key
    admin_key: str = ""  # sglang: --admin-api-key
    development: bool = False  # vllm: VLLM_SERVER_DEV_MODE
    middleware: tuple[str, ...] = ()  # vllm: --middleware
    sleep_mode: bool = False  # vllm: --enable-sleep-mode; sglang: --enable-memory-saver
    weights_backup: bool = False  # sglang: --enable-weights-cpu-backup
    gpu: bool = False  # a sleep without `sleep_mode` leaves the device taken


def seconds(name: str, value: object) -> float:
    with suppress(ValueError):
        if (duration := parse_duration(str(value))) >= 0:
            return duration
    raise BadInput(f"{name} must be a duration such as 50ms that is not negative, not {value!r}")


def integer(name: str, value: object, *, lowest: int = 0, highest: int = 1_000_000) -> int:
    text = str(value)
    if text.isdecimal() and lowest <= (number := int(text)) <= highest:
        return number
    raise BadInput(f"{name} must be a whole number from {lowest} to {highest}, not {value!r}")


def one_of(choices: list[str], name: str, text: str) -> str:
    if text not in choices:
        raise BadInput(f"{name} must be one of {choices}, not {text!r}")
    return text
