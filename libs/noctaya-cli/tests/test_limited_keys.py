"""`noctaya keys add --models`, and the line that it writes."""

import json
from pathlib import Path

import pytest
from noctaya_cli.models.file.key_file import merged
from noctaya_service.keys.key_file import ClientKey, KeyLimits, parse_keys

from .test_keys import accepted, file, keys

__all__ = ["file"]

KEY = "sk-0123456789abcdef0123"
WORDY = "sk-local-openwebui"
"""A key without a digit."""
LINE = f"name=app key={KEY} models=sql,qwen3:4b"


def test_a_limited_key_is_added_listed_and_revoked(file: Path) -> None:
    other = keys("add", "ann").stdout
    key = keys("add", "app", "--models=sql, org/qwen3:4b", "--models=sql", "--rpm=5").stdout
    assert accepted(file.read_bytes(), key) == ClientKey("app", KeyLimits(5), models=("sql", "org/qwen3:4b"))
    assert [row.split()[-1] for row in keys("list").stdout.splitlines()] == [
        "MODELS",
        "(all)",
        "sql,org/qwen3:4b",
    ]
    assert [row["models"] for row in json.loads(keys("list", "-ojson").stdout)["keys"]] == [
        None,
        ["sql", "org/qwen3:4b"],
    ]
    keys("revoke", "app")
    assert file.read_text() == f"{other.strip()} name=ann\n"


@pytest.mark.parametrize("words", [[""], ["a,"], ["a b"], ["a*"], ["a\nb"], ["#a"], ["a", "--admin"]])
def test_a_wrong_list_makes_no_key(file: Path, words: list[str]) -> None:
    keys("add", "app", "--models", *words, code=2)
    assert not file.exists()


def test_a_mistyped_name_gets_a_warning(file: Path) -> None:
    file.with_name("models.yaml").write_text(
        "models:\n  Chat: {source: 'hf://a/b', variants: {sql: 'hf://a/c'}}\n"
    )
    assert "warning" not in keys("add", "one", "--models=Chat:latest,sql").stderr
    assert "did you mean Chat?" in keys("add", "two", "--models=Chatt").stderr


@pytest.mark.parametrize(
    "line",
    [
        *(LINE + end for end in (",", ", b", ";b", "*", " rmp=3", " rpm=x", " admin=true", " models=b")),
        *(LINE.replace("models=", typed) for typed in ("model=", "Models=", "models = ", "#", "\nmodels=")),
        *(LINE.replace("name=app", typed) for typed in ("", "app", "nme=app", "name=", "- name=app")),
        *(LINE.replace("key=", typed) for typed in ("", "key= ", "\nkey=")),
        LINE.replace(KEY, f'"{KEY}"'),
        f"{LINE}\n{KEY} models=other",
        f"{KEY}\n{LINE},",
        *(f"{KEY} models={typed}" for typed in ("", "*", "sql*", " rpm=3", '"my sql"', '"my sql')),
        f"production-team-2 models=sql, {KEY}",
        *(f"production-team-2 {label}={KEY} models=sql" for label in ("key", "Key", "api-key", "token")),
        f"app name=app models=sql KEY={KEY}",
        *(f"{KEY} models={pattern}" for pattern in ("q-{a,sql,c}", "q[a,sql]")),
        *(f"{KEY} models={pattern}" for pattern in ('"q-{x,y,z}"', "[a,q-{x,y,z}]", '"[x,y,z]-q"')),
        *(f"production-team-2 models=a {label}={KEY}" for label in ("bearer", "api.key", "x", "name=a,x")),
        "app name=app models=a token=open-sesame",
        f"{KEY} models=a key=team-a",
        *(
            f"{first} models=a"
            for first in ("openwebui", "local-openwebui-team", "sk-team", "sk-...", f"{WORDY},sk-b")
        ),
        *(f"{WORDY} models=a {later}" for later in ("open-sesame", "sk-abc", "x=sk-abc", "token=abc", KEY)),
        *(f"{WORDY} models=a, {later}" for later in ("sk-abc", "a1b2c3d4e5f6a7b8")),
    ],
)
def test_a_mistake_disables_only_its_key(line: str) -> None:
    found = parse_keys(f"sk-other name=ann\n{line}".encode(), parse_keys(LINE.encode()).lines)
    assert list(found.by_name) == ["ann"]
    assert found.errors[0].startswith("line 2: ")
    assert found.errors[-1].endswith("the key is disabled")
    assert KEY not in str(found.errors)


def test_a_limit_typed_after_a_key_applies_and_is_deployed_in_the_safe_form() -> None:
    typed = f"{KEY} name=app models=sql,qwen3:4b".encode()
    assert accepted(typed, KEY) == accepted(LINE.encode(), KEY)
    assert "before 0.11" in parse_keys(typed).errors[0]
    assert merged(b"", set(), typed).content.decode() == LINE + "\n"


@pytest.mark.parametrize(
    ("typed", "names"),
    [
        *((f"models={both}", "a b") for both in ("a, b", "a ,b", " a , b,", "a;b", '"a, b"', "['a', 'b']")),
        *((f"models=a{end}", "a") for end in (" team=x", " rmp=3", " admin=true", ",b*", ",*", " not b")),
        *((f"models=a{remark}", "a") for remark in (" ; b is not allowed", "; b later", " // models=b")),
        *((f"models=a{remark}", "a") for remark in (", b is forbidden", ", b, c are not", ";b is not")),
        *((f"models=a,{pattern}", "a") for pattern in ("q-(x,y,z)", "q-<x,y,z>", '"q-{x,y,z}"')),
        *((f"models=a, b {unknown}", "a b") for unknown in ("max_token=100", "secret=team-a")),
        *((f"models={both} for tests", "a b") for both in ("a,b", '"a, b"')),
        ("Models=Chat", "Chat"),
        ('models="a", "Qwen/Qwen3-Coder-30B"', "a Qwen/Qwen3-Coder-30B"),
        ("models=a, qwen3-coder-30b,b", "a qwen3-coder-30b b"),
        ("models=a models=b", "a b"),
        ("models=a, Qwen/Qwen3-Coder-30B", "a Qwen/Qwen3-Coder-30B"),
    ],
)
def test_a_line_that_begins_with_its_key_opens_just_its_names(typed: str, names: str) -> None:
    line = f"{KEY} name=app {typed} rpm=5".encode()
    (mistake,) = parse_keys(line).errors
    expected = ClientKey("app", KeyLimits(5), models=tuple(names.split()))
    assert accepted(line, KEY) == expected
    assert accepted(merged(b"", set(), line).content, KEY) == expected

    corrected = mistake.split("`")[1].replace("KEY", KEY).encode()
    assert parse_keys(corrected).errors == []
    assert accepted(corrected, KEY).models == (None if ",*" in typed else expected.models)


@pytest.mark.parametrize("rest", ["", ", b", " rpm=5 name=app", " team=x", " admin=true"])
def test_a_key_is_known_by_its_prefix_if_no_other_word_could_be_one(rest: str) -> None:
    line = f"{WORDY} models=chat{rest}".encode()
    for content in (line, merged(b"", set(), line).content):
        found = accepted(content, WORDY)
        assert (found.models, found.admin) == (("chat", "b") if rest == ", b" else ("chat",), False)


def test_the_gravest_mistakes_are_shown_first_and_the_rest_is_counted(file: Path) -> None:
    lines = [f"{KEY}{number} models=a" for number in range(10)]
    file.write_text("\n".join((*lines, f"{LINE},", f"{KEY}x model=a")))
    warnings = [line for line in keys("list").stderr.splitlines() if line.startswith("warning")]
    assert "line 12" in warnings[0]
    assert "opens ALL models" in warnings[0]
    assert "line 11" in warnings[1]
    assert "has 2 more" in warnings[-1]


def test_names_may_look_like_keys() -> None:
    line = f"{KEY} name=team20260101a models=qwen3coder30b".encode()
    assert accepted(line, KEY).models == ("qwen3coder30b",)


@pytest.mark.parametrize("typed", ["models = a", "models: a", "model=a", "--models a", "name=x,models=a"])
def test_a_limit_that_is_not_read_warns_that_all_models_are_open(typed: str) -> None:
    line = f"{KEY} {typed}".encode()
    assert accepted(line, KEY).models is None
    (mistake,) = parse_keys(line).errors
    assert "opens ALL models," in mistake
    assert "models= or a # comment" in mistake

    running = parse_keys(line, parse_keys(LINE.encode()).lines)
    assert running.by_name["app"][0].models == ("sql", "qwen3:4b")
    assert "opens ALL models after a restart" in running.errors[0]


@pytest.mark.parametrize("other", [f"{KEY} admin=true", f"{KEY} models=chat,sql,qwen3:4b"])
def test_a_second_line_does_not_widen_a_limited_key(other: str) -> None:
    for content in (f"{LINE}\n{other}", f"{other}\n{LINE}"):
        key = accepted(content.encode(), KEY)
        assert (key.models, key.admin) == (("sql", "qwen3:4b"), False)


@pytest.mark.parametrize("line", [f"name={KEY} models=a", f"{KEY}9 models=a,{KEY}", f"models=a, {KEY}"])
def test_a_key_in_the_place_of_a_name_is_not_quoted(line: str) -> None:
    (mistake,) = parse_keys(f"sk-other\n{line}".encode()).errors
    assert KEY not in mistake


@pytest.mark.parametrize("line", ["name=%s models=a", "name=app models=a, %s", "app models=a, %s"])
def test_a_line_whose_key_is_not_found_has_none_of_its_names_quoted(line: str) -> None:
    (mistake,) = parse_keys(f"sk-other\n{line % 'open-sesame'}".encode()).errors
    assert "sesame" not in mistake
