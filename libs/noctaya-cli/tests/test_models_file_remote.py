"""Remote models and fallbacks as a models file has them."""

from pathlib import Path

import pytest
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.reading import parse_models_file, settings_here
from noctaya_cli.models.file.remote import read_remote_key

KEY = "sk-Zq7secret"
FILE = """\
models:
  chat:
    source: hf://Qwen/Qwen3-32B
    fallback: hosted      # answers while chat can't
    fallbackAfter: 2s
    requestsToWake: 3
  hosted:
    url: https://api.example.com/v1
    model: qwen3-32b
    keyFile: hosted.key
defaults: {context: 8k, sleepAfter: 10m}
aliases: {cloud: hosted}
"""


def test_a_remote_model_and_a_fallback_are_read(tmp_path: Path) -> None:
    file = parse_models_file(FILE, tmp_path / "f")
    (chat,), (hosted,) = (each.settings for each in file.entries), file.remotes
    assert (chat.fallback, chat.fallback_after, chat.requests_to_wake) == ("hosted", "2s", 3)
    assert (hosted.url, hosted.model) == ("https://api.example.com/v1", "qwen3-32b")
    assert (hosted.key_file, file.aliases, file.warnings) == (
        tmp_path / "hosted.key",
        {"cloud": ("hosted",)},
        (),
    )


def test_a_remote_model_needs_only_its_url() -> None:
    text = "models:\n  chat: {source: hf://a/b, fallback: GPT-4.1}\n  GPT-4.1: {url: 'HTTP://box:8000/v1/'}"
    file = parse_models_file(text, Path("f"))
    (remote,) = file.remotes
    assert (remote.url, remote.model, read_remote_key(remote)) == ("http://box:8000/v1", "GPT-4.1", None)
    assert file.entries[0].settings.fallback == remote.service == "gpt-4-1"
    assert not file.warnings


@pytest.mark.parametrize(
    ("old", "new", "line", "advice"),
    [
        ("model: qwen3-32b", "preload: true", 9, "does not apply to a remote model"),
        ("model: qwen3-32b", "fallback: chat", 9, "does not apply to a remote model"),
        ("model: qwen3-32b", "source: hf://a/b", 9, "either source"),
        ("model: qwen3-32b", "modle: x", 9, "did you mean model?"),
        ("keyFile: hosted.key", f"apiKey: {KEY}", 10, "as keyFile"),
        ("hosted.key", f"\u201c{KEY}\u201d", 10, "typographic quote"),
        ("/v1", f"/v1?key={KEY}", 8, "a key belongs in a file"),
        ("https://", f"https://me:{KEY}@", 8, "a key belongs in a file"),
        ("https://api.example.com/v1", KEY, 8, "must be an http or https URL"),
        ("/v1", "/v1/chat/completions/", 8, "leave out /chat/completions"),
        ("api.example.com/v1", "huggingface.co/Qwen/Qwen3-8B", 8, "use source"),
        pytest.param("/v1", "/v1" * 700, 8, "at most 2048", id="long"),
        ("fallback: hosted", "fallback: hostd", 4, "did you mean hosted?"),
        ("fallback: hosted", "fallback: cloud", 4, "is an alias"),
        ("fallback: hosted", "fallback: Chat", 4, "its own fallback"),
        ("requestsToWake: 3", "task: embed", 4, "an embedder"),
        ("fallback: hosted", "priority: 1", 5, "needs `fallback`"),
        ("2s", "2", 5, "write 2s"),
        ("Wake: 3", "Wake: 0", 6, "a whole number from 1 to 1000"),
        ("context: 8k", "fallback: hosted", 11, "belongs under each model"),
    ],
)
def test_a_mistake_has_its_line_and_never_the_key(old: str, new: str, line: int, advice: str) -> None:
    with pytest.raises(OptionError) as caught:
        parse_models_file(FILE.replace(old, new), Path("f"))
    assert str(caught.value).startswith(f"f:{line}: ")
    assert advice in str(caught.value)
    assert "Zq7" not in str(caught.value)


@pytest.mark.parametrize(("host", "warnings"), [("box", 1), ("localhost", 0), ("[::1]:8000", 0)])
def test_a_key_over_plain_http_to_another_host_gets_a_warning(host: str, warnings: int) -> None:
    file = parse_models_file(FILE.replace("https://api.example.com", f"http://{host}"), Path("f"))
    assert sum("f:8: models.hosted.url: the key goes to" in each for each in file.warnings) == warnings


@pytest.mark.parametrize(
    ("content", "key"),
    [
        (f"\ufeff{KEY}\r\n".encode(), KEY),
        (f"OPENAI_API_KEY={KEY}\r\n".encode("utf-16"), KEY),
        (f"# for work\nexport OPENAI_API_KEY = '{KEY}'  # new\n".encode(), KEY),
        (f"Bearer {KEY}".encode(), KEY),
        (b"c2VjcmV0MQ==", "c2VjcmV0MQ=="),
        (b'TOKEN="c2VjcmV0MTI="', "c2VjcmV0MTI="),
    ],
)
def test_a_key_file_is_read_as_people_save_it(tmp_path: Path, content: bytes, key: str) -> None:
    (tmp_path / "hosted.key").write_bytes(content)
    assert read_remote_key(parse_models_file(FILE, tmp_path / "f").remotes[0]) == key.encode()


@pytest.mark.parametrize("content", [None, "", "OPENAI_API_KEY=", f"A={KEY}\nB={KEY}", f"my key: {KEY}"])
def test_an_unusable_key_file_is_refused_without_its_key(tmp_path: Path, content: str | None) -> None:
    if content is not None:
        (tmp_path / "hosted.key").write_text(content)
    text = FILE.replace("hosted.key", KEY) if content is None else FILE
    with pytest.raises(OptionError) as caught:
        read_remote_key(parse_models_file(text, tmp_path / "f").remotes[0])
    assert "Zq7" not in str(caught.value)


@pytest.mark.parametrize(
    ("own", "expected"),
    [
        ("", (True, "8760h")),
        (", sleepAfter: 1h, preload: false", (False, "1h")),
        (", preload: false", (False, "10m")),
        (", fallback: chat", (False, "10m")),
    ],
)
def test_an_own_fallback_stays_loaded_unless_it_says_otherwise(own: str, expected: tuple[bool, str]) -> None:
    text = f"defaults: {{sleepAfter: 10m}}\nmodels:\n  small: {{source: hf://a/s{own}}}\n"
    file = parse_models_file(text + "  chat: {source: hf://a/b, fallback: small}", Path("f"))
    small = settings_here(file, file.entries[0])
    assert (small.preload, small.sleep_after) == expected


@pytest.mark.parametrize("field", ["baseUrl", "base_url", "api_base"])
def test_each_field_of_another_program_gets_one_error(field: str) -> None:
    text = FILE.replace("url:", f"{field}:").replace("/v1", f"/v1?key={KEY}")
    with pytest.raises(OptionError) as caught:
        parse_models_file(text.replace("keyFile: hosted.key", f"apiKey: {KEY}"), Path("f"))
    url, key = str(caught.value).splitlines()
    assert url == f"f:8: models.hosted.{field}: unknown field; use url"
    assert key.endswith("as keyFile")
    assert KEY not in key
