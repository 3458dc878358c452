import pytest
from noctaya_service.text import yaml_documents
from noctaya_service.text.yaml_documents import YamlError, read_documents


@pytest.fixture(autouse=True, params=["with libyaml", "without"])
def loaders(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Not every build of PyYAML has the fast loader."""
    if request.param == "without":
        monkeypatch.setattr(yaml_documents, "_LOADERS", yaml_documents._LOADERS[-1:])


def values(text: str) -> list[object]:
    return [document.value for document in read_documents(text)]


def test_empty_documents_are_skipped_but_counted() -> None:
    documents = list(read_documents("---\n# only a comment\n---\na: 1\n---\n---\nb: 2\n"))
    assert [(document.number, document.value) for document in documents] == [(2, {"a": 1}), (4, {"b": 2})]


def test_values_are_those_of_json() -> None:
    text = "{a: 1, b: 1.5, c: true, d: null, e: [x, '1'], f: 2026-11-30, g: 12:30, 80: h}"
    assert values(text) == [
        {
            "a": 1,
            "b": 1.5,
            "c": True,
            "d": None,
            "e": ["x", "1"],
            "f": "2026-11-30",
            "g": "12:30",
            "80": "h",
        }
    ]


def test_tabs_may_stand_wherever_they_do_not_indent() -> None:
    text = 'a:\tb\t\nc:\t[1,\t2]\t# end\n---\n{\n\t"d":\t{\n\t\t"e": [\n\t\t\t3\n\t\t]\n\t}\n}\n'
    assert values(text) == [{"a": "b", "c": [1, 2]}, {"d": {"e": [3]}}]


def test_anchors_and_merge_keys_are_resolved() -> None:
    assert values("base: &base {a: 1, b: 2}\nother: {<<: *base, b: 3}\n") == [
        {"base": {"a": 1, "b": 2}, "other": {"a": 1, "b": 3}}
    ]


@pytest.mark.parametrize(
    ("text", "line", "message"),
    [
        ("a: 1\nb: 2\na: 3\n", 3, "the field 'a' is given twice"),
        ("a:\n  b: 1\n  'b': 2\n", 3, "the field 'b' is given twice"),
        ("a: 1\n? [x]\n: 2\n", 2, "the key of a field must be text"),
        ("a: 1\nb: !!python/object:os.system {}\n", 2, "has no place in a manifest"),
        ("a: !!timestamp 2026-11-30\n", 1, "has no place in a manifest"),
        ("a: !!int abc\n", 1, "is not a value of its type"),
        ("a: &x\n  b: *x\n", 1, "an alias refers to the object that contains it"),
        ("a: 1\nb: *y\n", 2, "undefined alias"),
        ("a: 1\n\tb: 2\n", 2, "cannot start any token: YAML is indented with blanks, not with tabs"),
        ("```yaml\na: 1\n```\n", 1, "Markdown code fence"),
        ("a: 1\n```\n", 2, "Markdown code fence"),
        ("a:\u00a01\nb: 2\n", 1, "replace the no-break space in column 3"),
        ("a:\n  b: 1\n  c:\u30002\nd: 3\n", 3, "replace the ideographic space in column 5"),
        ("a: 1\nb: \x00\n", 2, "is not allowed"),
        ("a: 1\n--- {\n", 3, "while parsing a flow node"),
    ],
)
def test_what_is_not_a_manifest_is_refused_with_its_line(text: str, line: int, message: str) -> None:
    with pytest.raises(YamlError, match=message) as refused:
        values(text)
    assert refused.value.line == line


def test_the_line_of_a_field_is_that_of_its_key_or_of_the_closest_object() -> None:
    (document,) = read_documents("a:\n  b:\n  - c: 1\n  - d: 2\n")
    assert document.line_of(("a", "b", 1, "d")) == 4
    assert document.line_of(("a", "b", 0, "missing")) == 3
    assert document.line_of(("a", "b", 9)) == 2
    assert document.line_of(("missing",)) == 1


def test_an_alias_bomb_is_refused_at_once() -> None:
    levels = "abcdefghij"
    text = "a: &a [x, x, x, x, x, x, x, x, x, x]\n"
    for outer, inner in zip(levels[1:], levels, strict=False):
        text += f"{outer}: &{outer} [{', '.join([f'*{inner}'] * 10)}]\n"
    with pytest.raises(YamlError, match="holds more than 300000 values"):
        values(text)


def test_merges_of_merges_do_not_grow() -> None:
    text = "m0: &m0 {k: 1}\n"
    for level in range(1, 12):
        text += f"m{level}: &m{level} {{<<: [{', '.join([f'*m{level - 1}'] * 10)}]}}\n"
    (value,) = values(text)
    assert isinstance(value, dict)
    assert value["m11"] == {"k": 1}


@pytest.mark.slow
def test_deep_nesting_is_refused_with_a_line() -> None:
    with pytest.raises(YamlError, match="is nested too deeply") as refused:
        values("a:\n " + "[" * 5000 + "]" * 5000)
    assert refused.value.line == 2


def test_a_huge_number_is_quoted_in_part() -> None:
    with pytest.raises(YamlError) as refused:
        values("a: " + "9" * 5000)
    assert len(refused.value.message) < 300


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("y, N, on, OFF, oN, 'y', !!str on", [True, False, True, False, "oN", "y", "on"]),
        ("1e3, 1e-5, 2.0, -.5, 08, 1_000", [1000, 0.00001, 2, -0.5, 8, 1000]),
        ("0o17, 017, 0X1f, 0b11", [15, 15, 31, 3]),
        ("1:30.5, 1e999, 0x, 1.2.3, =", ["1:30.5", "1e999", "0x", "1.2.3", "="]),
    ],
)
def test_unquoted_values_are_read_as_kubernetes_reads_them(text: str, expected: list[object]) -> None:
    assert repr(values(f"[{text}]")) == repr([expected])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("on: x", "reads the key on as true; put it in quotes"),
        ("1.10: x", "reads the key 1.10 as 1.1;"),
        ("null: x", "reads the key null as null;"),
        ("a: .inf", "JSON has no such number"),
        ("a: !!bool maybe", "is not a value of its type"),
        ("a: {b: 3, <<: *base}", "overwrite the field 'b'; put << first"),
    ],
)
def test_what_kubernetes_would_change_or_refuse_is_refused(text: str, message: str) -> None:
    with pytest.raises(YamlError, match=message) as refused:
        values(f"base: &base {{b: 2, 'on': x, <<: {{c: 1}}}}\n{text}\n")
    assert refused.value.line == 2
