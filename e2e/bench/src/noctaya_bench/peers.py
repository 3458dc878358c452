"""The proxies that are measured next to each other, each in front of one stub."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import sysconfig
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from noctaya_kit import free_ports, until

from .lab import Lab, Peer, command, describe_python
from .request import API_KEY, MODEL

PACKAGE_PATH: Final = os.pathsep.join(sys.path[sys.path.index(sysconfig.get_path("purelib")) :])
"""Lets another Python import the packages of this environment."""
NGINX_CONFIG: Final = """\
{user}
worker_processes 1;
worker_rlimit_nofile 16384;
daemon off;
pid {folder}/nginx-{port}.pid;
error_log {folder}/nginx-{port}.log warn;
events {{ worker_connections 8192; }}
http {{
    access_log off;
    client_body_temp_path {folder}/body;
    proxy_temp_path {folder}/proxy;
    fastcgi_temp_path {folder}/fastcgi;
    uwsgi_temp_path {folder}/uwsgi;
    scgi_temp_path {folder}/scgi;
    keepalive_requests 100000000;
    client_max_body_size 0;
    default_type application/json;
    upstream backend {{
        server 127.0.0.1:{backend};
        keepalive 1024;
        keepalive_requests 100000000;
    }}
    server {{
        listen 127.0.0.1:{port} backlog=4096;
        location / {{ {answer} }}
    }}
}}
"""
PROXY: Final = """\
            proxy_pass http://backend;
            proxy_http_version 1.1;
            proxy_set_header Connection "";
            proxy_set_header Host $host;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_buffering off;
            proxy_read_timeout 600s;"""
ANSWER: Final = json.dumps(
    {
        "id": "bench",
        "object": "chat.completion",
        "choices": [
            {"index": 0, "message": {"role": "assistant", "content": "y" * 900}, "finish_reason": "stop"}
        ],
    }
)

LITELLM_ALONE: Final = {
    "LITELLM_LOG": "ERROR",
    "LITELLM_TELEMETRY_DISABLED": "True",
    "LITELLM_LOCAL_ANTHROPIC_BETA_HEADERS": "True",
    "LITELLM_LOCAL_AUTOROUTER_PRESETS": "True",
    "LITELLM_LOCAL_BLOG_POSTS": "True",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    "LITELLM_LOCAL_POLICY_TEMPLATES": "True",
}
"""Keeps it from asking other machines for lists."""


def start_backend(lab: Lab) -> Peer:
    """What answers JSON requests: nginx with a kilobyte from its configuration, cheaper than any proxy."""
    return run_nginx(lab, DIRECT, f"return 200 '{ANSWER}';", backend=1)


def run_nginx(lab: Lab, name: str, answer: str, *, backend: int) -> Peer:
    """One worker, which is what is measured."""
    program, (port,) = lab.program("nginx", "-v"), free_ports(1)
    user = "user root;" if os.geteuid() == 0 else ""  # else the worker can't write into our folder
    config = lab.folder / f"nginx-{port}.conf"
    text = NGINX_CONFIG.format(user=user, folder=lab.folder, port=port, backend=backend, answer=answer)
    config.write_text(text)
    master = lab.start(name, [program, "-p", str(lab.folder), "-c", str(config)], port=port)
    (worker,) = until(master.process.children, what="nginx's worker")
    return Peer(master.name, port, worker)


def start_go(lab: Lab, backend: Peer) -> Peer:
    """Go's ReverseProxy with a large pool of connections."""
    binary, (port,) = lab.folder / "reverse-proxy", free_ports(1)
    if not binary.exists():
        source = Path(__file__).with_name("reverse_proxy.go")
        env = {**os.environ, "CGO_ENABLED": "0", "GOWORK": "off"}
        subprocess.run([lab.program("go", "version"), "build", "-o", binary, source], check=True, env=env)
    return lab.start("go", [str(binary), f"127.0.0.1:{port}", backend.url], port=port)


def start_gateway(lab: Lab, backend: Peer, **environment: str) -> Peer:
    """The gateway with keys, admission, metrics, request ids, its own scaler.

    Its limits are those of the load, since the default of 100 places would answer 429 to 256 connections; it
    drains quickly because many are stopped.
    """
    (port,) = free_ports(1)
    env = {
        "NOCTAYA_BACKEND_URL": backend.url,
        "NOCTAYA_LISTEN_ADDR": f"127.0.0.1:{port}",
        "NOCTAYA_SCALER_LISTEN_ADDR": "127.0.0.1:0",
        "NOCTAYA_CLIENT_API_KEY_FILE": lab.secret_file(),
        "NOCTAYA_MAX_QUEUE": "6000",
        "NOCTAYA_LAME_DUCK": "0s",
        "NOCTAYA_DRAIN_TIMEOUT": "1s",
        "PYTHONPATH": PACKAGE_PATH,
        **environment,
    }
    lab.versions["Python"] = describe_python(lab.python)
    return lab.start(GATEWAY, [lab.python, command("noctaya-gateway")], port=port, env=env)


def start_baseline(lab: Lab, backend: Peer) -> Peer:
    """The gateway of the commit `lab.baseline` with one service, on today's libraries."""
    sources, archive = ("services/gateway/src", "libs/noctaya-api/src"), lab.folder / "baseline.zip"
    repository = Path(__file__).parents[4]
    subprocess.run(["git", "archive", "-o", archive, lab.baseline, *sources], cwd=repository, check=True)
    lab.versions["baseline"] = lab.baseline
    path = os.pathsep.join([*(str(archive / source) for source in sources), PACKAGE_PATH])
    return start_gateway(lab, backend, PYTHONPATH=path)


def start_routed(lab: Lab, backend: Peer, *, sleeping: int = 0, **environment: str) -> Peer:
    """The gateway that finds the service by the request's `model`: one that is awake, and `sleeping` ones."""
    folder = lab.folder / f"services-{sleeping}"
    folder.mkdir(exist_ok=True)
    awake = f"name: awake\nmodels: [{MODEL}]\nbackendEndpoints: 127.0.0.1:{backend.port}\n"
    (folder / "awake.yaml").write_text(awake)
    for number in range(sleeping):
        document = f"name: model-{number}\nmodels: [org/model-{number}]\nbackendEndpoints: []\n"
        (folder / f"{number}.yaml").write_text(document)
    return start_gateway(lab, backend, NOCTAYA_SERVICES_DIR=str(folder), **environment)


def start_litellm(lab: Lab, backend: Peer, *, further: int = 0) -> Peer:
    """LiteLLM's proxy with one worker, for one model and `further` ones."""
    (port,) = free_ports(1)
    engine = {"api_base": f"{backend.url}/v1", "api_key": "none"}
    names = [MODEL, *(f"org/model-{number}" for number in range(further))]
    models = [{"model_name": name, "litellm_params": {"model": f"openai/{name}", **engine}} for name in names]
    config = lab.folder / f"litellm-{port}.json"
    config.write_text(json.dumps({"model_list": models}))
    argv = [lab.program("litellm"), f"--config={config}", "--host=127.0.0.1", f"--port={port}"]
    env = {**LITELLM_ALONE, "LITELLM_MASTER_KEY": API_KEY}
    return lab.start(LITELLM, argv, port=port, env=env)


DIRECT: Final = "direct"
"""What stands behind the proxies, without one."""
NGINX: Final = "nginx"
GATEWAY: Final = "gateway"
GO: Final = "go"
BASELINE: Final = "gateway, baseline"
ROUTED: Final = "gateway, by model"
LITELLM: Final = "litellm"
STARTERS: Final[dict[str, Callable[[Lab, Peer], Peer]]] = {
    NGINX: lambda lab, backend: run_nginx(lab, NGINX, PROXY, backend=backend.port),
    GATEWAY: start_gateway,
    GO: start_go,
    BASELINE: start_baseline,
    ROUTED: start_routed,
    LITELLM: start_litellm,
}


def start_peers(lab: Lab, backend: Peer, names: Iterable[str] = (NGINX, GATEWAY, GO)) -> dict[str, Peer]:
    return {name: STARTERS[name](lab, backend) for name in names}
