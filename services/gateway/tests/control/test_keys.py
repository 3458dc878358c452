"""The key file's lines, and what a key file that changes does (G10, decision 0021)."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st
from noctaya_gateway.errors import AuthenticationUnavailable, ConcurrencyLimitExceeded, Unauthorized
from noctaya_gateway.keys.authenticator import Authenticator
from noctaya_gateway.keys.limits import Limiter
from noctaya_gateway.keys.shared_file import Credentials, EngineKeyFile, KeyFile
from noctaya_service.keys.key_file import UNLIMITED, ClientKey, KeyLimits, KeyLine, digest_of, parse_keys


def bearer(key: bytes) -> Credentials:
    return ((b"authorization", b"Bearer " + key),)


def find(content: bytes, secret: bytes, default: KeyLimits = UNLIMITED) -> ClientKey | None:
    return parse_keys(content).find(digest_of(secret), default)


def test_a_key_has_its_own_limits_or_those_of_the_service() -> None:
    default = KeyLimits(requests_per_minute=60, concurrent=2)
    content = b"a==\nb name=batch rpm=5 admin=true\nc  concurrent=0\tname=web admin=False"
    assert [find(content, secret, default) for secret in (b"a==", b"b", b"c", b"d")] == [
        ClientKey("key-1", default),
        ClientKey("batch", KeyLimits(5, 2), admin=True),
        ClientKey("web", KeyLimits(60, 0)),
        None,
    ]


WRITTEN = "sk-one # für 上海\r\n\r\n#team-b\r\n  # sk-old\r\nsk#two\N{NO-BREAK SPACE}rpm=5\t#rpm=6\r\n"


@pytest.mark.parametrize(
    "content",
    [
        *(
            WRITTEN.encode(encoding)
            for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be")
        ),
        codecs.BOM_UTF16_BE + WRITTEN.encode("utf-16-be"),
        WRITTEN.replace("\N{NO-BREAK SPACE}", " ").encode("cp1252", "replace"),
        b"".join(line.encode("utf-8-sig") for line in WRITTEN.splitlines(keepends=True)),
    ],
)
def test_a_file_is_read_as_people_and_editors_write_it(content: bytes) -> None:
    keys = parse_keys(content)
    assert {digest: keys.find(digest) for digest in keys.lines} == {
        digest_of(b"sk-one"): ClientKey("key-1", UNLIMITED),
        digest_of(b"sk#two"): ClientKey("key-2", KeyLimits(5, 0)),
    }
    assert keys.errors == []


@pytest.mark.parametrize(
    ("line", "says"),
    [
        (b"sk-secret rpm 60", "what follows the key must be name=, rpm=, tpm=, concurrent=, admin="),
        (b"sk-secret limit=60", "what follows"),
        (b"sk-secret rpm=60 rpm=60", "rpm= is there twice"),
        (b"sk-secret rpm=-1", "rpm= is a whole number from 0"),
        (b"sk-secret rpm=", "rpm= is a whole number"),
        (b"sk-secret rpm=5#five", "rpm= is a whole number"),
        (b"sk-secret concurrent=1.5", "concurrent= is a whole number"),
        (b"sk-secret rpm=9999999", "rpm= is a whole number from 0 (no limit) to 1000000"),
        (b"sk-secret rpm=" + "\u0663".encode(), "rpm= is a whole number"),
        (b'sk-secret name="x"', "a name is 1 to 63"),
        (b"sk-secret name=" + b"x" * 64, "a name is 1 to 63"),
        (b"sk-secret admin=yes", "admin= is true or false"),
        (b"rpm=60", "the key must come first"),
        ("sk-secret".encode("utf-16"), "the key holds control characters"),
    ],
)
def test_an_invalid_line_is_named_shows_no_key_and_affects_no_other(line: bytes, says: str) -> None:
    keys = parse_keys(b"# keys\n\nsk-first\n%b\nsk-last\n" % line)
    (error,) = keys.errors
    assert error.startswith(f"line 4: {says}")
    assert "secret" not in error
    assert [keys.lines[digest_of(secret)].name for secret in (b"sk-first", b"sk-last")] == ["key-1", "key-3"]


@pytest.mark.parametrize(
    ("line", "found"),
    [
        (b"sk-one rpm=6o name=web concurrent=2 admin=true", ClientKey("web", KeyLimits(9, 2))),
        (b"sk-one RPM 60", ClientKey("key-2", KeyLimits(9, 0))),
        (b"sk-0123456789abcdef for the web app", ClientKey("key-2", KeyLimits(9, 0))),
        (b"keys of team a", None),
        (b"TeamA:", None),
        (b"[prod] rpm=5", None),
        (b"-" * 20, None),
        (b"//team-b", None),
        (b"team key=sk-0123456789abcdef", None),
        (b"team name=a sk-0123456789abcdef", None),
        (b"production-team-1: sk-0123456789abcdef", None),
    ],
)
def test_a_restart_does_not_change_whether_the_key_of_an_invalid_line_works(
    line: bytes, found: ClientKey | None
) -> None:
    secret, content = line.split()[0], b"sk-other\n" + line
    assert find(content, secret, KeyLimits(9)) == found
    running = parse_keys(content, {digest_of(secret): KeyLine("web", None, None, admin=False)})
    assert (digest_of(secret) in running.lines) == (found is not None)


def test_keys_of_one_name_share_the_strictest_limits_whatever_the_default() -> None:
    content = b"a name=x rpm=60\nb name=x"
    assert parse_keys(content).errors == []
    for default, limit in ((60, 60), (0, 60), (100, 60), (10, 10)):
        found = {find(content, secret, KeyLimits(default)) for secret in (b"a", b"b")}
        assert found == {ClientKey("x", KeyLimits(limit))}
    conflict = b"a name=x rpm=0\nb name=x rpm=7"
    assert find(conflict, b"a") == ClientKey("x", KeyLimits(7))
    assert parse_keys(conflict).errors == [
        "line 2: line 1 has the same name and other limits; the stricter apply"
    ]


@given(st.binary(max_size=80))
def test_any_bytes_are_keys_or_a_named_fault(content: bytes) -> None:
    try:
        keys = parse_keys(content)
    except ValueError as error:
        complaint = str(error)
    else:
        complaint = keys.errors[0] if keys.errors else "line"
        assert all(keys.find(digest) for digest in keys.lines)
    assert complaint.startswith(("line", "holds no key"))


def test_an_invalid_line_does_not_hold_back_a_revocation(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    path = tmp_path / "keys"
    path.write_text("sk-one name=web rpm=5 admin=true\nsk-leaked\n")
    auth = Authenticator(KeyFile(path))
    auth.look()
    path.write_text("sk-one name=web rpm=many admin=false\n# sk-leaked\nsk-typo few\nsk-new name=new\n")
    for _ in range(3):
        assert auth.check(bearer(b"sk-one")) == ClientKey("web", KeyLimits(5, 0), admin=False)
        assert auth.check(bearer(b"sk-new")) == ClientKey("new", UNLIMITED)
        for secret in (b"sk-leaked", b"sk-typo"):
            with pytest.raises(Unauthorized):
                auth.check(bearer(secret))
    assert auth.malformed
    first, second = (record.message for record in caplog.records if record.levelname == "ERROR")
    assert "line 1: rpm=" in first
    assert first.endswith("its key opens ALL models, and may have other limits")
    assert "line 3: what follows" in second
    assert second.endswith("is ignored")
    assert "sk-" not in caplog.text

    path.write_text("sk-typo rpm=9\n")
    assert auth.check(bearer(b"sk-typo")) == ClientKey("key-3", KeyLimits(9, 0))
    assert not auth.malformed


def test_short_keys_get_a_warning(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    (path := tmp_path / "keys").write_text(f"# keys\nteam\n{'k' * 16}\n")
    Authenticator(KeyFile(path)).look()
    (warning,) = caplog.messages
    assert warning.endswith("shorter than 16 characters or not ASCII, in line 2")


@pytest.mark.parametrize("content", ["", "#sk-one\n", "# sk-one\n", "\ufeff", "sk-two many"])
def test_a_file_without_a_usable_key_lets_nobody_in(tmp_path: Path, content: str) -> None:
    (path := tmp_path / "keys").write_text("sk-one name=before")
    auth = Authenticator(KeyFile(path))
    assert auth.check(bearer(b"sk-one"))
    path.write_text(content)
    for secret in (b"sk-one", b"#sk-one", b"sk-two", b""):
        with pytest.raises(AuthenticationUnavailable):
            auth.check(bearer(secret))
    assert str(path) in auth.look()
    path.write_text("sk-one name=afterwards")
    assert auth.check(bearer(b"sk-one"))
    assert auth.look() == ""


@pytest.mark.parametrize(
    ("content", "key"),
    [(b"#a1\n", b"#a1"), (b"# the engine's\r\na#1 # since May\r\n", b"a#1"), ("a1".encode("utf-16"), b"a1")],
)
def test_an_engine_key_may_have_comments_or_begin_with_a_hash(
    tmp_path: Path, content: bytes, key: bytes
) -> None:
    (path := tmp_path / "key").write_bytes(content)
    assert Authenticator(None, engine=EngineKeyFile(path)).engine_lines() == (
        b"Authorization: Bearer " + key,
    )


def test_open_requests_count_at_all_services_of_a_file(tmp_path: Path) -> None:
    file, key = KeyFile(tmp_path / "keys"), ClientKey("web", KeyLimits(concurrent=1))
    one, two = Limiter(lambda: 0.0), Limiter(lambda: 0.0)
    for limiter in (one, two):
        limiter.share(file.quotas)
    permit = one.enter(key)
    with pytest.raises(ConcurrencyLimitExceeded):
        two.enter(key)
    assert [limiter.usage()["web"][1] for limiter in (one, two)] == [1, 0]
    permit.release()
    two.enter(key)


def test_a_service_without_a_limit_does_not_refill_the_bucket_of_another(tmp_path: Path) -> None:
    file = KeyFile(tmp_path / "keys")
    limited, free = Limiter(lambda: 0.0), Limiter(lambda: 0.0)
    for limiter in (limited, free):
        limiter.share(file.quotas)
    for remaining in (b"1", b"0"):
        lines = limited.enter(ClientKey("web", KeyLimits(2))).lines
        assert b"x-ratelimit-remaining-requests: " + remaining in lines
        assert free.enter(ClientKey("web", UNLIMITED)).lines == ()
