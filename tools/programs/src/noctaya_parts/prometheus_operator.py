"""The Prometheus operator, with its code unchanged, on libraries that were compiled for KEDA."""

from pathlib import Path
from typing import Final

from .commands import Report, run
from .gomodule import GO, go_program, module_folder
from .program import provide
from .versions import KEDA, KEDA_MODULE

MODULE: Final = "github.com/prometheus-operator/prometheus-operator"
VERSION: Final = "0.91.0"
"""This release uses the same minor version of Kubernetes' client as KEDA."""
PACKAGE: Final = "./cmd/operator"
INNER_MODULES: Final = ("pkg/apis/monitoring", "pkg/client")
"""Go leaves these folders out of the module's archive, and publishes each by itself."""


def share_client(source: Path, report: Report) -> None:
    """Pin Kubernetes' client and what it imports to KEDA's versions, so that Go compiles them once.

    KEDA's other libraries can't be shared: it pins older versions of Prometheus' own.
    """
    go = provide(GO, report)
    keda = module_folder(KEDA_MODULE, KEDA, report)
    pin = "{{with .Module}}-replace={{.Path}}={{with or .Replace .}}{{.Path}}@{{.Version}}{{end}}{{end}}"
    alone = {"GOWORK": "off"}
    pins = run(go, "list", "-deps", "-f", pin, "k8s.io/client-go/informers", cwd=keda, env=alone)
    published = [f"-dropreplace={MODULE}/{folder}" for folder in INNER_MODULES]
    run(go, "mod", "edit", *sorted(set(pins.split())), *published, cwd=source, env=alone)
    # Adds the checksums of those versions.
    run(go, "list", "-mod=mod", "-deps", PACKAGE, cwd=source, env=alone)


PROGRAM: Final = go_program("prometheus-operator", MODULE, VERSION, PACKAGE, None, share_client)
