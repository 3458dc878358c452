"""A machine with chosen programs, and a hub with a model of each format."""

import json
import os
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from noctaya_cli.commands.setting_options import read_settings
from noctaya_cli.errors import OptionError
from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.loading import make_plans
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.start.preparation import with_arguments
from noctaya_cli.models.settings.declared import SETTINGS
from noctaya_kit import beside
from noctaya_model_hub import Hub, running_hub

CONFIG = json.dumps({"architectures": ["LlamaForCausalLM"]})
TRANSFORMERS = {"config.json": CONFIG, "model.safetensors": "weights"}
GGUF = b"GGUF\x03\0\0\0" + bytes(16)
"""A file without tensors and metadata."""
RUN_SETTINGS = {name for name, each in SETTINGS.items() if "run" in each.flags}
OPTIONS = RunOptions(
    files=[],
    volumes={},
    secrets={},
    host="127.0.0.1",
    port=0,
    logs=False,
    events=None,
    gateway_settings={},
    aliases={},
)


@dataclass
class Host:
    """A working directory, and a PATH that has only what a test installs."""

    folder: Path

    @property
    def path(self) -> str:
        return str(self.folder / "bin")

    def install(self, *programs: str, script: str = "") -> None:
        for name in programs:
            self.write(f"bin/{name}", f"#!/bin/sh\n{script}\n".encode()).chmod(0o755)

    def write(self, name: str, content: bytes = GGUF) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        return path

    def weights(self, name: str) -> Path:
        for file, content in TRANSFORMERS.items():
            self.write(f"{name}/{file}", content.encode())
        return self.folder / name

    def options(
        self, *words: str, engine: str | None = None, env: dict[str, str] | None = None, **options: Any
    ) -> RunOptions:
        split = words.index("--") if "--" in words else len(words)
        typed = {name: options.pop(name) for name in list(options) if name in RUN_SETTINGS} | {
            "engine": engine
        }
        typed |= {
            name: f"{typed[name]}s" for name in ("standby", "sleep_after") if typed.get(name) is not None
        }
        settings = read_settings({name: str(each) for name, each in typed.items() if each is not None}, "run")
        return with_arguments(
            replace(OPTIONS, **options),
            words[:split],
            settings=settings,
            engine_arguments=words[split + 1 :],
            environment={"PATH": self.path, **(env or {})},
        )

    def plans(self, *words: str, **options: Any) -> list[ServicePlan]:
        return make_plans(self.options(*words, **options), path=self.path)

    def command(self, *words: str, **options: Any) -> list[str]:
        (plan,) = self.plans(*words, **options)
        return plan.container.command_line(port=1)

    def refusal(self, *words: str, **options: Any) -> str:
        with pytest.raises(OptionError) as caught:
            self.plans(*words, **options)
        return str(caught.value)


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("OLLAMA_MODELS", str(tmp_path / "ollama"))
    return Host(tmp_path)


@pytest.fixture
def hub(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Hub]:
    hub = Hub()
    hub.create("org/Tiny", TRANSFORMERS)
    hub.create("org/Tiny-GGUF", {"tiny-Q4_K_M.gguf": GGUF, "tiny-Q8_0.gguf": GGUF + b"8"})
    hub.create("org/gated", TRANSFORMERS, gated=True, tokens=["hf_right"])
    for name in [name for name in os.environ if name.startswith(("HF_", "HUGGING_", "AWS_", "KUBERNETES_"))]:
        monkeypatch.delenv(name)
    with beside(running_hub(hub)) as served:
        monkeypatch.setenv("HF_HOME", str(tmp_path / "huggingface"))
        monkeypatch.setenv("HF_ENDPOINT", served.url)
        monkeypatch.setenv("AWS_ENDPOINT_URL", served.s3_url)
        yield hub
