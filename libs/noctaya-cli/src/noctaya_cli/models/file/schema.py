"""Writes the models file's JSON Schema for editors, and the reference's table of settings."""

import json
import re
import sys
from pathlib import Path
from typing import Any, Final

from noctaya_cli.models.file.command import COMMAND_SETTINGS
from noctaya_cli.models.file.fields import FALLBACK_FIELDS, FileFields
from noctaya_cli.models.settings.declared import FILE_SETTINGS, SETTINGS

SCHEMA_FILE: Final = Path(__file__).with_name("models.schema.json")
_TABLE_HEAD: Final = "| Field | Meaning | Default |\n|---|---|---|\n"


def schema_text() -> str:
    """What `SCHEMA_FILE` should hold."""
    schema = FileFields.model_json_schema()
    for section in ("models", "aliases"):  # empty once the last entry is removed
        schema["properties"][section]["type"] = ["object", "null"]
    schema["properties"]["defaults"] = _or_empty(schema["properties"]["defaults"])
    schema["patternProperties"] = {"^x-": {"description": "A place for YAML anchors, which Noctaya ignores."}}
    of_engines = tuple(each.name for name, each in FILE_SETTINGS.items() if name not in COMMAND_SETTINGS)
    lacking = {"Settings": FALLBACK_FIELDS, "ModelFields": (), "CommandFields": of_engines}
    for model, absent in lacking.items():
        fields = schema["$defs"][model]["properties"]
        for name, each in FILE_SETTINGS.items():
            fields |= dict.fromkeys((each.name, *each.other_names), _or_empty(_property(name)))
        for name in absent:
            del fields[name]
    return json.dumps({"$schema": "http://json-schema.org/draft-07/schema#", **schema}, indent=2) + "\n"


def with_table(page: str) -> str:
    """Write the table of settings in the reference's page anew."""
    table = _TABLE_HEAD
    for each in FILE_SETTINGS.values():
        meaning = each.manual or each.help.removesuffix(".")
        ignored = ". `run` ignores it" if each.is_cluster_only else ""
        table += f"| `{each.name}` | {meaning}{ignored} | {each.default}".rstrip() + " |\n"
    before, after = re.split(rf"{re.escape(_TABLE_HEAD)}(?:\|.*\n)*", page, maxsplit=1)
    return before + table + after


def _property(name: str) -> dict[str, Any]:
    kind, field = SETTINGS[name].kind, FILE_SETTINGS[name]
    schema = {"enum": kind.choices()} if kind.choices else {"title": field.name.title(), **kind.schema}
    default = {} if isinstance(SETTINGS[name].default, dict) else {"default": None}
    return dict(sorted({"description": field.help, **default, **schema}.items()))


def _or_empty(field: dict[str, Any]) -> dict[str, Any]:
    notes: dict[str, Any] = {
        name: field.pop(name) for name in ("title", "description", "default") if name in field
    }
    return {"anyOf": [*field.get("anyOf", [field]), {"type": "null"}], **notes}


if __name__ == "__main__":
    SCHEMA_FILE.write_text(schema_text(), encoding="utf-8")
    for path in map(Path, sys.argv[1:]):
        path.write_text(with_table(path.read_text(encoding="utf-8")), encoding="utf-8")
