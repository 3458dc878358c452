"""Makes a running llama-server hang, fail or slow down, while its health checks pass.

The server must load libllama as a shared library, as conda-forge's build does.
"""

import secrets
import shutil
from pathlib import Path, PurePath
from typing import Final

from noctaya_parts.commands import ToolMissing, run

_SOURCE: Final = Path(__file__).with_suffix(".c")
_LIBRARY: Final = "decode_faults.so"
_ORDER: Final = "decode_fault"


class DecodeFaults:
    """Compiles the library into `folder`. A fault strikes the engines that run, and no later ones."""

    def __init__(self, folder: Path) -> None:
        if shutil.which("cc") is None:
            raise ToolMissing("a C compiler is missing; install gcc")
        self.folder = folder
        run("cc", "-shared", "-fPIC", "-Wall", "-o", folder / _LIBRARY, _SOURCE, "-ldl")

    def environment(self, *, mounted_at: str = "") -> dict[str, str]:
        """Return the engine's variables. `mounted_at` is the folder's path in its container."""
        folder = PurePath(mounted_at or self.folder)
        return {"LD_PRELOAD": str(folder / _LIBRARY), "DECODE_FAULT_FILE": str(folder / _ORDER)}

    def hang(self) -> None:
        """Block the next step of inference for good. SIGTERM then no longer ends the engine."""
        self._order("hang")

    def fail(self) -> None:
        """Fail each step of inference, so that requests get status 500."""
        self._order("fail")

    def slow_down(self, seconds: float) -> None:
        """Delay each step of inference: a batch of the prompt, or a token."""
        self._order("slow", milliseconds=round(seconds * 1000))

    def heal(self) -> None:
        """End errors and delays."""
        self._order("none")

    def _order(self, fault: str, *, milliseconds: int = 0) -> None:
        draft = self.folder / f"{_ORDER}.new"
        draft.write_text(f"{fault} {milliseconds} {secrets.token_hex(8)}\n")
        draft.replace(self.folder / _ORDER)
