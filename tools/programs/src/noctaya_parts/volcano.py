"""Volcano's scheduler, controllers and webhook, with their code unchanged.

They can't share KEDA's compiled libraries: the scheduler is built on the inside of another Kubernetes.
"""

from pathlib import Path
from typing import Final

from .commands import Report, run
from .gomodule import GO, UNOPTIMISED_BUILD, go_program
from .program import provide
from .versions import VOLCANO, VOLCANO_MODULE

COMMANDS: Final = ("scheduler", "controller-manager", "webhook-manager")


def use_published_apis(source: Path, report: Report) -> None:
    """Take Volcano's API types from their own module, since its download lacks the folder with them."""
    go = provide(GO, report)
    alone = {"GOWORK": "off"}
    run(go, "mod", "edit", f"-replace=volcano.sh/apis=volcano.sh/apis@v{VOLCANO}", cwd=source, env=alone)
    # Lets Go add that module's checksums.
    run(go, "list", "-mod=mod", "-deps", *(f"./cmd/{name}" for name in COMMANDS), cwd=source, env=alone)


PROGRAMS: Final = tuple(
    go_program(
        f"vc-{name}",
        VOLCANO_MODULE,
        VOLCANO,
        f"./cmd/{name}",
        "pkg/version.Version",
        use_published_apis,
        compiler_flags=UNOPTIMISED_BUILD,
    )
    for name in COMMANDS
)
