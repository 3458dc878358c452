"""KEDA with the triggers that tests use: a third of the packages, since SDKs of clouds are two thirds.

The code that scales is untouched. What calls a part left out gets an error from `keda_replacements`.
"""

import re
import shutil
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final

from .commands import Report, run
from .gomodule import GO, module_folder
from .program import provide
from .versions import KEDA, KEDA_MODULE

TRIGGERS: Final = {"cron": "Cron", "external": "External", "external-push": "ExternalPush"}
SCALERS: Final = ("cron_scaler.go", "external_scaler.go")
REPLACEMENTS: Final = Path(__file__).with_name("keda_replacements")


def prune(source: Path, report: Callable[[str], None]) -> None:
    """Take the other triggers, cloud secrets and cloud events out of KEDA's source."""
    report(f"KEDA is compiled with {len(TRIGGERS)} triggers only: {', '.join(TRIGGERS)}")
    left_out = [file for file in (source / "pkg/scalers").glob("*_scaler.go") if file.name not in SCALERS]
    left_out += (source / "pkg/scaling/resolver").glob("*_handler.go")
    left_out += (source / "pkg/eventemitter").glob("azure_*_handler.go")
    for file in left_out:
        file.unlink()
    shutil.copytree(REPLACEMENTS, source, dirs_exist_ok=True)
    builder = source / "pkg/scaling/scalers_builder.go"
    builder.write_text(with_triggers(builder.read_text()))


def with_triggers(builder: str) -> str:
    """`buildScaler` with our triggers in its switch."""
    cases = "".join(
        f'\tcase "{trigger}":\n\t\treturn scalers.New{name}Scaler(config)\n'
        for trigger, name in TRIGGERS.items()
    )
    return re.sub(
        r"(?s)(// TRIGGERS-START\n\tswitch triggerType \{\n).*(\tdefault:.*// TRIGGERS-END)",
        lambda found: found[1] + cases + found[2],
        builder,
    )


def share_libraries(source: Path, package: str, *, own: Sequence[str], report: Report) -> None:
    """Give another module KEDA's versions of libraries, which are compiled already.

    `own` names the libraries that `package` needs and KEDA does not.
    """
    keda = module_folder(KEDA_MODULE, KEDA, report)
    requirements = source / "go.mod"
    original = requirements.read_text()
    (heading,) = re.findall(r"(?m)^module \S+", original)
    kept = re.findall(rf"(?:{'|'.join(map(re.escape, own))}) v\S+", original)
    shared = (keda / "go.mod").read_text().replace(f"module {KEDA_MODULE}", heading)
    requirements.write_text(shared + "".join(f"require {library}\n" for library in kept))
    checksums = source / "go.sum"
    checksums.write_text(checksums.read_text() + (keda / "go.sum").read_text())
    # Lets Go raise the versions where KEDA's libraries ask for more.
    run(provide(GO, report), "list", "-mod=mod", "-deps", package, cwd=source, env={"GOWORK": "off"})
