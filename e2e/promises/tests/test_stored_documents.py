"""Today's gateway serves the documents that the operators of releases wrote for an LLMGateway."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import httpx
import pytest
import yaml
from noctaya_kit import free_ports
from noctaya_promises.servers import serve, serve_provider, serve_stub

STORED = Path(__file__).parents[1] / "stored/gateway.yaml"
WITH_FALLBACK = STORED.parent / "b89481d3/gateway.yaml"
WITH_REPLICAS = STORED.parent / "3134a243/gateway.yaml"
WITH_LABELS = STORED.parent / "7b2340cf/gateway.yaml"
WITH_UPDATES = STORED.parent / "dd57bbe9/gateway.yaml"
WITH_VARIANTS = STORED.parent / "1cb7b655/gateway.yaml"
WITH_COPIES = STORED.parent / "37efa8a7/gateway.yaml"
SHARED_KEY = "sk-shared-0123456789abcdef0123456789"
OWN_KEY = "sk-own-0123456789abcdef0123456789abc"


def mount(folder: Path, text: str, engine: httpx.URL) -> None:
    """Write the ConfigMaps and Secrets as a kubelet does. Only paths and addresses are replaced."""
    text = text.replace("NAMESPACE", "team").replace("/var/run/noctaya", str(folder))
    text = re.sub(r"[\w-]+-(pods|backend)\.team\.svc:\d+", f"{engine.host}:{engine.port}", text)
    text = re.sub(r"239\.255\.0\.\d+", engine.host, text)  # the Pods' addresses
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


def serve_gateway(stack: ExitStack, folder: Path) -> httpx.Client:
    return serve(
        stack,
        folder,
        "noctaya-gateway",
        "/readyz",
        NOCTAYA_SERVICES_DIR=str(folder / "services"),
        NOCTAYA_LISTEN_ADDR="127.0.0.1:{port}",
        NOCTAYA_SCALER_LISTEN_ADDR="127.0.0.1:0",
    )


@pytest.fixture(scope="module")
def gateway(tmp_path_factory: pytest.TempPathFactory) -> Iterator[httpx.Client]:
    folder = tmp_path_factory.mktemp("stored")
    with ExitStack() as stack:
        engine = serve_stub(stack, folder)
        mount(folder, STORED.read_text(), engine)
        yield serve_gateway(stack, folder)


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


def test_a_remote_model_gets_its_key_and_answers_as_a_fallback(tmp_path: Path) -> None:
    key = WITH_FALLBACK.with_name("keys.txt").read_text().split()[0]
    with ExitStack() as stack:
        text = WITH_FALLBACK.read_text().replace("https://api.example.com", serve_provider(stack, tmp_path))
        (closed,) = free_ports(1)
        mount(tmp_path, text, httpx.URL(f"http://127.0.0.1:{closed}"))
        gateway = serve_gateway(stack, tmp_path)
        assert [ask(gateway, "hosted", each).status_code for each in (key, "")] == [200, 401]
        for model in ("chat", "org/a"):
            answer = ask(gateway, model, key)
            assert (answer.status_code, answer.headers["x-noctaya-service"]) == (200, "team/hosted")
        listed = gateway.get("/v1/models", headers={"authorization": f"Bearer {key}"}).json()["data"]
    assert {each["id"] for each in listed} == {"chat", "code", "hosted", "gpt", "org/a", "org/b"}


@pytest.mark.parametrize(
    ("file", "models", "expected"),
    [
        (
            WITH_REPLICAS,
            ["chat", "code", "plain-vllm", "plain-llama"],
            {"chat": 8, "code": 2, "plain-llama": 1},
        ),
        pytest.param(WITH_LABELS, ["chat", "code"], {"code": 1}, marks=pytest.mark.release),
        (WITH_UPDATES, ["chat", "code", "idle"], {"code": 1}),
        (WITH_COPIES, ["chat", "code", "plain"], {"code": 1}),
    ],
    ids=["replicas", "priorities and spare slots", "updates", "copies"],
)
def test_each_model_answers_and_has_its_stored_concurrency(
    tmp_path: Path, file: Path, models: list[str], expected: dict[str, int]
) -> None:
    key = file.with_name("keys.txt").read_text().split()[0]
    with ExitStack() as stack:
        mount(tmp_path, file.read_text(), serve_stub(stack, tmp_path))
        gateway = serve_gateway(stack, tmp_path)
        for model in models:
            assert ask(gateway, model, key, **{"x-noctaya-fallback": "off"}).status_code == 200
        listed = gateway.get("/noctaya/services", headers={"authorization": f"Bearer {key}"}).json()
    rooms = {each["name"]: each.get("room") for each in listed["services"]}
    assert rooms.items() >= expected.items()


def test_variants_keep_their_parameters_and_a_key_its_limit(tmp_path: Path) -> None:
    _, limited = re.findall(r"sk-\w+", WITH_VARIANTS.with_name("keys.txt").read_text())
    with ExitStack() as stack:
        mount(tmp_path, WITH_VARIANTS.read_text(), serve_stub(stack, tmp_path))
        gateway = serve_gateway(stack, tmp_path)
        assert ask(gateway, "fast", limited).json()["usage"]["completion_tokens"] == 1
        assert ask(gateway, "chat", limited).status_code == 404
        listed = gateway.get("/v1/models", headers={"authorization": f"Bearer {limited}"}).json()["data"]
    assert {each["id"] for each in listed} == {"sql", "fast"}
