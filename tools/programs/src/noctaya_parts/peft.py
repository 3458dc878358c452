"""A Python that can import peft. It borrows PyTorch and Transformers from vLLM's environment."""

import shlex
from pathlib import Path
from typing import Final

from .commands import Report, run
from .packages import UV
from .program import Program, Source, provide
from .vllm import VLLM

PACKAGES: Final = ("peft==0.22.0", "accelerate==1.16.0")
LAUNCHER: Final = """\
#!/bin/sh
export PYTHONPATH={packages} HF_HUB_OFFLINE=1 OMP_NUM_THREADS=1 MKL_NUM_THREADS=1
unset PYTHONDONTWRITEBYTECODE PYTHONPYCACHEPREFIX
exec {python} "$@"
"""


def _install(folder: Path, report: Report) -> None:
    python = provide(VLLM, report).parents[1] / "bin/python"
    packages = folder / "packages"
    run(
        *UV,
        "pip",
        "install",
        f"--python={python}",
        f"--target={packages}",
        "--no-deps",
        *PACKAGES,
        cwd=folder,
    )
    launcher = folder / "python"
    launcher.write_text(LAUNCHER.format(packages=shlex.quote(str(packages)), python=shlex.quote(str(python))))
    launcher.chmod(0o755)


_KEY: Final = "-".join((*PACKAGES, VLLM.source.key)).replace("==", "-")
PEFT: Final = Program("peft", Source(_KEY, _install), "python", use_path=False)
