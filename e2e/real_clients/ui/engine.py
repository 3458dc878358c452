"""The stub with markup in its log and its answers. It loads only once the file GATE exists; with the gate `-`
it fails."""

import os
import runpy
import sys
import time
from pathlib import Path
from typing import Any

MARKUP = ("<img src=x onerror=alert(1)>", "<script>alert(2)</script>", "</pre><b>bold</b>", " &amp;")

if __name__ == "__main__":
    print(f"\x1b[31m{''.join(MARKUP)}\x1b[0m\x1b]0;title\x07\u202e", flush=True)
    if os.environ["GATE"] == "-":
        sys.exit(f"Error: {MARKUP[0]}")
    while not Path(os.environ["GATE"]).exists():
        time.sleep(0.05)

    from noctaya_model_stub.generator import Generator

    def send(self: Any, answer: Any, *rest: Any, send: Any = Generator.send, **named: Any) -> Any:
        answer.words, answer.tokens = MARKUP, len(MARKUP)
        return send(self, answer, *rest, **named)

    Generator.send = send  # type: ignore[method-assign]
    runpy.run_module("noctaya_model_stub", run_name="__main__")
