"""kubectl for one cluster. Unlike ApiClient, it supports every kind of login that a kubeconfig can have."""

import json
from pathlib import Path

from noctaya_kit import Object
from noctaya_parts.commands import probe, run


class Kubectl:
    def __init__(self, program: str | Path, kubeconfig: Path) -> None:
        self.prefix = (str(program), f"--kubeconfig={kubeconfig}")

    def run(self, *arguments: str, stdin: str = "", timeout: float = 300.0) -> str:
        return run(*self.prefix, *arguments, stdin=stdin, timeout=timeout)

    def answers(self, path: str) -> bool:
        return bool(probe(*self.prefix, "get", "--raw", path))

    def items(self, path: str) -> list[Object]:
        return list(json.loads(self.run("get", "--raw", path))["items"])
