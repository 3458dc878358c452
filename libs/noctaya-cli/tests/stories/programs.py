"""llama-server and nvidia-smi. An engine's fate follows from its command line, files and free memory."""

import asyncio
import json
import os
import re
import signal
import struct
from collections.abc import Mapping, Sequence
from enum import StrEnum
from itertools import pairwise
from pathlib import Path
from typing import Any, BinaryIO

from noctaya_cli.fit.size import Size
from noctaya_cli.local.facts.ending import Exit
from noctaya_kit.simulation.connections import Connection
from noctaya_kit.simulation.hardware import Engine, Hardware

from ..gguf_files import gguf_bytes

GIB = 1 << 30
GPU_MEMORY = 12 * GIB
NONSENSE = "........"
POISON = "a prompt that fails on every engine"
SLOW_SECONDS = 200
"""What each answer of a slow engine takes, also that to the probe."""
_LOAD_SECONDS = 3
_BYTES_OF_A_TOKEN = 14_336
WIDTH = 8
_ADAPTED = "blk.0.attn_q.weight"
_HELP = """
--model --alias --host --port --ctx-size --parallel --kv-unified --cache-ram --ctx-checkpoints --jinja
--n-gpu-layers --batch-size --ubatch-size --slot-prompt-similarity --slot-save-path --metrics --lora --temp
--lora-scaled
"""


class Build(StrEnum):
    """The content of a program's file."""

    GOOD = "good"
    SEGFAULTS = "segfaults"
    NEVER_LOADS = "never-loads"
    ANSWERS_500 = "answers-500"
    DIES_AT_A_REQUEST = "dies-at-a-request"
    NEVER_ANSWERS = "never-answers"
    REFUSES_THE_PROBE = "refuses-the-probe"
    FAILS_CHATS = "fails-chats"
    REFUSES_CHATS = "refuses-chats"
    FAILS_THE_PROBE = "fails-the-probe"
    DROPS_THE_PROBE = "drops-the-probe"


class Fault(StrEnum):
    """What befalls one running process, whose health checks go on passing."""

    ERRORS = "errors"
    STUCK = "stuck"
    """It also ignores SIGTERM."""
    SLOW = "slow"


def gguf_header(label: str, size: int) -> bytes:
    """The beginning of a file whose last tensor has `size` bytes. An engine answers with the label."""
    metadata = {
        "general.architecture": "llama",
        "general.description": f"<{label}, {size} bytes>",
        "llama.block_count": 28,
        "llama.context_length": 8192,
        "llama.embedding_length": 1024,
        "llama.attention.head_count": 16,
        "llama.attention.head_count_kv": 2,
        "tokenizer.chat_template": "{{ messages }}",
    }
    header = gguf_bytes(metadata, {_ADAPTED: (WIDTH, WIDTH), "token_embd.weight": 0})
    return header.replace(b"weight" + struct.pack("<IQ", 1, 0), b"weight" + struct.pack("<IQ", 1, size // 4))


def adapter_bytes(label: str, *, width: int = WIDTH) -> bytes:
    """An engine adds the label to its answer. With `fatal` or `crashing` in it, it fails to start."""
    metadata = {
        "general.architecture": "llama",
        "general.type": "adapter",
        "general.description": f"<{label}, 0 bytes>",
        "adapter.type": "lora",
    }
    return gguf_bytes(metadata, {f"{_ADAPTED}.lora_a": (width, 2), f"{_ADAPTED}.lora_b": (2, width)})


def label_of(file: BinaryIO) -> str:
    """Empty unless the file is complete."""
    found = re.search(rb"<([\w .-]+), (\d+) bytes>", os.pread(file.fileno(), 1024, 0))
    return found[1].decode() if found and os.fstat(file.fileno()).st_size > int(found[2]) else ""


def output_of(words: Sequence[str], hardware: Hardware) -> tuple[int, str]:
    """Answer a question such as `--help`."""
    program = Path(words[0])
    if program.name == "nvidia-smi":
        memory = f"{GPU_MEMORY >> 20}, {hardware.free(0) >> 20}"
        return 0, f"0, {memory}, GPU-1, 580.65, [N/A], 8.9, NVIDIA GeForce RTX 4070"
    if program.read_text() == Build.SEGFAULTS:
        return -signal.SIGSEGV, ""
    return 0, {"--version": "version: 9222 (abcdef0)", "--help": _HELP}[words[-1]]


class LlamaServer(Engine):
    """It maps its weights, so it keeps a file that was moved away, and garbles one that was overwritten."""

    def __init__(self, pid: int, words: Sequence[str], env: Mapping[str, str], log: Path) -> None:
        self.flags = {flag: value for flag, value in pairwise([*words, ""]) if flag.startswith("--")}
        service = log.stem.rpartition("-")[0]
        super().__init__(pid, int(self.flags["--port"]), service=service, devices=frozenset({0}), stop=0.2)
        self.program = Path(words[0])
        self.env = env
        self.log = log
        self.connections: list[Connection] = []
        self.hangs = False
        self.fails_clients = False
        """Whether it answers only the probe."""
        self.fault: Fault | None = None
        self._build = Build(self.program.read_text())
        self._weights: BinaryIO | None = None
        self._label = ""
        scaled = filter(None, self.flags.get("--lora-scaled", "").split(","))
        self.adapters = [Path(each.removesuffix(":0")) for each in scaled]
        self._adapter_labels: list[str] = []

    @property
    def is_sound(self) -> bool:
        """Whether it answers every good request, however slowly."""
        return self._build is Build.GOOD and not self.hangs and self.fault in {None, Fault.SLOW}

    def say(self, line: str) -> None:
        with self.log.open("a") as log:
            print(line, file=log)

    async def load(self, hardware: Hardware) -> None:
        await asyncio.sleep(0.1)
        self._check_command()
        self._load_adapters()
        if self.running:
            await hardware.load(self, self._map_weights(), _LOAD_SECONDS)
        self.healthy &= self._build is not Build.NEVER_LOADS

    def _check_command(self) -> None:
        if self._build is Build.SEGFAULTS:
            self.exit(Exit(signal=signal.SIGSEGV))
        for flag in self.flags.keys() - _HELP.split():
            self._fail(f"error: invalid argument: {flag}")
        for path in filter(None, map(self.flags.get, ("--model", "--lora"))):
            if not Path(path).exists():
                self._fail(f"gguf_init_from_file: failed to open GGUF file '{path}'")

    def _load_adapters(self) -> None:
        for path in self.adapters:
            if not path.exists():
                self._fail(f"gguf_init_from_file: failed to open GGUF file '{path}'")
                return
            with path.open("rb") as file:
                self._adapter_labels.append(label_of(file))
            if "fatal" in self._adapter_labels[-1]:
                self._fail(f"failed to load lora adapter '{path}'")
                return
        if "crashing" in str(self._adapter_labels):
            self._fail("ggml.c:1: GGML_ASSERT(ggml_can_mul_mat(a, b)) failed")

    def _map_weights(self) -> Size:
        model = Path(self.flags["--model"])
        self._weights = model.open("rb")
        self._label = label_of(self._weights)
        if not self._label:
            self._fail("error loading model: the model is corrupted or incomplete")
        cache = int(self.flags.get("--ctx-size", 8192)) * _BYTES_OF_A_TOKEN
        return Size(device=model.stat().st_size + cache)

    def _fail(self, line: str) -> None:
        if self.running:
            self.say(line)
            self.exit(Exit(code=1))

    def terminate(self) -> None:
        if not self.hangs and self.fault is not Fault.STUCK:
            super().terminate()

    def exit(self, ended: Exit) -> None:
        super().exit(ended)
        if self._weights:
            self._weights.close()
        for connection in self.connections:
            connection.transport.close()

    def take(self, connection: Connection, path: str, key: str, body: bytes) -> None:
        if self.hangs:
            return
        if not self.healthy:
            connection.reply(503, {"error": {"message": "Loading model"}})
        elif path == "/health":
            connection.reply(200, {"status": "ok"})
        elif key != self.env.get("LLAMA_API_KEY", key):
            connection.reply(401, {"error": {"message": "Invalid API Key"}})
        elif path == "/lora-adapters":
            listed = [{"id": at, "path": str(file), "scale": 0} for at, file in enumerate(self.adapters)]
            connection.reply(200, listed)
        elif path.endswith("/completions"):
            connection.answering = asyncio.create_task(self._answer(connection, json.loads(body)))
        else:
            connection.reply(404, {"error": {"message": "File Not Found"}})

    async def _answer(self, connection: Connection, request: dict[str, Any]) -> None:
        is_intact = self.running and label_of(self._weights) == self._label
        await asyncio.sleep(SLOW_SECONDS if self.fault is Fault.SLOW else request.get("seconds", 0.1))
        match self._build:
            case _ if self.fault is Fault.STUCK:
                pass
            case _ if self.fault is Fault.ERRORS or POISON in str(request):
                self.say("llama_decode: failed to decode, ret = -3")
                connection.reply(500, {"error": {"message": "Compute error"}})
            case _ if self.fails_clients and "max_tokens" not in request:
                connection.reply(500, {"error": {"message": "Compute error"}})
            case Build.DIES_AT_A_REQUEST:
                self._fail("CUDA error: an illegal memory access was encountered")
            case Build.ANSWERS_500:
                connection.reply(500, {"error": {"message": "Compute error"}})
            case Build.REFUSES_THE_PROBE if "max_tokens" in request:
                connection.reply(400, {"error": {"message": "Unsupported parameter: max_tokens"}})
            case Build.FAILS_CHATS if "prompt" not in request:
                connection.reply(500, {"error": {"message": "the chat template is broken"}})
            case Build.REFUSES_CHATS if "prompt" not in request:
                connection.reply(400, {"error": {"message": "the model has no chat template"}})
            case Build.FAILS_THE_PROBE if "max_tokens" in request:
                connection.reply(500, {"error": {"message": "KeyError: max_tokens"}})
            case Build.DROPS_THE_PROBE if "max_tokens" in request:
                connection.transport.close()
            case Build.NEVER_ANSWERS:
                pass
            case _ if not self.hangs:
                message = {"role": "assistant", "content": self._label if is_intact else NONSENSE}
                applied = [
                    self._adapter_labels[each["id"]] for each in request.get("lora", ()) if each["scale"]
                ]
                facts = {"pid": self.pid, "adapter": "+".join(applied), "seed": request.get("seed")}
                connection.reply(200, {"choices": [{"message": message, "finish_reason": "stop"}], **facts})
