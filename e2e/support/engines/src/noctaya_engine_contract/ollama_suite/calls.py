"""What a call is: it makes the same requests of any server, and checks what its client returns."""

import json
import struct
import subprocess
import zlib
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import httpx
import ollama
from noctaya_parts import ensure

from ..clients import PLAIN_HTTP
from ..families import CITY

PROMPT: Final = "Complete: The capital of France is"
ANSWER: Final = "The capital of France is Paris."
"""The model is sure of each token, so engines agree although they round differently."""
MESSAGES: Final = [{"role": "user", "content": PROMPT}]
JSON_PROMPT: Final = 'Complete: The JSON is {"city": "Paris"}'
SHORT: Final = {"num_predict": 3}
TOOL: Final = {"type": "function", "function": {"name": "get_weather", "parameters": CITY}}
TEXTS: Final = ["Bake the bread for forty minutes.", "Berlin is well known for its museums."]


@dataclass(frozen=True)
class Clients:
    """What a call may use. All requests go to `url` and are compared, except those to `unrecorded_url`."""

    url: str
    unrecorded_url: str
    home: Path
    package: ollama.Client

    def command(self, *words: str, succeeds: bool = True) -> str:
        """Run the `ollama` command, and return its output."""
        env = {"HOME": str(self.home), "OLLAMA_HOST": self.url}
        command = [str(ensure("ollama")["ollama"]), *words]
        done = subprocess.run(command, env=env, input="", capture_output=True, text=True, check=False)
        assert (done.returncode == 0) == succeeds, done.stderr
        return done.stdout.strip()

    def post(self, path: str, body: object) -> httpx.Response:
        """Send a request as `curl -d` does, for what the other clients don't let through."""
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        headers = {"content-type": "application/x-www-form-urlencoded"}
        return httpx.post(self.url + path, content=content, headers=headers, **PLAIN_HTTP)

    def loaded(self) -> list[str]:
        """List the loaded models without a record."""
        models = httpx.get(f"{self.unrecorded_url}/api/ps", **PLAIN_HTTP).json()["models"]
        return [model["name"].removesuffix(":latest") for model in models]


Function = Callable[[Clients, str], object]


@dataclass(frozen=True)
class Call:
    model: str
    make: Function


CALLS: Final[dict[str, Call]] = {}


def call(model: str) -> Callable[[Function], None]:
    """Add a function to CALLS. It gets the name `model`."""

    def add(function: Function) -> None:
        CALLS[function.__name__] = Call(model, function)

    return add


def red_square() -> bytes:
    """Make a PNG image."""
    size = 32
    pixels = zlib.compress((b"\0" + b"\xff\0\0" * size) * size)
    chunks = [b"IHDR" + struct.pack(">IIBBBBB", size, size, 8, 2, 0, 0, 0), b"IDAT" + pixels, b"IEND"]
    framed = (
        struct.pack(">I", len(each) - 4) + each + struct.pack(">I", zlib.crc32(each)) for each in chunks
    )
    return b"\x89PNG\r\n\x1a\n" + b"".join(framed)


def weather_question() -> list[dict[str, object]]:
    """Make a chat that ends in a call of TOOL. A tiny model needs examples."""
    messages: list[dict[str, object]] = []
    for city, weather in (("Rome", "sunny"), ("Oslo", "cold")):
        function = {"name": "get_weather", "arguments": {"city": city}}
        messages += [
            {"role": "user", "content": f"Weather in {city}?"},
            {"role": "assistant", "tool_calls": [{"function": function}]},
            {"role": "tool", "content": weather},
            {"role": "assistant", "content": f"It is {weather}."},
        ]
    return [*messages, {"role": "user", "content": "Weather in Paris?"}]
