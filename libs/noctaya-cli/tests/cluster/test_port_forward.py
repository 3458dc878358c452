"""Commands reach a gateway by a port-forward where the API server's proxy can't."""

import json
import os
import socket
import ssl
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from threading import Event
from urllib.parse import urlsplit

import pytest
import trustme
import yaml
from noctaya_cli.cluster import pod_port
from noctaya_cli.cluster.access import Cluster, connect
from noctaya_cli.cluster.pod_port import PodGateway
from noctaya_cli.cluster.route_memory import REMEMBERED, Route
from noctaya_cli.errors import ClusterError, Unreachable
from noctaya_cli.gateway_client import METRICS, Page
from noctaya_cli.main import app
from noctaya_kit import Handler, LocalServer
from noctaya_kit.socks_proxy import socks_proxy
from typer.testing import CliRunner

from . import objects
from .fake_api import FakeApi

OVER_HTTP = True
CHAT = "/v1/chat/completions"


class Gateway(LocalServer):
    """Streams two pieces, the second after `go_on`. Hangs up on a request that says so."""

    def __init__(self) -> None:
        self.posts: list[dict[str, str]] = []
        self.go_on = Event()
        self.abandoned = Event()
        gateway = self

        class GatewayHandler(Handler):
            def do_GET(self) -> None:
                self.reply(200, objects.metrics().encode())

            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                gateway.posts.append({**body, **dict(self.headers.items())})
                if "hang_up" in body:
                    return
                self.wfile.write(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n")
                if "endless" in body:
                    self.rfile.read()
                    gateway.abandoned.set()
                elif gateway.go_on.wait(30):
                    self.wfile.write(b"3\r\ntwo\r\n0\r\n\r\n")

        super().__init__(GatewayHandler)


@pytest.fixture
def gateway(api: FakeApi) -> Iterator[Gateway]:
    with Gateway() as server:
        api.proxy = "refused"
        api.forward_to = urlsplit(server.url).port
        yield server


def client(cluster: Cluster, name: str = "chat-gateway-1") -> PodGateway:
    pod = objects.gateway_pod()
    pod["metadata"]["name"] = name
    return PodGateway(cluster, pod)


def proxied(api: FakeApi) -> list[str]:
    return [method for method, path in api.seen if "/proxy/" in path]


def test_status_shows_the_same_numbers_by_either_way(api: FakeApi, gateway: Gateway, tmp_path: Path) -> None:
    command = ["status", "-o", "json", "--kubeconfig", str(api.kubeconfig(tmp_path))]
    (row,) = json.loads(CliRunner().invoke(app, command).stdout)
    assert (row["demand"], row["queue"]) == (0, 0)
    api.proxy = "open"
    api.seen.clear()
    assert json.loads(CliRunner().invoke(app, command).stdout) == [row]
    assert not any("portforward" in path for _, path in api.seen)


@pytest.mark.parametrize("command", ["status", "explain chat", "usage", "doctor", "chat chat hello"])
def test_without_a_way_the_right_and_the_rule_are_named(api: FakeApi, tmp_path: Path, command: str) -> None:
    api.proxy = "refused"
    result = CliRunner().invoke(app, [*command.split(), "--kubeconfig", str(api.kubeconfig(tmp_path))])
    said = " ".join(result.output.split())
    assert "get and create pods/portforward in namespace models, or a rule in the NetworkPolicies" in said
    assert "connection refused" not in said
    assert "clients can't reach it" not in said


def test_a_firewall_is_waited_for_once(
    api: FakeApi, gateway: Gateway, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pod_port, "PROXY_TIMEOUT", 0.05)
    api.proxy = "dropped"
    for name in "abca":
        assert client(cluster, name).read(METRICS).text == objects.metrics()
    assert len(proxied(api)) <= 1


def test_a_slow_proxy_still_serves_a_user_without_port_forward(
    api: FakeApi, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pod_port, "PROXY_TIMEOUT", 0.05)
    api.proxy = "dropped"
    answer = api.answer

    def recovering(method: str, target: str, body: objects.Object) -> tuple[int, str | objects.Object]:
        if "portforward" in target:
            api.proxy = "open"
        return answer(method, target, body)

    monkeypatch.setattr(api, "answer", recovering)
    assert client(cluster).read(METRICS).text == objects.metrics()


def test_a_silent_way_is_left_alone_for_a_while() -> None:
    now = 0.0
    route = Route(lambda: now)
    route.note_silence("a")
    assert (route.is_silent("a"), route.is_silent("d")) == (True, False)
    route.note_silence("b")
    route.note_silence("c")
    assert route.is_silent("d")
    route.has_worked = True
    assert not route.is_silent("d")
    now += REMEMBERED
    assert not route.is_silent("a")


@pytest.mark.parametrize("proxy", ["refused", "dropped", "forbidden"])
def test_a_large_request_is_sent_once_and_its_answer_streams(
    api: FakeApi, gateway: Gateway, cluster: Cluster, monkeypatch: pytest.MonkeyPatch, proxy: str
) -> None:
    if proxy == "dropped":
        monkeypatch.setattr(pod_port, "PROXY_TIMEOUT", 0.05)
        api.proxy = "dropped"
    elif proxy == "forbidden":
        api.forbidden.add("/proxy/")
    chunks = client(cluster).post(CHAT, {"prompt": "x" * 300_000}, {"x-api-key": "k"}, 30)
    assert next(chunks) == b"one"
    gateway.go_on.set()
    assert list(chunks) == [b"two"]
    (post,) = gateway.posts
    assert (len(post["prompt"]), post["x-api-key"]) == (300_000, "k")
    assert "Authorization" not in post
    assert proxy == "forbidden" or "POST" not in proxied(api)


def test_a_request_that_fails_is_not_sent_again(api: FakeApi, gateway: Gateway, cluster: Cluster) -> None:
    with pytest.raises(ClusterError, match="no whole answer"):
        list(client(cluster).post(CHAT, {"hang_up": True}, {}, 30))
    assert len(gateway.posts) == 1
    assert "POST" not in proxied(api)


def test_an_abandoned_answer_closes_its_connection(gateway: Gateway, cluster: Cluster) -> None:
    chunks = client(cluster).post(CHAT, {"endless": True}, {}, 30)
    next(chunks)
    chunks.close()
    assert gateway.abandoned.wait(30)


def test_a_page_is_limited_as_through_the_proxy(gateway: Gateway, cluster: Cluster) -> None:
    with pytest.raises(ClusterError, match="is larger than"):
        client(cluster).read(Page("/metrics", bytes, largest=10))


def test_a_closed_port_is_named(api: FakeApi, cluster: Cluster) -> None:
    api.proxy = "refused"
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        api.forward_to = bound.getsockname()[1]
        with pytest.raises(Unreachable, match="nothing listens on port 8080 in the Pod"):
            client(cluster).read(METRICS)


def test_a_port_forward_uses_the_certificate_the_plugin_and_the_proxy_url(
    gateway: Gateway, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    authority, tls = trustme.CA(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(tls)
    authority.configure_trust(tls)
    tls.verify_mode = ssl.CERT_REQUIRED
    own = authority.issue_cert("u")
    authority.cert_pem.write_to_path(tmp_path / "ca.pem")
    version = "client.authentication.k8s.io/v1"
    own.private_key_and_cert_chain_pem.write_to_path(tmp_path / "own.pem")
    credential = json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": {"token": "t0ken"}})
    with FakeApi(tls) as api, socks_proxy() as (address, hosts):
        api.proxy = "refused"
        api.forward_to = urlsplit(gateway.url).port
        file = api.kubeconfig(tmp_path)
        config = yaml.safe_load(file.read_text())
        config["clusters"][0]["cluster"] |= {
            "certificate-authority": "ca.pem",
            "proxy-url": f"socks5://{address}",
        }
        config["users"][0]["user"] = {
            "client-certificate": "own.pem",
            "client-key": "own.pem",
            "exec": {"apiVersion": version, "command": "echo", "args": [credential]},
        }
        file.write_text(yaml.safe_dump(config))
        assert client(connect(file, None)).read(METRICS).text == objects.metrics()
    assert len(hosts) == 2


def test_the_websocket_library_is_not_imported_at_the_start() -> None:
    code = "import sys, noctaya_cli.gateway_client; sys.exit('websocket' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True)
