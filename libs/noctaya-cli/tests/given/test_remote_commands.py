"""`add`, `remove`, `validate` and `run` with a remote model, whose server is on loopback."""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

import httpx
import pytest
from noctaya_cli.control.file.following import runs_of
from noctaya_cli.models.file.reading import default_path, read_models_file
from noctaya_kit import until
from noctaya_kit.local_server import Handler, LocalServer

from .conftest import Host
from .test_file_commands import machine as machine  # noqa: PLC0414 - a fixture
from .test_file_commands import noctaya, serving

KEY = "sk-Zq7secret0123456789"


@dataclass
class Provider:
    url: str = ""
    key: str = KEY
    asked: list[str] = field(default_factory=list)


@pytest.fixture
def provider(host: Host) -> Iterator[Provider]:
    found = Provider()
    host.write("hosted.key", f"\ufeffOPENAI_API_KEY={KEY}\r\n".encode())

    class Api(Handler):
        def do_GET(self) -> None:
            self.answer({"data": [{"id": "big-model"}, {"id": "other"}]})

        def do_POST(self) -> None:
            self.answer({"asked": json.loads(self.rfile.read(int(self.headers["Content-Length"])))["model"]})

        def answer(self, body: object) -> None:
            found.asked.append(f"{self.command} {self.path}")
            if self.path.startswith("/old"):
                self.send_response(307)
                self.send_header("Location", "/v1/models")
                self.end_headers()
            elif not self.path.startswith("/v1"):
                self.reply(404)
            elif (sent := self.headers["Authorization"]) != f"Bearer {found.key}":
                self.reply(401, f"wrong key: {sent}".encode())
            else:
                self.reply(200, json.dumps(body).encode())

    with LocalServer(Api) as server:
        found.url = server.url
        yield found


def test_a_remote_model_is_added_used_as_a_fallback_and_removed(host: Host, provider: Provider) -> None:
    assert "hosted was added" in noctaya(
        f"add {provider.url}/v1/ --name hosted --model other --key-file hosted.key"
    )
    assert provider.asked == ["GET /v1/models"]
    assert "is already in" in noctaya("pull hosted")
    assert "hosted was changed in" in noctaya("add HOSTED --model big-model")
    (remote,) = read_models_file(default_path()).remotes
    assert (remote.url, remote.model) == (f"{provider.url}/v1", "big-model")
    assert remote.key_file == host.folder / "hosted.key"
    assert "--replace" in noctaya("add a.gguf --name hosted", code=1)
    assert "warning: it has no fallback" not in noctaya("add a.gguf --name chat --fallback hosted")
    assert "--replace" in noctaya(
        f"add {provider.url}/v1 --name chat --model other --key-file hosted.key", code=1
    )
    assert "fallback: hosted" in noctaya(f"validate {default_path()}")
    host.write("hosted.key", b"")
    assert "holds no key" in noctaya(f"validate {default_path()}", code=1)
    assert "chat has no fallback any more" in noctaya("remove hosted")
    assert "hosted" not in default_path().read_text().partition("\n")[2]


@pytest.mark.parametrize(
    ("words", "advice", "requests"),
    [
        ("/v1 --model other", "asks for a key", 1),
        ("/v1 --model other --key-file wrong.key", "refuses the key", 1),
        ("/v1 --model big-modl --key-file hosted.key", "did you mean big-model?", 1),
        ("/v1 --key-file hosted.key", "as --model", 1),
        ("/old --model other --key-file hosted.key", "no redirect is followed", 1),
        (" --model other --key-file hosted.key", "often ends in /v1", 1),
        (f"/v1 --model other --key-file {KEY}", "the key file does not exist", 0),
        (f"/v1?key={KEY} --model other", "--key-file names", 0),
        ("/v1 --model other --memory 8Gi", "takes only", 0),
        ("/v1 --model other --context much", "--context: expected a number of tokens", 0),
        (
            "/openai/deployments/d/chat/completions?api-version=2025-01-01",
            "use https://127.0.0.1/openai/v1,",
            0,
        ),
    ],
)
def test_a_failed_check_adds_nothing_and_shows_no_key(
    host: Host, provider: Provider, words: str, advice: str, requests: int
) -> None:
    host.write("wrong.key", b"sk-Zq7wrong")
    said = noctaya(f"add {provider.url}{words}", code=1)
    assert advice in said
    assert "Zq7" not in said
    assert (len(provider.asked), default_path().exists()) == (requests, False)


def test_a_run_without_an_engine_serves_remote_models_and_follows_their_keys(
    host: Host, provider: Provider
) -> None:
    for program in (host.folder / "bin").iterdir():
        program.unlink()
    noctaya(f"add {provider.url}/v1 --name hosted --model other --key-file hosted.key")
    with serving() as output, httpx.Client(trust_env=False, timeout=60) as client:
        url = until(lambda: next((run.state.url for run in runs_of(default_path())), ""))

        def ask(model: str) -> httpx.Response:
            return client.post(f"{url}/chat/completions", json={"model": model})

        assert ask("hosted").json() == {"asked": "other"}
        assert "hosted was changed in" in noctaya("add hosted --context 128k")
        until(lambda: client.get(f"{url}/models/hosted").json().get("context_length") == 131072)
        assert "is already in" in noctaya("add hosted --context 131072")
        provider.key = "sk-Zq7rotated0123456789"
        host.write("hosted.key", provider.key.encode())
        assert ask("hosted").status_code == 200
        assert f"it is served at {url}" in noctaya(
            f"add {provider.url}/v1 --model big-model --key-file hosted.key"
        )
        assert ask("big-model").json() == {"asked": "big-model"}
        assert "the run no longer serves hosted" in noctaya("remove hosted")
        assert ask("hosted").status_code == 404
        (run,) = runs_of(default_path())
        assert [each.name for each in run.state.remotes] == ["big-model"]
        for file in filter(Path.is_file, run.directory.rglob("*")):
            with suppress(FileNotFoundError):  # the run renames its drafts
                # One file holds random bytes, in which three letters turn up by chance.
                assert b"Zq7secret" not in file.read_bytes(), file
                assert b"Zq7rotated" not in file.read_bytes(), file
    said = output.read_text()
    assert "hosted: note: a remote model: other at" in said
    assert "Zq7" not in said
