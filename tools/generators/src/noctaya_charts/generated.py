"""Every file of the charts that is not written by hand, as path and text."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import yaml
from noctaya_core.cluster.operator_rights import (
    CLUSTER_SCOPED,
    DEMAND_SECRETS,
    ENGINE_LOGS,
    KEPT_IMAGES,
    LEADER_ELECTION,
    NAMESPACED,
    POD_DRY_RUNS,
)

from noctaya_charts.values import ChartFault, Value, parse_values, render_schema

REPOSITORY: Final = Path(__file__).parents[4]
CHARTS: Final = REPOSITORY / "charts"
NAMES: Final = ("operator", "gateway", "aggregate-scaler", "prewarm-agent")
SHARED: Final = {
    "_shared.tpl": NAMES,
    "_component.tpl": ("gateway", "aggregate-scaler", "prewarm-agent"),
    "_demand.tpl": ("gateway", "aggregate-scaler"),
}
"""Templates of which each of these charts has a copy, so that it installs from a checkout as it is."""


BEGIN: Final = "<!-- values: generated from values.yaml -->"
END: Final = "<!-- end of values -->"
RIGHTS: Final = {
    "cluster": CLUSTER_SCOPED,
    "namespaces": NAMESPACED,
    "leaderElection": LEADER_ELECTION,
    "keptImages": KEPT_IMAGES,
}
CONDITIONS: Final = {
    DEMAND_SECRETS: 'include "noctaya.readsSecrets" .',
    # `helm upgrade --reuse-values` from a release without this value leaves it unset.
    ENGINE_LOGS: 'ne (toString .Values.rbac.engineLogs) "false"',
    POD_DRY_RUNS: 'ne (toString .Values.rbac.podDryRuns) "false"',
}


def generated_files(charts: Path = CHARTS) -> Iterator[tuple[Path, str]]:
    for name, users in SHARED.items():
        text = (charts / "shared" / name).read_text(encoding="utf-8")
        for user in users:
            # Charts that are installed together share one namespace of templates, whatever their versions.
            prefix = yaml.safe_load((charts / user / "Chart.yaml").read_bytes())["name"]
            copy = re.sub(r'\b(define|include) "noctaya\.', rf'\1 "{prefix}.', text)
            yield charts / user / "templates" / name, copy
    yield charts / "operator/templates/_rights.tpl", "\n".join(_rights()) + "\n"
    for name in NAMES:
        try:
            values = parse_values((charts / name / "values.yaml").read_text(encoding="utf-8"))
            yield charts / name / "values.schema.json", render_schema(name, values)
            readme = charts / name / "README.md"
            yield readme, render_readme(readme.read_text(encoding="utf-8"), values)
        except ChartFault as fault:
            raise ChartFault(f"charts/{name}: {fault}") from fault


def render_readme(text: str, values: list[Value]) -> str:
    before, begin, rest = text.partition(BEGIN)
    _, end, after = rest.partition(END)
    if not begin or not end:
        raise ChartFault(f"the lines {BEGIN!r} and {END!r} must surround the table of values")
    table = "| Value | Default | |\n|---|---|---|\n"
    for leaf in (leaf for value in values for leaf in value.leaves()):
        default = leaf.default if isinstance(leaf.default, str) else json.dumps(leaf.default)
        empty = leaf.default in (None, "", [], {})
        cells = f"`{leaf.name}`", "" if empty else f"`{default}`", leaf.description
        table += "| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |\n"
    return f"{before}{BEGIN}\n{table}{END}{after}"


def _rights() -> Iterator[str]:
    yield "{{/* Generated from operator_rights.py by `python -m noctaya_charts write`. */}}"
    for name, rules in RIGHTS.items():
        yield '\n{{- define "noctaya.rights.' + name + '" -}}'
        for rule in rules:
            manifest = rule.manifest()
            if rule in CONDITIONS:
                yield "{{- if " + CONDITIONS[rule] + " }}"
            yield f"- apiGroups: {json.dumps(manifest['apiGroups'])}"
            yield f"  resources: [{', '.join(manifest['resources'])}]"
            yield f"  verbs: [{', '.join(manifest['verbs'])}]"
            if rule in CONDITIONS:
                yield "{{- end }}"
        yield "{{- end -}}"
