"""Edits of a models file change what is meant, and no other byte."""

import codecs
import json
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from urllib.parse import unquote

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.editing import edit_file, with_keys, with_model, without_model
from noctaya_cli.models.file.reading import read_models_file
from noctaya_cli.models.file.splicing import value_of

ADD = partial(with_model, name="q", fields={"source": "/q"})
REMOVE = partial(without_model, name="q")


def sides(marked: str) -> tuple[str, str]:
    """The text without and with the part between « and »."""
    head, part, tail = marked.replace("»", "«").split("«")
    return head + tail, head + part + tail


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize(
    "marked",
    [
        "# 😀\nmodels:\n    a:   '/a'\t# mine\n«    q: /q\n»\n# keys\nkeys: k\n",
        "models:\n  a: /a«\n  q: /q»",
        "---\nmodels: # none\n«  q: /q\n»...\n",
        "models:\n  a:\n    source: /a\n    args: |\n      --x\n«  q: /q\n»\nkeys: k\n",
        "models:\n  a:\n    source: /a\n    args:\n    - --x\n    # context: 1\n«  q: /q\n»",
        "models:\n  a: &a /a\n  b: *a\n«  q: /q\n»\ufeffkeys: k\n",
        "models: {«q: /q»}\n",
        "models: { a: /a«, q: /q» } # c\n",
        '{\n\t"models": {\n\t\t"a": "/a"«,\n\t\t"q": "/q"»\n\t}\n}\n',
    ],
)
def test_adding_inserts_and_removing_undoes_it(marked: str, newline: str) -> None:
    before, after = sides(marked.replace("\n", newline).replace("\r\ufeff", "\r"))
    assert ADD(before) == after
    assert REMOVE(after) == before


@pytest.mark.parametrize("marked", ["«keys: k\n»", "# c\n---\n«keys: k\n»", "models:\n  a: /a«\nkeys: k»"])
def test_keys_are_appended(marked: str) -> None:
    before, after = sides(marked)
    assert with_keys(before, "k") == after == with_keys(after, "k")


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("q: /q # c", "q: # c\n    source: /q\n    context: 8k"),
        ("q: {source: /q, context: 1} # c", "q: {source: /q, context: 8k} # c"),
        ("q: &q {source: /q}\n  b: *q", "q: &q {source: /q, context: 8k}\n  b: {source: /q}"),
        ("b: &b {source: /q}\n  q: *b", "b: &b {source: /q}\n  q:\n    source: /q\n    context: 8k"),
    ],
)
def test_a_setting_changes_for_one_model(before: str, after: str) -> None:
    assert with_model(f"models:\n  {before}\n", "q", {"context": "8k"}) == f"models:\n  {after}\n"


def test_removing_mends_aliases_and_anchors_and_keeps_lines_of_comment() -> None:
    models = "models:\n  # 1\n  q: &q\n    # 2\n    source: /q\n  b: {<<: *q, context: 1}\n"
    aliases = "aliases:\n  x: q\n  l: &l [q, b] # 3\n  m: *l\n  z:\n  - b # 4\n  - q\n"
    assert REMOVE(models + aliases) == (
        "models:\n  # 1\n    # 2\n  b: {<<: {source: /q}, context: 1}\n"
        "aliases:\n  l: &l [b] # 3\n  m: [b]\n  z:\n  - b # 4\n"
    )


def test_an_edit_that_would_change_more_is_refused() -> None:
    with pytest.raises(OptionError, match="by hand"):
        ADD("models:\n  a:\n    source: /a\n    args: |+\n      --x\n\n")


@given(st.text(st.characters(codec="utf-8", exclude_characters="\0\ufffd"), max_size=20))
@example("on")
@example("<<")
@example("null")
@example("😀\n")
@example("a: b # c")
def test_any_text_stays_text(word: str) -> None:
    fields = {"source": word, "args": [word]}
    assert value_of(with_model("", word, fields)) == {"models": {word: fields}}


@pytest.mark.parametrize(
    ("mark", "encoding"),
    [(codecs.BOM_UTF8, "utf-8"), (b"\xff\xfe", "utf-16-le"), (b"\xfe\xff", "utf-16-be"), (b"", "cp1252")],
)
def test_encoding_link_and_mode_stay(tmp_path: Path, mark: bytes, encoding: str) -> None:
    before, after = (mark + each.encode(encoding) for each in sides("# é\r\nmodels:\r\n«  q: /q\r\n»"))
    real, link = tmp_path / "real", tmp_path / "link"
    real.write_bytes(before)
    real.chmod(0o640)
    link.symlink_to(real)
    edit_file(link, ADD)
    assert (real.read_bytes(), real.stat().st_mode & 0o777) == (after, 0o640)
    assert sorted(tmp_path.iterdir()) == [link, real]


def test_only_a_new_file_lists_each_model_once(tmp_path: Path) -> None:
    add = partial(ADD, name="Qwen3.5")
    (tmp_path / "old.yaml").write_text("models:\n")
    assert edit_file(tmp_path / "old.yaml", add).lists_all_names
    assert not edit_file(tmp_path / "new.yaml", add).lists_all_names


def test_concurrent_edits_of_a_new_file_lose_nothing(tmp_path: Path) -> None:
    path, names = tmp_path / "new" / "models.yaml", {f"m{index}" for index in range(20)}
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda name: edit_file(path, partial(ADD, name=name)), names))
    assert {each.name for each in read_models_file(path).entries} == names
    schema = path.read_text().splitlines()[0].removeprefix("# yaml-language-server: $schema=file://")
    assert "models" in json.loads(Path(unquote(schema)).read_text())["properties"]


@pytest.mark.parametrize("text", ["modles:\n", "models: [\n", "models: {a: /a}\naliases: {q: a}\n"])
def test_a_mistake_before_or_after_leaves_the_file(tmp_path: Path, text: str) -> None:
    (path := tmp_path / "m.yaml").write_text(text)
    with pytest.raises(OptionError, match=r"m\.yaml:\d"):
        edit_file(path, ADD)
    assert path.read_text() == text
