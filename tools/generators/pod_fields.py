"""Writes the names of a PodSpec's fields, from the pinned Kubernetes client."""

import argparse
import json
import re
import sys
from pathlib import Path

from kubernetes import client

FILE = Path(__file__).parents[2] / "libs/noctaya-api/src/noctaya_core/pod_template/fields.json"


def render() -> str:
    """One line a type: each field with the type of its value or items, which is empty for plain values."""
    types: dict[str, dict[str, str]] = {}
    pending = {"V1PodSpec"}
    while pending:
        name = pending.pop()
        model = getattr(client, name)
        types[name] = {
            model.attribute_map[field]: "".join(re.findall(r"\w*V1\w+", declared))
            for field, declared in model.openapi_types.items()
        }
        pending |= set(types[name].values()) - {"", *types}
    return "{\n" + ",\n".join(f'"{name}": {json.dumps(types[name])}' for name in sorted(types)) + "\n}\n"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="only compare")
    if not parser.parse_args().check:
        FILE.write_text(render())
    elif FILE.read_text() != render():
        sys.exit(f"{FILE.name} is out of date: run python tools/generators/pod_fields.py")
