"""The flags and parser names of a release of vLLM or SGLang, read from its sources without running them."""

import ast
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

_ARGUMENTS: Final = re.compile(
    r"(?:engine/arg_utils|entrypoints/\w+/cli_args|srt/server_args|srt/arg_groups/fields/\w+)\.py$"
)
_TOOLS: Final = re.compile(r"(?:tool_parsers/\w+|function_call/function_call_parser)\.py$")
_REASONING: Final = re.compile(r"(?:vllm/reasoning/\w+|srt/parser/reasoning_parser)\.py$")
_REGISTRY: Final = re.compile(r"ToolCallParserEnum|DetectorMap|_\w+_PARSERS_TO_REGISTER")


@dataclass(frozen=True)
class Names:
    """What a release accepts."""

    flags: set[str] = field(default_factory=set)
    tools: set[str] = field(default_factory=set)
    reasoning: set[str] = field(default_factory=set)


def read_names(package: Path) -> Names:
    """Read the folder of a package."""
    names = Names()
    for file in package.rglob("*.py"):
        for pattern, read, found in (
            (_ARGUMENTS, _flags, names.flags),
            (_TOOLS, _parsers, names.tools),
            (_REASONING, _parsers, names.reasoning),
        ):
            if pattern.search(file.as_posix()):
                found.update(name for node in ast.walk(ast.parse(file.read_bytes())) for name in read(node))
    return names


def _flags(node: ast.AST) -> Iterator[str]:
    """A flag is added to a parser by name, or is made from a field of a class of arguments."""
    if isinstance(node, ast.Call) and _calls(node, "add_argument"):
        yield from _texts(*node.args)
    elif isinstance(node, ast.keyword) and node.arg == "aliases":
        yield from _texts(node.value)
    elif isinstance(node, ast.ClassDef):
        for member in node.body:
            if isinstance(member, ast.AnnAssign):
                yield "--" + ast.unparse(member.target).replace("_", "-")


def _parsers(node: ast.AST) -> Iterator[str]:
    """A parser is registered by a decorator, or is a key of a table."""
    if isinstance(node, ast.Call) and _calls(node, "register_module"):
        yield from _texts(*node.args[:1])
    elif isinstance(node, ast.Assign | ast.AnnAssign) and isinstance(node.value, ast.Dict):
        target = node.targets[0] if isinstance(node, ast.Assign) else node.target
        if _REGISTRY.fullmatch(ast.unparse(target)):
            yield from _texts(*filter(None, node.value.keys))


def _calls(node: ast.Call, method: str) -> bool:
    return isinstance(node.func, ast.Attribute) and node.func.attr == method


def _texts(*nodes: ast.AST) -> list[str]:
    parts = (part for node in nodes for part in ast.walk(node))
    return [part.value for part in parts if isinstance(part, ast.Constant) and isinstance(part.value, str)]
