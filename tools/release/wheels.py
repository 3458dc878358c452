"""Builds the sdist and the wheel of every distribution: `./dev wheels [FOLDER]`, by default into `dist`.

Each wheel is made from its sdist, so both are whole.
"""

import argparse
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = (
    ".",
    "libs/noctaya-api",
    "libs/noctaya-cli",
    "services/gateway",
    "services/aggregate-scaler",
    "services/operator",
    "services/prewarm-agent",
)
"""The whole command first, then the distributions for images and for those who use them alone."""


def build(folder: Path, out: Path) -> None:
    """Put the sdist and the wheel of a project into `out`; raises CalledProcessError."""
    command: list[str | Path] = [
        sys.executable,
        "-m",
        "uv",
        "build",
        "--quiet",
        "--no-create-gitignore",
        "--out-dir",
        out,
    ]
    subprocess.run([*command, "--build-constraint", ROOT / "constraints.txt", folder], check=True)


def main(arguments: list[str]) -> int:
    """Build everything and name it; exit code."""
    parser = argparse.ArgumentParser(prog="./dev wheels", description="Build all sdists and wheels.")
    parser.add_argument("folder", nargs="?", type=Path, default=ROOT / "dist", help="default: dist")
    out: Path = parser.parse_args(arguments).folder.resolve()
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=out) as building:
        try:
            for folder in FOLDERS:
                build(ROOT / folder, Path(building))
        except subprocess.CalledProcessError as error:  # uv has said why
            return error.returncode
        for file in sorted(Path(building).iterdir()):
            print(file.rename(out / file.name))
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
