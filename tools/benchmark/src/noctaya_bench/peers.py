"""The proxies that are measured next to each other, each in front of one stub."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path
from string import Template
from typing import Final

from noctaya_kit import free_ports, until

from .lab import Lab, Peer, command, describe_python
from .request import API_KEY, MODEL

REPOSITORY: Final = Path(__file__).parents[4]
SOURCES: Final = ("services/gateway/src", "libs/noctaya-api/src")
NO_SLOWER: Final = 1.05
"""The highest ratio of CPU times that counts as equal, to allow for noise."""
PACKAGE_PATH: Final = os.pathsep.join(sys.path[sys.path.index(sysconfig.get_path("purelib")) :])
"""Lets another Python import the packages of this environment."""
CHOICE: Final = {"index": 0, "message": {"role": "assistant", "content": "y" * 900}, "finish_reason": "stop"}
USAGE: Final = {"prompt_tokens": 500, "total_tokens": 725, "completion_tokens": 225}
ANSWER: Final = json.dumps({"id": "bench", "object": "chat.completion", "choices": [CHOICE], "usage": USAGE})
MODEL_LIST: Final = json.dumps({"object": "list", "data": [{"id": MODEL, "owned_by": "vllm"}]})
"""Makes the gateway look into each request, to ask for usage if it is for a stream."""
LITELLM_OFFLINE: Final = {
    "LITELLM_LOG": "ERROR",
    "LITELLM_TELEMETRY_DISABLED": "True",
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "LITELLM_LOCAL_AUTOROUTER_PRESETS": "True",
    "LITELLM_LOCAL_BLOG_POSTS": "True",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    "LITELLM_LOCAL_POLICY_TEMPLATES": "True",
}


def start_nginx(lab: Lab, backend: Peer | None = None, *, certificate: Path | None = None) -> Peer:
    """Returns its one worker. Without a backend it serves ANSWER itself, which costs less than any proxy.

    With a `certificate`, whose file also has the key, it speaks TLS.
    """
    program, (port,) = lab.program("nginx", "-v"), free_ports(1)
    user = "user root;" if os.geteuid() == 0 else ""  # else the worker can't write into our folder
    config = lab.folder / f"nginx-{port}.conf"
    action = "proxy_pass http://backend" if backend else f"return 200 '{ANSWER}'"
    models = action if backend else f"return 200 '{MODEL_LIST}'"
    values = {"USER": user, "PORT": port, "BACKEND": backend.port if backend else port}
    values |= {"ACTION": action, "MODELS": models, "TLS": "", "CERTIFICATE": ""}
    if certificate:
        files = f"ssl_certificate {certificate}; ssl_certificate_key {certificate};"
        values |= {"TLS": "ssl", "CERTIFICATE": files}
    config.write_text(Template(Path(__file__).with_name("nginx.conf").read_text()).safe_substitute(values))
    master = lab.start("nginx", [program, "-p", str(lab.folder), "-c", str(config)], port)
    (worker,) = until(master.process.children, what="nginx's worker")
    return Peer(master.name, port, worker)


def start_go(lab: Lab, backend: Peer) -> Peer:
    """Go's ReverseProxy with a large pool of connections."""
    binary, (port,) = lab.folder / "reverse-proxy", free_ports(1)
    source = Path(__file__).with_name("reverse_proxy.go")
    env = {**os.environ, "CGO_ENABLED": "0", "GOWORK": "off"}
    subprocess.run([lab.program("go", "version"), "build", "-o", binary, source], check=True, env=env)
    return lab.start("go", [str(binary), f"127.0.0.1:{port}", backend.url], port)


def start_gateway(lab: Lab, backend: Peer, name: str = "gateway", /, **environment: str) -> Peer:
    (port,) = free_ports(1)
    env = {
        "NOCTAYA_BACKEND_URL": backend.url,
        "NOCTAYA_LISTEN_ADDR": f"127.0.0.1:{port}",
        "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_CLIENT_API_KEY_FILE": str(lab.key_file),
        "NOCTAYA_MAX_QUEUE": "6000",  # the default of 100 would refuse most of the load
        "NOCTAYA_LAME_DUCK": "0s",
        "NOCTAYA_DRAIN_TIMEOUT": "1s",
        "PYTHONPATH": PACKAGE_PATH,
        **environment,
    }
    lab.versions["Python"] = describe_python(lab.python)
    return lab.start(name, [lab.python, command("noctaya-gateway")], port, **env)


def start_baseline(lab: Lab, backend: Peer, *, routed: bool = False, **environment: str) -> Peer:
    """The gateway of the commit `lab.baseline`, on today's libraries."""
    archive = lab.folder / "baseline.zip"
    subprocess.run(["git", "archive", "-o", archive, lab.baseline, *SOURCES], cwd=REPOSITORY, check=True)
    lab.versions["baseline"] = lab.baseline
    path = os.pathsep.join([*(str(archive / source) for source in SOURCES), PACKAGE_PATH])
    if routed:
        return start_routed(lab, backend, "baseline, by model", PYTHONPATH=path)
    return start_gateway(lab, backend, "baseline", PYTHONPATH=path, **environment)


def baseline_routes(lab: Lab) -> bool:
    """Whether there is a baseline whose gateway can serve several services."""
    grep = ["git", "grep", "--quiet", "SERVICES_DIR", lab.baseline, "--", *SOURCES]
    return bool(lab.baseline) and subprocess.call(grep, cwd=REPOSITORY) == 0


def start_routed(
    lab: Lab,
    backend: Peer,
    name: str = "gateway, by model",
    /,
    *,
    sleeping: int = 0,
    **environment: str,
) -> Peer:
    """The gateway that finds the service by the request's `model`: one that is awake, and `sleeping` ones."""
    folder = Path(tempfile.mkdtemp(prefix="services-", dir=lab.folder))
    awake = f"name: awake\nmodels: [{MODEL}]\nbackendEndpoints: 127.0.0.1:{backend.port}\n"
    (folder / "awake.yaml").write_text(awake)
    for number in range(sleeping):
        document = f"name: model-{number}\nmodels: [org/model-{number}]\nbackendEndpoints: []\n"
        (folder / f"{number}.yaml").write_text(document)
    return start_gateway(lab, backend, name, NOCTAYA_SERVICES_DIR=str(folder), **environment)


def start_litellm(lab: Lab, backend: Peer, *, further: int = 0) -> Peer:
    """LiteLLM's proxy with one worker, for one model and `further` ones."""
    (port,) = free_ports(1)
    engine = {"api_base": f"{backend.url}/v1", "api_key": "none"}
    names = [MODEL, *(f"org/model-{number}" for number in range(further))]
    models = [{"model_name": name, "litellm_params": {"model": f"openai/{name}", **engine}} for name in names]
    config = lab.folder / f"litellm-{port}.json"
    config.write_text(json.dumps({"model_list": models}))
    argv = [lab.program("litellm"), f"--config={config}", "--host=127.0.0.1", f"--port={port}"]
    return lab.start("litellm", argv, port, LITELLM_MASTER_KEY=API_KEY, **LITELLM_OFFLINE)
