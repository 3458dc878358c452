"""Another system's cold start, played by a server that takes its time."""

import threading
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from noctaya_bench.__main__ import main
from noctaya_bench.another import Another

DELAY = 0.2


class Sleeper(BaseHTTPRequestHandler):
    """Answers after a while, as a model that has to start."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(DELAY)
        known = self.headers["Host"] == "chat.example"
        self.send_response(200 if known else 404)
        self.end_headers()
        self.wfile.write(b"data: [DONE]" if known else b"no such model")

    def log_message(self, format: str, *args: Any) -> None:
        pass


class Cluster:
    """An API server that knows one Deployment, which has a replica for two more looks."""

    def __init__(self) -> None:
        self.replicas = [2, 1, 0]

    def get(self, path: str) -> dict[str, Any]:
        assert path == "/apis/apps/v1/namespaces/other/deployments/chat"
        left = self.replicas.pop(0) if len(self.replicas) > 1 else self.replicas[0]
        return {"spec": {"replicas": left}, "status": {}}


@pytest.fixture
def url() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Sleeper) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/v1/chat/completions"
        server.shutdown()
        thread.join()


def test_it_is_asked_at_zero_replicas_and_timed_to_its_first_byte(url: str) -> None:
    cluster: Any = Cluster()
    another = Another(url=url, deployment="other/chat", host="chat.example")
    assert another.cold_start(cluster) >= DELAY
    assert cluster.replicas == [0]


def test_an_error_is_no_measurement(url: str) -> None:
    cluster: Any = Cluster()
    with pytest.raises(RuntimeError, match="answered 404: no such model"):
        Another(url=url, deployment="other/chat").cold_start(cluster)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (["cold", "--url", "http://a"], "takes the subject cold, --url and --deployment"),
        (["cluster", "--url", "http://a", "--deployment", "a/b"], "takes the subject cold"),
        (["cold", "--url", "http://a", "--deployment", "b"], "expected NAMESPACE/NAME"),
        (["swap", "--url", "http://a", "--deployment", "a/b"], "or swap and --url"),
        (["swap", "--url", "a"], "expected http://"),
        (["cold", "--url", "a", "--deployment", "a/b"], "expected http://"),
    ],
)
def test_half_a_system_is_refused(
    arguments: list[str], reason: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(arguments)
    assert reason in capsys.readouterr().err
