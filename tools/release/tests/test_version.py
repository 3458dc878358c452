"""A release has one version of its own, with a section in the changelog and in the page on upgrades."""

import re
import tomllib

import yaml
from noctaya_engine import released
from noctaya_engine.catalogue import GIT, ROOT, VERSION
from noctaya_parts.commands import run
from packaging.version import Version


def test_packages_charts_and_images_have_one_version_after_the_last_release() -> None:
    found = {}
    for name in run(*GIT, "ls-files", "*pyproject.toml").split():
        if version := tomllib.loads((ROOT / name).read_text())["project"].get("version"):
            found[name] = {Version(version).public}
    for chart in ROOT.glob("charts/*/Chart.yaml"):
        fields = yaml.safe_load(chart.read_text())
        found[str(chart)] = {fields["version"], fields["appVersion"]}
    for name in ("Dockerfile", "services/operator/src/noctaya_operator/defaults.py"):
        found[name] = set(re.findall(r"(?:VERSION=|noctaya-[a-z-]+:)(\d[\d.]+)", (ROOT / name).read_text()))
    assert {name: versions for name, versions in found.items() if versions != {VERSION}} == {}
    assert Version(VERSION) > Version(released.VERSION)


def test_the_changelog_begins_with_this_version_and_has_one_section_for_each_version() -> None:
    headings = re.findall(r"^## (.+)", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    assert headings[:2] == [VERSION, released.VERSION]
    assert f"### From {released.VERSION}\n" in (ROOT / "docs/operate/upgrade.md").read_text()
    assert len(headings) == len(set(headings))
