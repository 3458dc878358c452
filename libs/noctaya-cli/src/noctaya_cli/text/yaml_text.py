"""Writes YAML that means the same to kubectl, Kustomize, PyYAML and Noctaya."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

import yaml
from noctaya_service.text.yaml_scalars import plain_value

_DATE: Final = re.compile(r"\d{4}-\d\d?-\d\d?(?:$|[Tt ])")
"""Kustomize rewrites these as timestamps, also without the leading zeros that PyYAML asks for."""
_INNER_SIGN: Final = re.compile(r"0_*[bo]_*[-+]")
"""Go reads `0b-1` as a number."""


def yaml_text(objects: Iterable[Mapping[str, Any]]) -> str:
    """Write YAML documents in ASCII, in which no model's file name can reach a terminal unescaped."""
    return yaml.dump_all(objects, Dumper=_Dumper, sort_keys=False, width=1000)


def stays_text(text: str) -> bool:
    """Tell whether Kubernetes reads this as text without quotes, unlike `n` or `1e3`."""
    try:
        return isinstance(plain_value(text), str)
    except ValueError:
        return False


class _Dumper(yaml.SafeDumper):
    """Also quotes the texts that only Go's readers would take for another type."""

    def represent_str(self, data: str) -> yaml.ScalarNode:
        node = super().represent_str(data)
        if not stays_text(data) or _DATE.match(data) or _INNER_SIGN.match(data):
            node.style = "'"
        return node


_Dumper.add_representer(str, _Dumper.represent_str)
