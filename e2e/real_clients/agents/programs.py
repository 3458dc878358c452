"""How each program is set up and asked, with its telemetry, updates and downloads switched off."""

import json
import os
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from functools import cached_property
from pathlib import Path
from typing import ClassVar

import httpx
import psutil
from noctaya_kit import Child, free_ports
from noctaya_kit.child import start_server
from noctaya_parts import ensure

from .page import KEY, settings

PROMPT = "Say hello"
NEXT_PROMPT = "Now say goodbye"
ANSWER_SECONDS = 120
"""Limit for one run of a program. One that waits out the pauses between failed starts takes longer."""


class Program(ABC):
    """One program with a home of its own. `proxy` gets whatever it sends to another host."""

    part: ClassVar[str]
    heading: ClassVar[str]
    """Its section of the manual."""
    family: ClassVar[str] = "vllm"
    """The engine that the stub imitates for it."""
    sends_key: ClassVar[bool] = True
    offline: ClassVar[Mapping[str, str]] = {}

    def __init__(self, home: Path, url: str, proxy: str, cleanup: ExitStack) -> None:
        self.path = ensure(self.part)[self.part]
        self.home, self.url, self.cleanup = home, url, cleanup
        self.settings = settings(self.heading, url)
        proxies = {"http_proxy": proxy, "https_proxy": proxy, "no_proxy": "127.0.0.1"}
        self.env = {
            **dict.fromkeys(os.environ),
            **{"HOME": str(home), "TMPDIR": str(home), "PATH": os.environ["PATH"], "NO_COLOR": "1"},
            **proxies,
            **{name.upper(): value for name, value in proxies.items()},
            **self.offline,
        }
        (home / "work").mkdir(parents=True)

    @abstractmethod
    def ask(self) -> tuple[bool, str]:
        """Whether the program succeeded with PROMPT, and what it showed."""

    def write(self, name: str, text: str) -> Path:
        file = self.home / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        return file

    def start(self, *arguments: str, **env: str) -> Child:
        command = ["sh", "-c", 'cd "$HOME/work" && exec "$@"', "sh", self.path, *arguments]
        child = Child(self.part, command, log=self.home / "output", env={**self.env, **env})
        self.cleanup.callback(kill_with_children, child)
        return child

    def run(self, *arguments: str, **env: str) -> tuple[bool, str]:
        child = self.start(*arguments, **env)
        succeeded = child.wait(ANSWER_SECONDS) == 0
        return succeeded, re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]", "", child.output())


def kill_with_children(child: Child) -> None:
    """Codex's launcher can't pass SIGKILL on to the program itself."""
    below = psutil.Process(child.pid).children(recursive=True) if child.running else []
    child.stop()
    for process in psutil.wait_procs(below, timeout=5)[1]:
        with suppress(psutil.NoSuchProcess):
            process.kill()


class Agent(Program):
    """A program that keeps sessions."""

    @abstractmethod
    def resume(self, *options: str) -> tuple[bool, str]:
        """Continue the session of `ask` with NEXT_PROMPT."""


class Codex(Agent):
    part, heading = "codex", "Codex CLI"
    OFFLINE = """
check_for_update_on_startup = false
web_search = "disabled"
analytics.enabled = false
feedback.enabled = false
otel.metrics_exporter = "none"
features.apps = false
features.daemon_auto_start = false
features.daemon_updates = false
features.in_app_updates = false
features.plugins = false
features.remote_plugin = false
features.tool_suggest = false
"""

    def ask(self, **env: str) -> tuple[bool, str]:
        self.write(".codex/config.toml", self.OFFLINE + self.settings)
        return self.run("exec", "--skip-git-repo-check", PROMPT, NOCTAYA_API_KEY=KEY, **env)

    def resume(self, *options: str) -> tuple[bool, str]:
        command = ("exec", "--skip-git-repo-check", "resume", "--last")
        return self.run(*command, *options, NEXT_PROMPT, NOCTAYA_API_KEY=KEY)


class ClaudeCode(Agent):
    part, heading = "claude", "Claude Code"
    offline: ClassVar = dict.fromkeys(
        (
            "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC",
            "CLAUDE_CODE_DISABLE_OFFICIAL_MARKETPLACE_AUTOINSTALL",
            "DISABLE_AUTOUPDATER",
            "DISABLE_ERROR_REPORTING",
            "DISABLE_TELEMETRY",
        ),
        "1",
    )

    def ask(self) -> tuple[bool, str]:
        self.write(".claude/settings.json", self.settings)
        return self.run("--print", PROMPT)

    def resume(self, *options: str) -> tuple[bool, str]:
        return self.run("--print", "--continue", *options, NEXT_PROMPT)


class Opencode(Agent):
    part, heading = "opencode", "opencode"
    offline: ClassVar = {
        "OPENCODE_CONFIG_CONTENT": json.dumps({"share": "disabled", "enabled_providers": ["noctaya"]}),
        "OPENCODE_DISABLE_AUTOUPDATE": "1",
        "OPENCODE_DISABLE_DEFAULT_PLUGINS": "1",
        "OPENCODE_DISABLE_LSP_DOWNLOAD": "1",
        "OPENCODE_DISABLE_MODELS_FETCH": "1",
        "OPENCODE_PURE": "1",
        "npm_config_offline": "true",  # it installs a package for plugins at each start
    }

    def ask(self) -> tuple[bool, str]:
        self.write(".config/opencode/opencode.json", self.settings)
        return self.run("run", PROMPT)

    def resume(self, *options: str) -> tuple[bool, str]:
        return self.run("run", "--continue", *options, NEXT_PROMPT)


class Ollama(Program):
    part, heading, family, sends_key = "ollama", "The ollama command", "ollama", False
    offline: ClassVar = {"OLLAMA_NO_CLOUD": "1"}

    def run(self, *arguments: str, **env: str) -> tuple[bool, str]:
        return super().run(*arguments, **dict(line.split("=") for line in self.settings.split()), **env)

    def ask(self) -> tuple[bool, str]:
        return self.run("run", "coder", PROMPT)


class LiteLLM(Program):
    part, heading = "litellm", "LiteLLM"
    offline: ClassVar = dict.fromkeys(
        (
            "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS",
            "LITELLM_LOCAL_AUTOROUTER_PRESETS",
            "LITELLM_LOCAL_BLOG_POSTS",
            "LITELLM_LOCAL_MODEL_COST_MAP",
            "LITELLM_LOCAL_POLICY_TEMPLATES",
            "LITELLM_TELEMETRY_DISABLED",
        ),
        "True",
    )
    MASTER_KEY = "sk-made-up-for-the-proxy-of-this-test"

    @cached_property
    def proxy_url(self) -> str:
        """The URL of its proxy, which the first use starts."""
        config, ports = self.write("config.yaml", self.settings), []

        def start() -> Child:
            ports[:] = free_ports(1)
            options = (f"--config={config}", "--host=127.0.0.1", f"--port={ports[0]}")
            return self.start(*options, LITELLM_MASTER_KEY=self.MASTER_KEY)

        start_server(
            start, lambda: httpx.get(f"http://127.0.0.1:{ports[0]}/health/liveliness", trust_env=False)
        )
        return f"http://127.0.0.1:{ports[0]}"

    def ask(self) -> tuple[bool, str]:
        reply = httpx.post(
            f"{self.proxy_url}/v1/chat/completions",
            json={"model": "coder", "stream": True, "messages": [{"role": "user", "content": PROMPT}]},
            headers={"authorization": f"Bearer {self.MASTER_KEY}"},
            timeout=ANSWER_SECONDS,
            trust_env=False,
        )
        return reply.is_success and '"error"' not in reply.text, reply.text


PROGRAMS = (Codex, ClaudeCode, Opencode, Ollama, LiteLLM)
