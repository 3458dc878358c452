"""Bills of materials: valid CycloneDX, and exactly what is in the image by its own account."""

from __future__ import annotations

import json
from typing import Any

import pytest
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from noctaya_engine import Built
from noctaya_engine.catalogue import IMAGES, ROOT, VERSION

from . import contents
from .trials import Settings, Start, Trial

INSTALLED = """
import importlib.metadata, json, pathlib, re
python = [[one.metadata["Name"], one.version] for one in importlib.metadata.distributions()]
debian = []
for file in pathlib.Path("/var/lib/dpkg/status.d").iterdir():
    lines = [line for line in file.read_text().splitlines() if line[0] != " " and ": " in line]
    fields = dict(line.split(": ", 1) for line in lines)
    debian.append([fields["Package"], fields["Version"]])
python = sorted([re.sub(r"[-_.]+", "-", name).lower(), version] for name, version in python)
print(json.dumps({"pypi": python, "deb/debian": sorted(debian)}))
"""


def read(built: Built) -> dict[str, Any]:
    bill: dict[str, Any] = json.loads(built.sbom.read_text())
    return bill


def listed(bill: dict[str, Any], kind: str) -> list[list[str]]:
    return sorted(
        [component["name"], component["version"]]
        for component in bill["components"]
        if component["purl"].startswith(f"pkg:{kind}/")
    )


@pytest.mark.parametrize("name", IMAGES)
def test_a_bill_is_valid_and_is_about_its_image(name: str, built: dict[str, Built]) -> None:
    assert JsonStrictValidator(SchemaVersion.V1_6).validate_str(built[name].sbom.read_text()) is None
    about = read(built[name])["metadata"]["component"]
    with contents.read(built[name].tar) as image:
        title = image.config["Labels"]["org.opencontainers.image.title"]
    assert (about["type"], about["name"]) == ("container", title)


def test_it_lists_what_is_installed_and_nothing_else(
    trial: Trial, start: Start, built: dict[str, Built]
) -> None:
    bill = read(built[trial.image])
    container = start(trial.image, Settings(("-I", "-c", INSTALLED)), entrypoint=["python3"])
    assert container.wait() == 0, container.get_logs()
    said, _ = container.get_logs()
    installed = json.loads(said)
    assert {kind: listed(bill, kind) for kind in installed} == installed
    assert [trial.distribution, VERSION] in installed["pypi"]


def test_everything_from_the_package_index_is_pinned(trial: Trial, built: dict[str, Built]) -> None:
    lines = (ROOT / "constraints.txt").read_text().splitlines()
    pins = dict(line.partition(";")[0].strip().split("==") for line in lines if "==" in line)
    installed = dict(listed(read(built[trial.image]), "pypi"))
    others = {name: version for name, version in installed.items() if not name.startswith("noctaya-")}
    assert others == {name: pins.get(name) for name in others}


def test_the_bill_of_a_go_program_names_its_modules(built: dict[str, Built]) -> None:
    modules = dict(listed(read(built["oras"]), "golang"))
    assert "oras.land/oras" in modules
    assert len(modules) > 10
