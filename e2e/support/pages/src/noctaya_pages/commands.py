"""Finds the commands in the pages for users."""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from markdown_it.token import Token

REPOSITORY: Final = Path(__file__).parents[5]
PATTERNS: Final = (
    "README.md",
    "SECURITY.md",
    "docs/*.md",
    "docs/guides/*.md",
    "docs/concepts/*.md",
    "docs/operate/*.md",
    "docs/reference/*.md",
    "docs/internals/*.md",
    "examples/**/*.md",
)
PAGES = [str(page.relative_to(REPOSITORY)) for glob in PATTERNS for page in sorted(REPOSITORY.glob(glob))]
WITH_THEIR_OWN_FILE: Final = (
    "docs/guides/share-a-gpu.md",
    "docs/guides/cold-starts.md",
    "docs/guides/many-models.md",
    "docs/guides/fallbacks.md",
    "docs/guides/busy-models.md",
)
"""The guides that write a models file and start a run of it."""
ON_ONE_MACHINE: Final = (
    "docs/getting-started.md",
    "docs/guides/add-models.md",
    "docs/guides/from-ollama.md",
    "docs/guides/from-llama-swap.md",
    "docs/guides/fine-tunes.md",
    "docs/guides/clients.md",
    "docs/guides/slow-or-failed.md",
    "docs/guides/keys.md",
    "docs/guides/usage.md",
    "docs/guides/service.md",
    *WITH_THEIR_OWN_FILE,
)
"""The pages that machine.py runs, except for their sections with "cluster" in the heading."""
NOT_RUN: Final = {
    "./dev demo": "`./dev test --all` has it as a step",
    "./dev test": "it runs this",
    "./dev images ": "needs a registry or a cluster; tools/release and e2e/full_cluster run it",
    "./dev bench": "needs the whole machine for many minutes",
    "noctaya run hf://": "needs a real engine; e2e/real_engines runs it",
    "noctaya add hf://": "needs a real engine; e2e/real_engines runs it",
    "noctaya add https://": "would ask a provider; e2e/real_engines runs it",
    "noctaya add chat --fallback ": "needs the remote model of the line before it",
    "noctaya chat ": "needs a real engine; test_one_machine and e2e/full_cluster run it",
    "noctaya deploy ~/": "needs nodes; e2e/full_cluster deploys a models file",
    "noctaya deploy hf://": "needs nodes; e2e/full_cluster runs it",
    "noctaya deploy s3://": "needs nodes and a bucket; the command's test_recipes.py plans it",
    "noctaya check ": "needs nodes and an engine",
    "noctaya doctor": "finds a problem where KEDA doesn't run; e2e/full_cluster runs it",
    "kubectl apply -k examples/rented-gpus": "needs Karpenter; test_examples sends it as a dry run",
    "kubectl delete -k examples/rented-gpus": "needs Karpenter",
    "kubectl delete job/SERVICE-prewarm pvc/": "needs a download; test_repair_limits.py simulates it",
    "cp export.gguf ": "needs a run with a real engine; e2e/real_engines replaces a file",
    "oras ": "needs a registry; `./dev test neighbours` pushes to one",
    "gcloud ": "needs an account with Google Cloud",
    "aws ": "needs an account with AWS",
    "eksctl ": "needs an account with AWS",
    "az ": "needs an account with Azure",
    "helm install nvdp ": "needs NVIDIA's chart from its repository",
    "kubectl apply -f https://raw.githubusercontent.com/rancher/": "needs the internet",
    "kubectl annotate --overwrite storageclass local-path ": "needs the class of the line before it",
    "kind ": "needs Docker and kind",
    "docker ": "needs Docker",
    "helm install keda ": "needs KEDA's chart from its repository",
    "kubectl patch node ": "needs a node; e2e/full_cluster declares a shared card",
    "helm push ": "needs a registry",
    "flux ": "needs Flux",
    "noctaya keys add laptop --service chat -n models": "needs the service from Flux; test_flux.py runs it",
    "kubectl port-forward ": "needs a node; `./dev demo --cluster` does it",
    "kubectl get llm -w": "ends with Ctrl-C",
}
"""Beginnings of commands, and why."""
WITHOUT_CLUSTER: Final = ("pip install ", "noctaya run ", "curl ")
"""Beginnings of commands for a machine alone."""
OUTPUT: Final = {
    "kubectl get llmservices": r"\b(smollm2(-360m)?|smol) ",
    "noctaya status": r"\b(smollm2(-360m)?|smol) ",
    "noctaya explain": r"[\w-]+/[\w-]+: ",
    "curl ": r"data: \[DONE\]",
}
"""What some commands print, as a regular expression, where an exit code says little."""


def fences(page: str, *, cluster: bool | None = None) -> list[Token]:
    """List a page's blocks of code: `info` is the language, `content` the text, `map` its lines.

    `cluster` keeps only the blocks inside, or outside, the sections with "cluster" in their heading.
    """
    tokens = MarkdownIt().parse((REPOSITORY / page).read_text(encoding="utf-8"))
    blocks, heading = [], ""
    for token, following in zip(tokens, [*tokens[1:], None], strict=True):
        if token.type == "heading_open" and token.tag == "h2" and following:
            heading = following.content
        elif token.type == "fence" and cluster in {None, "cluster" in heading}:
            blocks.append(token)
    return blocks


@dataclass(frozen=True)
class Example:
    """A command of a page, and the output that the page shows for it."""

    command: str
    shown: str = ""


def examples_in(block: Token) -> list[Example]:
    """Read a block: `sh` has a command on each line, `console` has `$ command` and then its output."""
    content = block.content.replace("\\\n", " ")
    if block.info in {"", "sh"}:
        return [Example(line.strip()) for line in content.splitlines() if line.strip()]
    if block.info != "console":
        return []
    before, *parts = re.split(r"^\$ ", content, flags=re.MULTILINE)
    if before.strip():
        raise ValueError(f"a console block must begin with `$ `; mark output alone as `text`:\n{before}")
    return [Example(command.strip(), shown) for command, _, shown in (part.partition("\n") for part in parts)]


def printed_commands(page: str, *, cluster: bool | None = None) -> list[str]:
    """List all commands of a page in their order."""
    return [example.command for block in fences(page, cluster=cluster) for example in examples_in(block)]


def commands_of(page: str) -> list[str]:
    """List the commands that run on an API server without nodes, or on this machine without a real engine."""
    commands = printed_commands(page, cluster=True if page in ON_ONE_MACHINE else None)
    return [line for line in commands if not line.startswith(tuple(NOT_RUN))]
