"""What a request of any API asks for: the size of its prompt, its limit of tokens, a tool call, JSON."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from .answer import Object, ToolCall

LIMITS = ("max_tokens", "max_completion_tokens", "max_output_tokens")
TEXT_FIELDS = ("system", "instructions", "prompt", "input", "messages", "content", "text", "output")
EXAMPLES: Object = {"integer": 1, "number": 1, "boolean": True, "array": []}
"""A value of each JSON type but strings and objects."""


def count_tokens(body: Object) -> int:
    """The tokens of the prompt; each word is one."""
    return sum(len(text.split()) for text in _texts(body))


def words(body: Object) -> list[str]:
    """Split the prompt into its tokens."""
    return " ".join(_texts(body)).split()


def token_limit(body: Object) -> int | None:
    limits = [*map(body.get, LIMITS), _object(body.get("options")).get("num_predict")]
    return next((limit for limit in limits if isinstance(limit, int) and limit > 0), None)


def tool_choice(body: Object) -> str:
    """`none`, `auto`, `required`, or the name of a tool."""
    choice = body.get("tool_choice") or "auto"
    if isinstance(choice, dict):
        choice = _function(choice).get("name") or choice.get("type")
    return "none" if not body.get("tools") else "required" if choice == "any" else str(choice)


def tool_call(body: Object, choice: str) -> ToolCall | None:
    """The call that `choice` forces, or that the last message asks for with "call NAME {ARGUMENTS}"."""
    if choice == "none":
        return None
    functions = {each["name"]: each for each in map(_function, _list(body.get("tools"))) if "name" in each}
    text = _last_user_text(body)
    asked = re.finditer(r"(?i)\b(?:call|use) (?:the )?`?([\w-]+)`?\s*", text)
    mention = next((found for found in asked if found[1] in functions), None)
    name = mention[1] if mention else next(iter(functions), "") if choice == "required" else ""
    name = choice if choice in functions else name
    if not name:
        return None
    if mention and text.startswith("{", mention.end()):
        with suppress(ValueError):
            return ToolCall(name, json.JSONDecoder().raw_decode(text, mention.end())[0])
    schema = functions[name].get("parameters") or functions[name].get("input_schema")
    return ToolCall(name, _object(_example(schema)))


def thoughts(body: Object) -> tuple[str, ...]:
    """Make the thoughts that the last message asks for with "think first", unless thinking is off."""
    is_on = _object(body.get("chat_template_kwargs")).get("enable_thinking") is not False
    return ("thought0 ", "thought1 ") if is_on and "think first" in _last_user_text(body).lower() else ()


def reasoning_items(body: Object) -> list[Object]:
    """Find the earlier thoughts in a request of the Responses API."""
    return [item for item in map(_object, _list(body.get("input"))) if item.get("type") == "reasoning"]


def structured_output(body: Object) -> object:
    """A value of the JSON schema that the request prescribes for the answer; None without a schema."""
    schema = _object(_object(body.get("response_format")).get("json_schema")).get("schema")
    return _example(schema) if schema else None


def invalid_field(body: Object) -> str:
    """The field of the prompt that has a wrong type, if there is one."""
    if not isinstance(body.get("input", ""), str | list):
        return "input"
    messages = body.get("messages", [])
    contents = (each.get("content") if isinstance(each, dict) else 0 for each in _list(messages))
    valid = isinstance(messages, list) and all(isinstance(each, str | list | None) for each in contents)
    return "" if valid else "messages"


def _example(schema: object) -> Any:
    """A value of a JSON schema. Objects have only their required properties."""
    rules = _object(schema)
    if "const" in rules or rules.get("enum"):
        return rules["const"] if "const" in rules else rules["enum"][0]
    if rules.get("type") == "object":
        properties = _object(rules.get("properties"))
        return {name: _example(properties.get(name)) for name in _list(rules.get("required"))}
    return EXAMPLES.get(str(rules.get("type")), "stub")


def _last_user_text(body: Object) -> str:
    """The last text of the user; empty if a tool's result came after it."""
    messages = body.get("messages") or body.get("input")
    if isinstance(messages, str):
        return messages
    turns = [each for each in map(_object, _list(messages)) if each.get("role") != "system"]
    last = turns[-1] if turns else {}
    kinds = [_object(part).get("type") for part in _list(last.get("content"))]
    if last.get("role") != "user" or "tool_result" in kinds:
        return ""
    return ["", *_texts(last)][-1]


def _texts(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, list):
        for each in value:
            yield from _texts(each)
    elif isinstance(value, dict):
        for field in TEXT_FIELDS:
            yield from _texts(value.get(field))


def _function(tool: object) -> Object:
    """Chat completions nest a function in its tool; the other APIs don't."""
    return _object(_object(tool).get("function") or tool)


def _object(value: object) -> Object:
    return value if isinstance(value, dict) else {}


def _list(value: object) -> list[Any]:
    return value if isinstance(value, list) else []
