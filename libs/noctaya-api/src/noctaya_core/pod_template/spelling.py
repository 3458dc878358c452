"""Finds misspelt Pod fields without a cluster. `tools/generators/pod_fields.py` generates the known names."""

import difflib
import json
from collections.abc import Iterator, Mapping
from importlib.resources import files
from typing import Any

from noctaya_api.structural import Path


def unknown_pod_fields(template: Mapping[str, Any]) -> Iterator[tuple[Path, str]]:
    """Each unknown field with the known name that it resembles, or with "" if it may just be newer."""
    types = json.loads(files("noctaya_core.pod_template").joinpath("fields.json").read_bytes())

    def walk(value: Any, fields: Mapping[str, str], path: Path) -> Iterator[tuple[Path, str]]:
        for index, item in enumerate(value) if isinstance(value, list) else [(None, value)]:
            place = path if index is None else (*path, index)
            for name in item if isinstance(item, dict) else ():
                if fields.get(name):
                    yield from walk(item[name], types[fields[name]], (*place, name))
                elif name not in fields and not str(name).startswith("$"):
                    yield (
                        (*place, name),
                        "".join(difflib.get_close_matches(str(name), fields, n=1, cutoff=0.8)),
                    )

    return walk(template.get("spec"), types["V1PodSpec"], ("spec",))
