"""What real engines have in common: more APIs, tool calls, and answers that end before their limit."""

import json
import os
import re
from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import ClassVar

from ..apis import prompt
from ..apis.answer import Answer, Object, ToolCall
from ..apis.messages import Message
from ..apis.responses import ModelResponse
from ..connection import Request, Response
from .plain import CHAT, COMPLETIONS, Plain, Refusal, tokens_in_query

RESPONSES = "/v1/responses"
MESSAGES = "/v1/messages"
EMBEDDINGS = "/v1/embeddings"
COUNT_TOKENS = "/v1/messages/count_tokens"
PROMPT_FIELDS = {
    CHAT: "messages",
    COMPLETIONS: "prompt",
    RESPONSES: "input",
    MESSAGES: "messages",
    EMBEDDINGS: "input",
}


class Engine(Plain, ABC):
    apis: ClassVar[Mapping[str, type[Answer]]] = {**Plain.apis, RESPONSES: ModelResponse, MESSAGES: Message}

    @abstractmethod
    def select_model(self, path: str, body: Object) -> tuple[str, str]:
        """The name in the answer and the weights that give it. Raises a Refusal for a bad request."""

    def tool_call(self, body: Object) -> ToolCall | None:
        return prompt.tool_call(body, prompt.tool_choice(body))

    def invalid(self, field: str) -> Refusal:
        """The refusal of a request whose `field` has a wrong type."""
        return Refusal(400, f"'{field}' has a wrong type")

    def send(self, answer: Answer) -> Response:
        """The response that carries an answer. Raises a Refusal if the engine would not generate it."""
        return self.generator.send(answer)

    def count_tokens(self, request: Request) -> bytes:
        body = self.parse(request)
        self.select_model(MESSAGES, body)
        return self.replies.json(200, {"input_tokens": prompt.count_tokens(body)})

    def generate(self, request: Request, body: Object) -> Response:
        if field := prompt.invalid_field(body):
            raise self.invalid(field)
        model, weights = self.select_model(request.path, body)
        output = prompt.structured_output(body)
        words = [] if output is None else re.findall(r"\S+\s*", json.dumps(output))
        limit, natural = prompt.token_limit(body), len(words) or self.generator.behaviour.token_count
        wanted = natural if limit is None else limit if body.get("ignore_eos") else min(limit, natural)
        tokens = tokens_in_query(request, default=wanted)
        call = self.tool_call(body)
        thoughts = prompt.thoughts(body) if request.path == CHAT else ()
        answer = self.apis[request.path](
            request=body,
            id=os.urandom(8).hex(),
            model=model,
            tokens=len(thoughts) + (2 if call else tokens),
            token_size=self.generator.behaviour.token_size,
            prompt_tokens=prompt.count_tokens(body),
            weights=weights,
            truncated=tokens == limit and not call,
            call=call,
            words=words,
            thoughts=thoughts,
        )
        return self.send(answer)
