"""The names by which 0.6.0 served a folder's files, such as `chat` and `chat-2`. Clients still use them.

A number would pass to other weights when a file comes or goes, so each name's first file is remembered.
"""

import hashlib
import json
import os
from collections import Counter
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path

from noctaya_api.gguf_names import first_shard, is_model

from noctaya_cli.models.file.editing import replace_file
from noctaya_cli.models.naming import service_name, unique_name
from noctaya_cli.models.on_disk.folders import files_below
from noctaya_cli.state import state_directory


def numbered_names(folder: Path) -> dict[str, Path]:
    """Name each GGUF file in and below a folder, adapters too. A folder with one file of its own has none."""
    shards = [file.with_name(first_shard(file.name)) for file in files_below(folder) if is_model(file.name)]
    if len({each for each in shards if each.parent == folder}) == 1:
        return {}
    paths = sorted({os.path.realpath(each): each for each in reversed(shards)}.values())
    counts = Counter(path.name for path in paths)
    return numbered(((service_name(name_in(folder, path, counts)), path) for path in paths), taken=())


def name_in(folder: Path, path: Path, counts: Mapping[str, int]) -> str:
    """Tell files of one name, such as model.gguf, apart by their uppermost folder."""
    top, *below = path.relative_to(folder).parts
    return f"{top}-{path.name}" if below and counts[path.name] > 1 else path.name


def numbered(names: Iterable[tuple[str, Path]], taken: Iterable[str]) -> dict[str, Path]:
    """Add a number to each name that is taken."""
    used, paths = set(taken), {}
    for wanted, path in names:
        name = unique_name(wanted, used)
        used.add(name)
        paths[name] = path
    return paths


def remembered(names: Mapping[str, Path], folder: Path, entry: str) -> dict[str, Path]:
    """Return the file that each name had first, and store the new names. `entry` is what names the folder."""
    digest = hashlib.sha256(os.fsencode(f"{entry}\n{folder}")).hexdigest()[:32]
    record, stored = state_directory() / "folders" / f"{digest}.json", {}
    try:
        stored = {name: str(place) for name, place in json.loads(record.read_bytes()).items()}
    except (FileNotFoundError, NotADirectoryError):
        pass
    except (OSError, ValueError, AttributeError):
        return {}  # no answer is better than one from other weights
    places = {name: str(path.relative_to(folder)) for name, path in names.items()} | stored
    if places != stored:
        with suppress(OSError):  # a home that can't be written must not stop a run
            record.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            replace_file(record, json.dumps(places).encode())
    return {name: folder / place for name, place in places.items()}
