"""What is inside an image, and what must not be."""

from __future__ import annotations

import re
from pathlib import PurePosixPath

import pytest
from noctaya_engine.catalogue import IMAGES, VERSION
from noctaya_engine.images import Built

from .contents import Contents, read
from .trials import Trial

SHELLS = {"ash", "bash", "busybox", "csh", "dash", "ksh", "sh", "zsh"}
TOOLS = re.compile(r"apk|apt(-get)?|ar|as|cc|curl|dpkg|g\+\+|gcc|git|ld|make|perl|pip.*|wget")
INSTALLERS = {"ensurepip", "pip", "pkg_resources", "setuptools", "wheel"}
PROGRAMS = re.compile(r"(?:usr/(?:local/)?|opt/noctaya/)?s?bin/[^/]+")
BUILD_FILES = re.compile(r"(var/cache|var/lib/apt|root/\.cache|etc/pip\.conf|run/secrets|src|wheels|tools)\b")
USER = 65532
OCI = "org.opencontainers.image."
LABELS = "base.name created description licenses revision title vendor version"


def programs(contents: Contents) -> set[str]:
    return {PurePosixPath(name).name for name in contents.files if PROGRAMS.fullmatch(name)}


def test_nothing_gains_rights_by_being_run(contents: Contents) -> None:
    assert [name for name, info in contents.files.items() if info.isfile() and info.mode & 0o6000] == []


def test_nothing_belongs_to_the_user_or_can_be_written_by_everybody(contents: Contents) -> None:
    assert {name for name, info in contents.files.items() if USER in (info.uid, info.gid)} == set()
    writable = {name for name, info in contents.files.items() if not info.issym() and info.mode & 0o002}
    assert writable == {"tmp", "var/tmp"}


def test_there_is_no_shell(contents: Contents, trial: Trial) -> None:
    """But in the stub, which stands in for engines that are stopped by means of one."""
    expected = {"dash", "sh", "sleep"} if trial.image == "model-stub" else set()
    assert (SHELLS | {"sleep"}) & programs(contents) == expected


def test_there_are_no_build_tools_no_installers_and_no_leftovers(contents: Contents) -> None:
    assert [name for name in programs(contents) if TOOLS.fullmatch(name)] == []
    assert INSTALLERS & {PurePosixPath(name).name for name in contents.files if "/python3" in name} == set()
    assert [name for name in contents.files if BUILD_FILES.match(name)] == []


def test_only_the_operator_has_a_kubernetes_client(contents: Contents, trial: Trial) -> None:
    found = any(name.endswith("/site-packages/kubernetes") for name in contents.files)
    assert found is (trial.image == "operator")


def test_every_module_is_compiled_and_never_looked_at_again(contents: Contents) -> None:
    """PEP 552: flags 1 say that the bytecode is valid whatever the source's time or content."""
    modules = [PurePosixPath(name) for name in contents.files if re.match(r"opt/noctaya/lib/.*\.py$", name)]
    assert any("noctaya_" in str(module) for module in modules)
    for module in modules:
        (code,) = (
            name
            for minor in range(11, 16)
            if (name := f"{module.parent}/__pycache__/{module.stem}.cpython-3{minor}.pyc") in contents.files
        )
        assert contents.bytes_of(code)[4] == 1, code


def test_it_runs_one_program_without_a_shell_as_a_numeric_user(contents: Contents) -> None:
    assert contents.config["User"] == f"{USER}:{USER}"
    (program,) = contents.config["Entrypoint"]
    assert contents.files[program.lstrip("/")].mode & 0o111 == 0o111
    assert not contents.config.get("Cmd")
    assert contents.files["opt/noctaya/LICENSE"].isfile()


def test_a_test_server_is_told_to_listen_beyond_loopback(contents: Contents, trial: Trial) -> None:
    hosts = [entry.partition("=")[2] for entry in contents.config["Env"] if "_HOST=" in entry]
    assert hosts == (["0.0.0.0"] if trial.image in {"model-stub", "model-hub", "llamacpp-server"} else [])


def test_its_labels_say_what_it_is(contents: Contents, trial: Trial) -> None:
    labels = {
        name.removeprefix(OCI): value for name, value in contents.config["Labels"].items() if OCI in name
    }
    assert " ".join(sorted(labels)) == LABELS
    assert labels["version"] == VERSION
    assert labels["licenses"] == "Apache-2.0"
    assert re.fullmatch(r"[0-9a-f]{40}(-dirty)?|unknown", labels["revision"])
    assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", labels["created"])
    (reference,) = contents.references
    assert reference == IMAGES[trial.image].reference


@pytest.mark.parametrize("names", [("operator", "gateway", "aggregate-scaler", "prewarm-agent")])
def test_services_share_the_layer_that_they_run_on(names: tuple[str, ...], built: dict[str, Built]) -> None:
    layers = set()
    for name in names:
        with read(built[name].tar) as contents:
            layers.add(contents.layers[0])
    assert len(layers) == 1


def test_the_stand_in_for_oras_is_one_program(built: dict[str, Built]) -> None:
    with read(built["oras"].tar) as contents:
        files = [name for name, info in contents.files.items() if info.isfile()]
        assert files == ["bin/oras", "opt/noctaya/bill.cdx.json"]
        assert contents.config["User"] == f"{USER}:{USER}"
