"""Runs in vLLM's own Python: parses command lines from standard input, and prints what vLLM makes of them."""

import json
import sys
from typing import Any

from vllm.entrypoints.common.cli_args import make_arg_parser, validate_parsed_serve_args
from vllm.parser.parser_manager import ParserManager
from vllm.parser.response_template import validate_response_template_for_serving
from vllm.tokenizers import get_tokenizer
from vllm.utils.argparse_utils import FlexibleArgumentParser


def served_fields(template: dict[str, Any]) -> list[str]:
    try:
        return list(validate_response_template_for_serving(template).fields)
    except (TypeError, ValueError):
        return []


def refusal(tools: str, reasoning: str, tokenizer: object) -> str:
    """Why vLLM would not start with these parsers and this tokenizer."""
    try:
        ParserManager.get_parser(tools or "hermes", reasoning, enable_auto_tools=True, tokenizer=tokenizer)
    except TypeError as error:
        return str(error)
    return ""


def main() -> None:
    question = json.load(sys.stdin)
    parser = make_arg_parser(FlexibleArgumentParser())
    parsed = []
    for words in question["lines"]:
        args = parser.parse_args(["model", *words])
        validate_parsed_serve_args(args)
        ParserManager.get_parser(args.tool_call_parser, args.reasoning_parser, args.enable_auto_tool_choice)
        parsed.append({name: getattr(args, name) for name in question["options"]})
    tokenizer = get_tokenizer(question["tokenizer"])
    refusals = [refusal(tools, reasoning, tokenizer) for tools, reasoning in question["shared"]]
    fields = [served_fields(each) for each in question["templates"]]
    print(json.dumps({"parsed": parsed, "fields": fields, "refusals": refusals}))


if __name__ == "__main__":
    main()
