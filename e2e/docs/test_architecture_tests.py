"""Each promise of the architecture names tests that exist, and that CI runs."""

import ast
import re

import pytest
from noctaya_pages.commands import REPOSITORY

PAGE = REPOSITORY / "docs/internals/architecture-tests.md"
LINK = re.compile(r'\]\(\.\./\.\./(?P<file>\S+) "(?P<function>\w+)"\)')
LEFT_OUT = re.compile(r"\bmark\.(release|skip|xfail)\b")


def functions_in_ci(source: str) -> set[str]:
    """The tests of a module that no marker keeps out of CI, and the steps that they call.

    It reads the source, because collecting the tests of all these suites would import every package.
    """
    found = set()
    for node in ast.parse(source).body:
        match node:
            case ast.Assign(targets=[ast.Name("pytestmark")]) if LEFT_OUT.search(ast.unparse(node)):
                return set()
            case ast.FunctionDef() | ast.AsyncFunctionDef() if node.name.startswith("test_"):
                if not any(LEFT_OUT.search(ast.unparse(each)) for each in node.decorator_list):
                    found.add(node.name)
                    found.update(
                        ast.unparse(each.func) for each in ast.walk(node) if isinstance(each, ast.Call)
                    )
    return found


def test_each_promise_names_tests_that_ci_runs() -> None:
    rows = re.findall(r"^\| (?!Promise )(.+) \|(.*)\|$", PAGE.read_text("utf-8"), re.MULTILINE)
    assert len(rows) > 30
    for promise, links in rows:
        tests = LINK.findall(links)
        assert 0 < len(tests) == links.count("["), promise
        for file, function in tests:
            source = (REPOSITORY / file).read_text("utf-8")
            assert function in functions_in_ci(source), f"CI does not run {function} of {file}"


@pytest.mark.parametrize(
    ("above", "expected"),
    [
        ("@pytest.mark.slow", {"test_it", "step"}),
        ("@pytest.mark.release", set()),
        ("pytestmark = [pytest.mark.long, pytest.mark.release]", set()),
    ],
)
def test_a_release_test_and_an_unused_step_do_not_count(above: str, expected: set[str]) -> None:
    assert functions_in_ci(f"{above}\ndef test_it(): step()\ndef step(): ...\ndef unused(): ...") == expected
