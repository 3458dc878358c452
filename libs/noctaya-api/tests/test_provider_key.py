"""A provider's key, in the files that people save it in."""

import pytest
from noctaya_service.process.secret_file import outgoing_secrets, provider_key

KEY = "sk-proj-Zq7_secret-9"


@pytest.mark.parametrize(
    "text",
    [
        *("KEY", "KEY;", '"KEY"', "`KEY`", "\u201cKEY\u201d", "Bearer KEY", "Authorization: Bearer KEY"),
        *("K=KEY", "K = 'KEY'", 'K="KEY" # mine', 'K="KEY"#mine', "#OLD_KEY=sk-old\nK=KEY"),
        *('export K="KEY";', "export K=KEY ;", "#!/bin/sh\ndeclare -x K='KEY'", "setenv K KEY"),
        *('$env:K="KEY"', "$Env:K = 'KEY';", '[Environment]::SetEnvironmentVariable("K", "KEY", "User")'),
        *("set K=KEY", '@echo off\r\nREM mine\r\nSET "K=KEY"', 'setx K "KEY" /M', "set -gx K KEY"),
        *('{"api_key":"KEY"}', '{\n  "a": {"key": "KEY"},\n  "tokens": null\n}', '"apiKey": "KEY",'),
        *("api_key: KEY", "---\napi-key: 'KEY' # mine", "api_key:KEY", 'openai.api_key = "KEY"'),
        *('const key = "KEY"; // mine', "key:KEY", "my-token=KEY"),
        "```yaml\nkey: KEY\n```",
    ],
)
def test_the_key_is_found(text: str) -> None:
    text = text.replace("_KEY", "_key").replace("KEY", KEY)
    for content in (text.encode(), f"{text}\r\n".encode("utf-8-sig"), f"{text}\r\n".encode("utf-16")):
        assert provider_key(content) == KEY.encode()


@pytest.mark.parametrize(
    "key",
    [
        *("#Zq7", "Zq7#a", "YWJj==", "YWJjZA=", "id:Zq7", "Zq7;", "$Zq7", "{Zq7}", "a,b"),
        *("token:Zq7", "monkey:Zq7", "my-secret=Zq7"),
    ],
)
def test_a_key_of_any_characters_stays_as_it_is(key: str) -> None:
    assert provider_key(key.encode()) == provider_key(f"K={key}\n".encode()) == key.encode()


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("#API_KEY=sk-Zq7", "a line that begins with # is a comment"),
        ("#sk-Zq7", "a line that begins with # is a comment"),
        ("# export K=sk-Zq7", "a line that begins with # is a comment"),
        ('{"openai":"sk-Zq7","other":"Zq7"}', "has 2 values"),
        ('{"key":"sk-Zq7"', "not valid JSON"),
        ("[" * 5000 + '"Zq7"', "not valid JSON"),
        ("A_KEY=sk-Zq7;B_KEY=Zq7", "several keys"),
        ('A_KEY="sk-Zq7" B_KEY="Zq7"', "several keys"),
        ("A=sk-Zq7\nB=Zq7", "has 2 lines"),
        ('export K="${Zq7}"', "not expanded"),
        ("K=$(cat Zq7)", "not expanded"),
        ('export K="";', "is empty"),
        ("API_KEY=", "is empty"),
        ("api_key:\n", "is empty"),
        ("my key is sk-Zq7", "one word"),
        ("Zq7" * 9000, "too long"),
    ],
    ids=lambda text: text[:30],
)
def test_a_refusal_names_the_cause_and_not_the_key(text: str, cause: str) -> None:
    with pytest.raises(ValueError, match=cause) as error:
        provider_key(text.encode())
    assert "Zq7" not in str(error.value)


def test_no_program_is_sent_a_secret_that_is_commented_out() -> None:
    assert outgoing_secrets(b"#HF_TOKEN=hf_Zq7\n") == outgoing_secrets(b"#hf_Zq7") == []
