"""The commands of the documentation: its `sh` blocks are run line by line, but for what is named here."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.token import Token

REPOSITORY: Final = Path(__file__).parents[4]
PAGES: Final = tuple(
    page.relative_to(REPOSITORY).as_posix()
    for place, pattern in (
        (".", "README.md"),
        (".", "SECURITY.md"),
        ("docs", "*.md"),
        ("examples", "**/*.md"),
    )
    for page in sorted((REPOSITORY / place).glob(pattern))
)
"""Those whose commands are for users."""

NOT_RUN: Final = {
    "git clone ": "the checkout is there",
    "./dev demo": "`./dev test --all` has it as a step",
    "./dev test": "it runs this",
    "./dev images ": "wants a registry or a cluster; e2e/release and e2e/scenarios run it",
    "./dev bench": "wants the whole machine for many minutes",
    "kind ": "wants Docker and kind",
    "docker ": "wants Docker",
    "helm install keda ": "wants KEDA's chart from its repository",
    "kubectl run curl ": "wants a node that pulls curl's image",
    "kubectl port-forward ": "wants a node; `./dev demo --cluster` does it",
    "kubectl get llm -w": "ends with Ctrl-C",
}
"""Beginnings of commands, and why."""
WITHOUT_CLUSTER: Final = ("pip install ", "noctaya run ", "curl ")
"""Beginnings of commands for a machine alone."""
SAYS: Final = {
    "kubectl get llmservices": r"\bsmollm2(-360m)? ",
    "noctaya status": r"\bsmollm2(-360m)? ",
    "noctaya explain": r"[\w-]+/[\w-]+: ",
    "curl ": r"data: \[DONE\]",
}
"""What some commands print, as a regular expression, where an exit code says little."""
CODES: Final = {"noctaya doctor": (0, 1)}
"""Exit codes besides 0 that are right: it found something."""


def fences(page: str) -> list[Token]:
    """The blocks of code of a page: `info` is the language, `content` the text, `map` its lines."""
    tokens = MarkdownIt().parse((REPOSITORY / page).read_text(encoding="utf-8"))
    return [token for token in tokens if token.type == "fence"]


def commands_of(page: str) -> list[str]:
    """The commands of a page in their order, without those that are not run."""
    blocks = [token.content.replace("\\\n", " ") for token in fences(page) if token.info in {"", "sh"}]
    lines = [line.strip() for block in blocks for line in block.splitlines()]
    return [line for line in lines if line and not line.startswith(tuple(NOT_RUN))]


def fault_of(command: str, code: int, output: str) -> str:
    """What a command did otherwise than the page promises; empty when it kept to it."""
    codes = next((codes for start, codes in CODES.items() if command.startswith(start)), (0,))
    if code not in codes:
        return f"ended with {code}"
    wanted = next((says for start, says in SAYS.items() if command.startswith(start)), "")
    return "" if re.search(wanted, output) else f"did not say {wanted!r}"
