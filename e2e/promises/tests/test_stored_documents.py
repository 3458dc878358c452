"""Today's gateway serves the documents that the operator of commit 70e6642a wrote for an LLMGateway."""

from __future__ import annotations

import base64
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
import yaml
from noctaya_kit import Child, free_ports
from noctaya_kit.child import start_server

STORED = Path(__file__).parents[1] / "stored/gateway.yaml"
SHARED_KEY = "sk-shared-0123456789abcdef0123456789"
OWN_KEY = "sk-own-0123456789abcdef0123456789abc"


def mount(folder: Path, engine: httpx.URL) -> None:
    """Write the ConfigMaps and Secrets as a kubelet does. Only paths and addresses are replaced."""
    text = STORED.read_text().replace("NAMESPACE", "team").replace("/var/run/noctaya", str(folder))
    text = text.replace("239.255.0.6", engine.host)
    for name in ("chat", "code"):
        text = text.replace(f"{name}-pods.team.svc:8000", f"{engine.host}:{engine.port}")
    files: dict[Path, bytes] = {}
    for obj in yaml.safe_load_all(text):
        for key, value in obj.get("data", {}).items():
            if obj["kind"] == "ConfigMap":
                files[folder / "services" / key] = value.encode()
            else:
                files[folder / "keys" / obj["metadata"]["name"] / key] = base64.b64decode(value)
    for path, content in files.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def serve(
    stack: ExitStack, folder: Path, program: str, health: str, *arguments: str, **env: str
) -> httpx.Client:
    """Start a server and return its client. `{port}` in an argument or variable is a free port."""
    client = stack.enter_context(httpx.Client(trust_env=False, timeout=60))

    def start() -> Child:
        (port,) = free_ports(1)
        client.base_url = f"http://127.0.0.1:{port}"
        argv = [Path(sys.executable).with_name(program), *(each.format(port=port) for each in arguments)]
        variables = {name: value.format(port=port) for name, value in env.items()}
        return Child(program, argv, log=folder / f"{program}.log", env=variables)

    stack.callback(start_server(start, lambda: client.get(health)).kill)
    return client


@pytest.fixture(scope="module")
def gateway(tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx.Client]:
    folder = tmp_path_factory.mktemp("stored")
    with ExitStack() as stack:
        listen = "--host=127.0.0.1", "--port={port}"
        engine = serve(stack, folder, "noctaya-model-stub", "/health", *listen, STUB_TOKEN_DELAY="0s")
        mount(folder, engine.base_url)
        yield serve(
            stack,
            folder,
            "noctaya-gateway",
            "/readyz",
            NOCTAYA_SERVICES_DIR=str(folder / "services"),
            NOCTAYA_LISTEN_ADDR="127.0.0.1:{port}",
            NOCTAYA_SCALER_LISTEN_ADDR="127.0.0.1:0",
        )


def ask(gateway: httpx.Client, model: str, key: str, **headers: str) -> httpx.Response:
    headers |= {"authorization": f"Bearer {key}"} if key else {}
    body = {"model": model, "messages": [{"role": "user", "content": "Hello"}]}
    return gateway.post("/v1/chat/completions", json=body, headers=headers)


def test_names_aliases_and_hosts_lead_to_their_service_with_its_key(gateway: httpx.Client) -> None:
    answers = [
        ask(gateway, "chat", SHARED_KEY),
        ask(gateway, "gpt-4o", SHARED_KEY),
        ask(gateway, "code", OWN_KEY),
        ask(gateway, "any", OWN_KEY, host="code.team.svc"),
    ]
    assert [answer.status_code for answer in answers] == [200] * 4
    assert all(answer.json()["choices"] for answer in answers)
    assert answers[0].headers["x-ratelimit-limit-requests"] == "600"


def test_no_member_answers_without_its_key(gateway: httpx.Client) -> None:
    for model, others_key in (("chat", OWN_KEY), ("gpt-4o", OWN_KEY), ("code", SHARED_KEY)):
        assert ask(gateway, model, "").status_code == 401
        assert ask(gateway, model, others_key).status_code == 404  # a key does not reveal others' models
    for name in ("chat", "code"):
        assert ask(gateway, name, "", host=f"{name}.team.svc").status_code == 401


def test_the_revisions_of_the_documents_are_reported(gateway: httpx.Client) -> None:
    revisions = gateway.get("/noctaya/services").json()["revisions"]
    assert revisions == {"services-8": "8a12a27bf521a360", "services-10": "fcc1d84bfab92811"}
