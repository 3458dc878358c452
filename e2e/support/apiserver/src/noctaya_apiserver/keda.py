"""KEDA's CRDs, as its own module ships them: no KEDA runs here, but the API server knows its kinds."""

import json
import os
import subprocess
from pathlib import Path

import yaml
from noctaya_kit import Object
from noctaya_parts import Report, ensure, keda_source
from noctaya_parts.program import cache_root
from noctaya_parts.versions import KEDA

ANY_OBJECT: Object = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def keda_crds(*, report: Report = print) -> list[Object]:
    """KEDA's CRDs as objects. Raises ToolError."""
    file = cache_root() / f"keda-crds-{KEDA}.json"
    if not file.exists():
        folder = keda_source(report=report) / "config" / "crd"
        kustomize: list[str | Path] = [ensure("kubectl", report=report)["kubectl"], "kustomize", folder]
        made = subprocess.run(kustomize, check=True, capture_output=True).stdout
        partial = file.with_suffix(f".{os.getpid()}")
        partial.write_text(json.dumps(list(yaml.load_all(made, yaml.CSafeLoader))))
        partial.replace(file)
    crds: list[Object] = json.loads(file.read_text())
    for crd in crds:
        if crd["spec"]["names"]["kind"] == "ScaledJob":
            # No test makes one, and its schema with a whole Pod slows every start of an API server.
            for version in crd["spec"]["versions"]:
                version["schema"]["openAPIV3Schema"] = ANY_OBJECT
    return crds
