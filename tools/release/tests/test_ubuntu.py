"""The workflows run on Ubuntu, so a test that needs Debian itself has to be skipped there."""

import ast
from collections.abc import Collection

import pytest
from noctaya_engine.catalogue import GIT, ROOT
from noctaya_parts.catalogue import PROGRAMS
from noctaya_parts.commands import run

ALSO_IN_UBUNTU = {
    *("buildah", "catatonit", "containerd", "debian-archive-keyring", "docker-registry", "iproute2", "ipset"),
    *("iptables", "libfaketime", "mmdebstrap", "podman", "prometheus", "runc", "slirp4netns", "uidmap"),
}
"""Look a package up before you add it. Ubuntu 24.04 has renamed many libraries, such as libasound2."""
INSTALLERS = {"ensure_packages", "debian_package"}
HELPERS = {"own_docker"}
"""Functions that need Debian. Their callers are checked in their place."""
NOT_ON_A_RUNNER = {
    "e2e/containers/kind/conftest.py": "it prefers the runner's Docker",
    "e2e/support/browser/src/noctaya_browser/chromium.py": "it prefers the runner's browser",
    "e2e/support/cluster/src/noctaya_cluster/docker/__main__.py": "it is a command for people",
    "tools/programs/tests/test_debian.py": "its apt is a stand-in",
}


def needs_of_debian(node: ast.AST, programs: Collection[str]) -> set[str]:
    """Name what this code needs of Debian, apart from the tests that are skipped elsewhere."""
    if is_left_to_debian(node):
        return set()
    found = needs_of_call(node, programs) if isinstance(node, ast.Call) else set()
    return found.union(*(needs_of_debian(child, programs) for child in ast.iter_child_nodes(node)))


def is_left_to_debian(node: ast.AST) -> bool:
    if getattr(node, "name", "") in HELPERS:
        return True
    marks = getattr(node, "decorator_list", [])
    if isinstance(node, ast.Module):
        marks = [each for each in node.body if ast.unparse(each).startswith("pytestmark")]
    return any("skipif(not is_debian()" in ast.unparse(mark) for mark in marks)


def needs_of_call(call: ast.Call, programs: Collection[str]) -> set[str]:
    function = ast.unparse(call.func).rpartition(".")[2]
    words = {word for each in call.args if isinstance(each, ast.Constant) for word in str(each.value).split()}
    if function in HELPERS:
        return {function}
    if function in INSTALLERS:
        names_a_release = any(keyword.arg == "suite" for keyword in call.keywords)
        return set() if names_a_release else words - ALSO_IN_UBUNTU
    return words.intersection(programs) if function in {"ensure", "serving", "new_machine"} else set()


def test_no_test_needs_debian_unless_it_is_skipped_elsewhere() -> None:
    programs = {name for name, program in PROGRAMS.items() if program.source.needs_debian}
    assert "dockerd" in programs
    words = "|".join(programs | INSTALLERS | HELPERS)
    files = run(*GIT, "grep", "--untracked", "-lE", words, "--", "*.py").splitlines()
    needs = {file: needs_of_debian(ast.parse((ROOT / file).read_bytes()), programs) for file in files}
    assert {file for file in files if needs[file]} == NOT_ON_A_RUNNER.keys(), needs


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("def speak(): parts.ensure('helm', 'flite')", {"flite"}),
        ("def test_it(): ensure_packages('ipset', 'libasound2')", {"libasound2"}),
        ("def test_it(): own_docker()", {"own_docker"}),
        ("@skipif(not is_debian())\ndef test_a(): own_docker()\ndef test_b(): ensure('flite')", {"flite"}),
        ("pytestmark = [skipif(not is_debian())]\ndef test_it(): ensure('flite')", set()),
    ],
)
def test_the_check_finds_programs_packages_and_helpers(code: str, expected: set[str]) -> None:
    assert needs_of_debian(ast.parse(code), {"flite"}) == expected
