"""Messages, schemas, charts and examples name only pages and headings that exist.

The build of the site checks the links between pages, and does not see these.
"""

import re
import subprocess

from noctaya_pages.commands import REPOSITORY

POINTER = re.compile(r'(?:"(?P<heading>[^"]+)" in )?(?P<page>\bdocs/[\w/-]+\.md)(?:#(?P<anchor>[\w-]+))?')
"""Matches `docs/PAGE.md`, `docs/PAGE.md#anchor` and `"Heading" in docs/PAGE.md`."""
ADDRESSES = (REPOSITORY / "e2e/docs/addresses.txt").read_text(encoding="utf-8").splitlines()
"""The pointers of all releases. Installed alerts and charts outlive a release, so the list only grows."""


def anchor_of(heading: str) -> str:
    return re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")


def leads_somewhere(pointer: re.Match[str]) -> bool:
    page = REPOSITORY / pointer["page"]
    if not page.is_file():
        return False
    anchor = pointer["anchor"] or anchor_of(pointer["heading"] or "")
    headings = re.findall(r"^#+ (.+)", page.read_text(encoding="utf-8"), re.MULTILINE)
    return not anchor or anchor in map(anchor_of, headings)


def test_what_users_read_outside_the_manual_points_into_it() -> None:
    places = ["charts", "examples", "libs/*/src/*", "services/*/src/*", ":!*.md"]
    command = ["git", "grep", "-I", "--fixed-strings", "docs/", "--", *places]
    lines = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True, check=True).stdout
    pointers = [pointer for line in lines.splitlines() for pointer in POINTER.finditer(line)]
    assert len(pointers) > 10
    assert [pointer[0] for pointer in pointers if not leads_somewhere(pointer)] == []
    assert {pointer[0] for pointer in pointers} - set(ADDRESSES) == set(), "add these to addresses.txt"


def test_the_addresses_that_any_release_named_still_lead_somewhere() -> None:
    for address in ADDRESSES:
        pointer = POINTER.fullmatch(address)
        assert pointer is not None, address
        assert leads_somewhere(pointer), address
