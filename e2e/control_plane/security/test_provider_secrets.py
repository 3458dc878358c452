"""A provider repeats its key in every answer. No command, log, file or answer of Noctaya has that key."""

import json
from pathlib import Path

import httpx
from noctaya_kit import Handler, LocalServer, json_lines, until

from .canaries import files_below, leaks
from .programs import Program
from .test_embedded_secrets import arguments_of, family

SECRETS = {
    "provider's key": "canary-provider-key-3c59dc048e885024",
    "wrong provider's key": "canary-wrong-key-a87ff679a2f3e71d",
}
STATUSES = {200: 200, 400: 400, 429: 429, 500: 500, 307: 502, 401: 502}
"""What the provider answers, and what the client then gets."""
VERBOSE = ("--logs", "--gateway-env=NOCTAYA_LOG_LEVEL=debug", "--gateway-env=NOCTAYA_ACCESS_LOG=all")


class Provider(Handler):
    """Answers a completion with the status that is its prompt."""

    def do_GET(self) -> None:
        self.answer(200 if self.headers["Authorization"].endswith(SECRETS["provider's key"]) else 401)

    def do_POST(self) -> None:
        self.answer(int(json.loads(self.rfile.read(int(self.headers["Content-Length"])))["prompt"]))

    def answer(self, status: int) -> None:
        key = self.headers["Authorization"].removeprefix("Bearer ")
        self.send_response(status, key)
        for name in ("Content-Type", "Location", "X-Request-Id"):
            self.send_header(name, key)
        self.end_headers()
        self.wfile.write(json.dumps({"data": [{"id": "large"}], "error": {"message": key}}).encode())


def test_a_providers_key_is_written_nowhere(tmp_path: Path) -> None:
    (home := tmp_path / "home").mkdir()
    key_file, events = tmp_path / "hosted.key", home / "events"
    places: dict[str, str | bytes] = {}

    def command(*words: str) -> int:
        with Program("noctaya", *words, env={}, folder=home) as program:
            return program.end()

    with LocalServer(Provider) as provider:
        for name, code in (("wrong provider's key", 1), ("provider's key", 0)):
            key_file.write_text(SECRETS[name])
            assert command("add", f"{provider.url}/v1", "--name=hosted", f"--key-file={key_file}") == code
        assert command("run", "--dry-run") == 0
        with Program(
            "noctaya", "run", "--port=0", f"--events={events}", *VERBOSE, env={}, folder=home
        ) as run:
            url = until(lambda: next((each["url"] for each in json_lines(events) if each.get("url")), None))
            with httpx.Client(base_url=url.removesuffix("/v1"), trust_env=False, timeout=60) as client:
                for given, expected in STATUSES.items():
                    answer = client.post("/v1/completions", json={"model": "hosted", "prompt": str(given)})
                    assert answer.status_code == expected, answer.text
                    places[f"answer {given}"] = f"{answer.reason_phrase} {answer.headers.raw} {answer.text}"
                for path in ("/v1/models", "/metrics", "/noctaya/services"):
                    places[path] = client.get(path).raise_for_status().text
            assert command("explain", "hosted", "--local", "--output=json") in {0, 1}
            places |= {f"arguments of process {pid}": arguments_of(pid) for pid in family(run.process.pid)}
            places |= {f"{name} during the run": content for name, content in files_below(home).items()}
            assert run.end(stop=True) == 0
    assert '"level": "debug"' in run.output
    assert not leaks(SECRETS, places | files_below(home))
