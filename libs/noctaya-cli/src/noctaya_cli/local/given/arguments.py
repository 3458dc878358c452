"""Tells the models among the arguments of `noctaya run` from the manifests."""

import os
from collections.abc import Iterable
from pathlib import Path

from noctaya_api.names import GROUP

from noctaya_cli.errors import OptionError
from noctaya_cli.models.file.reading import default_path, read_models_file
from noctaya_cli.models.file.sources import MANIFEST_SUFFIXES, Located, find_models, with_former_names


def locate_arguments(arguments: Iterable[str]) -> tuple[list[Path], list[Located]]:
    """The paths of manifests, and the models without repeats. Raises OptionError."""
    manifests: list[Path] = []
    models: list[Located] = []
    for argument in arguments:
        path = Path(argument)
        if "/" not in argument and not os.path.lexists(path) and argument in _added_names():
            raise OptionError(
                f"{argument} is a model of {default_path()}. `noctaya run` without arguments serves that "
                f"file, and `noctaya chat {argument}` in another terminal talks to the model."
            )
        if not _holds_manifests(path) and (found := find_models(argument, path)):
            known = [each.model for each in models]
            models += [each for each in with_former_names(found) if each.model not in known]
        else:  # also a missing path, which the reader of manifests reports
            manifests.append(path)
    return manifests, models


def _added_names() -> set[str]:
    """List the models of the default models file; none if it can't be read."""
    try:
        return {each.name for each in read_models_file(default_path()).models}
    except (OptionError, OSError):
        return set()


def _holds_manifests(folder: Path) -> bool:
    """A folder with weights and manifests counts as manifests, which say how to run the weights."""
    try:
        return any(_is_manifest(path) for path in folder.iterdir() if path.is_file())
    except (OSError, ValueError):
        return False


def _is_manifest(path: Path) -> bool:
    if path.suffix not in MANIFEST_SUFFIXES:
        return False
    with path.open("rb") as file:
        return f"{GROUP}/".encode() in file.read(1 << 20).replace(b"\0", b"")  # also in UTF-16
