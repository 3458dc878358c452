"""How each image is started to be judged: settings it serves with, where it answers, what it must refuse."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final

from testcontainers.core.container import DockerContainer

Start = Callable[..., DockerContainer]
"""The fixture `start`, which takes an image's name, its settings, and options of Docker's client."""

FILES: Final = "/trial"
"""Where the files of a trial are mounted, read-only."""
MODEL: Final = "model.gguf"
"""A tiny model, which is among those files if an argument names it."""
START_SECONDS: Final = 240
"""A busy machine takes ten times as long as an idle one."""

_NO_CLUSTER: Final = """\
apiVersion: v1
kind: Config
current-context: trial
contexts: [{name: trial, context: {cluster: trial, user: trial}}]
clusters: [{name: trial, cluster: {server: "https://127.0.0.1:1"}}]
users: [{name: trial, user: {token: trial}}]
"""


@dataclass(frozen=True)
class Settings:
    """What a container is started with: `files` by name, mounted at `FILES`."""

    arguments: tuple[str, ...] = ()
    env: Mapping[str, str] = field(default_factory=dict)
    files: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True)
class Trial:
    """One image under trial.

    Attributes:
        image: name in the catalogue.
        distribution: the Python distribution that it is there for.
        refused: settings that it must not start with.
        names: what its message about them must name.
        code: its exit code then.
        served: settings that it serves with.
        port: where it answers on loopback.
        health: path that answers 200 once it serves.
        exit_code: after SIGTERM.
    """

    image: str
    distribution: str
    refused: Settings
    names: str
    code: int = 1
    served: Settings = Settings()
    port: int = 8080
    health: str = "/healthz"
    exit_code: int = 0


_BACKEND: Final = {"NOCTAYA_BACKEND_URL": "http://127.0.0.1:9", "NOCTAYA_LAME_DUCK": "0s"}

TRIALS: Final = (
    Trial(
        image="operator",
        distribution="noctaya-operator",
        served=Settings(("--kubeconfig", f"{FILES}/kubeconfig"), files={"kubeconfig": _NO_CLUSTER}),
        port=8081,
        refused=Settings(("--gateway-replicas=0",)),
        names="gateway-replicas",
    ),
    Trial(
        image="gateway",
        distribution="noctaya-gateway",
        served=Settings(env=_BACKEND),
        refused=Settings(env={**_BACKEND, "NOCTAYA_MAX_QUEUE": "many"}),
        names="NOCTAYA_MAX_QUEUE",
    ),
    Trial(
        image="aggregate-scaler",
        distribution="noctaya-aggregate-scaler",
        served=Settings(
            env={"NOCTAYA_DEMAND_AUTH_TOKEN_FILE": f"{FILES}/token"},
            files={"token": "trial-token-of-more-than-32-characters\n"},
        ),
        port=9091,
        refused=Settings(),
        names="NOCTAYA_DEMAND_AUTH_TOKEN_FILE",
    ),
    Trial(
        image="prewarm-agent",
        distribution="noctaya-prewarm",
        served=Settings(("download", "--source", "hf://org/model", "--target", "/tmp/models/trial")),
        exit_code=1,
        refused=Settings(("wait", "--marker", "/tmp/marker"), {"NOCTAYA_PREWARM_DEADLINE": "soon"}),
        names="NOCTAYA_PREWARM_DEADLINE",
        code=2,
    ),
    Trial(
        image="model-stub",
        distribution="noctaya-model-stub",
        port=8000,
        health="/health",
        refused=Settings(env={"STUB_TOKEN_DELAY": "soon"}),
        names="STUB_TOKEN_DELAY",
        code=2,
    ),
    Trial(
        image="model-hub",
        distribution="noctaya-model-hub",
        health="/_hub/healthz",
        refused=Settings(("--port", "nowhere")),
        names="--port",
        code=2,
    ),
    Trial(
        image="llamacpp-server",
        distribution="noctaya-llamacpp",
        served=Settings(("--model", f"{FILES}/{MODEL}", "--threads", "1")),
        port=8000,
        health="/health",
        refused=Settings(("--model", "/nowhere")),
        names="--model",
        code=2,
    ),
)
