"""`noctaya keys` on one machine."""

import json
import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from noctaya_cli.commands.keys import app
from noctaya_cli.control import local_keys
from noctaya_cli.local.directory.runs import Run, RunState
from noctaya_cli.models.file.key_file import MAX_BYTES, keys_in, new_key, with_key, without_key
from noctaya_cli.models.file.reading import default_path, read_models_file
from noctaya_service.keys.key_file import ClientKey, KeyLimits, KeyLine, digest_of, parse_keys
from typer.testing import CliRunner, Result


@pytest.fixture(autouse=True)
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "noctaya").mkdir()
    monkeypatch.chdir(tmp_path / "noctaya")
    return tmp_path / "noctaya" / "keys.txt"


def keys(*words: str, code: int = 0) -> Result:
    result = CliRunner().invoke(app, words, catch_exceptions=False)
    assert result.exit_code == code, result.output
    assert not re.search("sk-[0-9a-f]{48}", result.stderr if words[0] == "add" else result.output)
    return result


def accepted(content: bytes, key: str) -> ClientKey | None:
    return parse_keys(content).find(digest_of(key.strip().encode()))


def test_a_key_is_printed_once_and_stored_privately(file: Path) -> None:
    key = keys("add", "ann", "--rpm=1", "--concurrent=2", "--tpm=3", "--admin").stdout
    assert re.fullmatch("sk-[0-9a-f]{48}\n", key)
    assert read_models_file(default_path()).keys == file
    assert file.stat().st_mode & 0o777 == 0o600
    assert accepted(file.read_bytes(), key) == ClientKey("ann", KeyLimits(1, 2, 3), admin=True)
    assert keys("list").stdout.split()[5:] == ["ann", "1", "3", "2", "yes"]
    assert json.loads(keys("list", "-ojson").stdout)["keys"] == [
        {"name": "ann", "rpm": 1, "tpm": 3, "concurrent": 2, "admin": True}
    ]


def test_the_last_revocation_leaves_a_valid_file_that_admits_nobody(file: Path) -> None:
    key = keys("add", "ann").stdout
    assert "last key" in keys("revoke", "ann").stderr
    assert accepted(file.read_bytes(), key) is None
    assert not parse_keys(file.read_bytes()).errors
    assert not keys("list").stdout
    assert keys("add", "ann").stdout != key
    assert list(parse_keys(file.read_bytes()).by_name) == ["ann"]


def test_a_linked_file_is_tightened_and_its_mistakes_are_named(file: Path) -> None:
    file.write_text(f"{new_key()} rmp=3")
    file.chmod(0o664)
    Path("link").symlink_to(file)
    assert "line 1" in keys("add", "ann", "--api-key-file=link").stderr
    assert list(keys_in(file.read_bytes()).by_name) == ["key-1", "ann"]
    assert file.stat().st_mode & 0o777 == 0o600
    assert not default_path().exists()


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "cp1252"])
def test_other_lines_and_the_encoding_stay(encoding: str, end: str) -> None:
    rest = f"# Zoë{end}{end}  two\tname=bob # web{end}"
    content = with_key(
        f"one name=ann{end}{rest}".encode(encoding), "new", KeyLine("cy", 0, None, admin=False)
    )
    assert without_key(content, "ann") == f"{rest}new name=cy rpm=0{end}".encode(encoding)


def test_revoking_takes_every_copy_and_renumbers_nobody() -> None:
    content = b"first\na name=ann\nb name=ann rmp=1\na name=copy\nlast rpm=2 # web\n"
    assert without_key(content, "ann") == b"first\nlast name=key-5 rpm=2 # web\n"


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        (["add", "ann"], 1, "already a key"),
        (["add", "x admin=true"], 2, "1 to 63"),
        (["add", "noctaya-locked"], 2, "reserved"),
        (["add", "x", "--rpm=1000001"], 2, "at most"),
        (["add", "x", "--file=typo.yaml"], 1, "No such file"),
        (["add", "x", "--file=models.yaml", "-nteam"], 2, "only one"),
        (["add", "x", "--api-key-file=models.yaml"], 1, "look like a key file"),
        (["add", "x", "--api-key-file=."], 1, "regular file"),
        (["add", "x", "--api-key-file=large"], 1, "1 MiB"),
        (["revoke", "anne"], 1, "did you mean ann?"),
        (["revoke", "sk-" + "0" * 48], 1, "no key has this name"),
    ],
)
def test_a_refusal_changes_nothing(words: list[str], code: int, message: str) -> None:
    keys("add", "ann")
    Path("large").write_bytes(b"#" * (MAX_BYTES + 1))
    before = {path: path.read_bytes() for path in Path().iterdir()}
    result = keys(*words, code=code)
    assert message in result.stderr
    assert not result.stdout
    assert {path: path.read_bytes() for path in Path().iterdir()} == before


def test_simultaneous_additions_lose_no_key(file: Path) -> None:
    def add(number: int) -> None:
        store = local_keys.LocalKeys(models_file=None, key_file=None)
        store.add(new_key(), KeyLine(f"user{number}", None, None, admin=False))

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(add, range(24)))
    assert len(keys_in(file.read_bytes()).lines) == 24


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"key_file": "keys.txt"}, "accepts only the keys that are in the key file now"),
        ({"key_file": "other.txt"}, "has other keys"),
        ({"models_file": "models.yaml", "edit_refusal": "why"}, "is still open without a key: why"),
        ({}, "stays open"),
    ],
)
def test_each_run_is_reported(fields: dict[str, str], message: str, monkeypatch: pytest.MonkeyPatch) -> None:
    state = RunState(pid=7, born="", url="", services=(), **fields)
    monkeypatch.setattr(local_keys, "read_runs", lambda: [Run(directory=Path(), state=state, live=True)])
    monkeypatch.setattr(local_keys, "RELOAD_TIMEOUT", 0)
    result = keys("add", "ann", code=int("still open" in message))
    assert f"run 7 {message}" in result.stderr
    assert result.stdout.startswith("sk-")


def test_the_commands_agree_after_an_add_that_was_killed_between_its_writes(file: Path) -> None:
    default_path().write_text("models:\n")
    file.write_text(f"{new_key()} name=ann\n")
    assert "revoke it" in keys("add", "ann", code=1).stderr
    listed = keys("list")
    assert "ann" in listed.stdout
    assert "asks for no key" in listed.stderr
    assert "every request is refused" not in keys("revoke", "ann").stderr
    keys("add", "ann")
    assert read_models_file(default_path()).keys == file


def test_a_new_key_replaces_keys_none(file: Path) -> None:
    default_path().write_text("keys: none # for now\n")
    keys("add", "ann")
    assert default_path().read_text() == f"keys: {file.name} # for now\n"


@pytest.mark.parametrize(
    ("word", "advice"),
    [
        ("OPENAI_API_KEY=sk-0123456789", "NAME= before it"),
        ("sk-a,sk-b", "one key on each line"),
        ('"sk-0123456789abcdef"', "quotes"),
        ("a2V5c2tleXNrZXlzKey0w==", ""),
    ],
)
def test_a_pasted_word_stays_one_key_and_gets_a_warning(file: Path, word: str, advice: str) -> None:
    file.write_text(word)
    said = keys("list", "--api-key-file=keys.txt").stderr
    assert advice in said
    assert ("line 1" in said) == bool(advice)
    assert accepted(file.read_bytes(), word)
