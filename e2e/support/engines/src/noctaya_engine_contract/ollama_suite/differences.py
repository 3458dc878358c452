"""The differences that the suite allows. Each is a row of "Differences from Ollama" in the reference."""

import re
from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True)
class Difference:
    row: str
    """The first cell of its row."""
    facts: str
    """A pattern for the whole names of the facts that may differ."""
    calls: str = ".*"
    engine: str = ""
    """The only engine that has it."""

    def allows(self, engine: str, call: str, fact: str) -> bool:
        is_meant = self.engine in ("", engine) and re.fullmatch(self.calls, call)
        return bool(is_meant and re.fullmatch(self.facts, fact.replace("'", "")))


_ALL: Final = ".*"
"""One server refuses what the other answers."""
_DESCRIBED: Final = r"/api/(show |(tags|ps) models\..*\.)"
_READ_BY_CLIENTS: Final = r"general\.architecture|.*\.(context|embedding)_length"

DIFFERENCES: Final = (
    Difference("An error", r"\S+ code"),
    Difference("A wrong option or `format`", "/api/chat status code", "error_for_a_wrong_value"),
    Difference(
        "`format`",
        r"\S+ (eval_count|message\.content|pieces\.response)",
        "chat_in_json|.*_with_a_schema|command_run_with_an_image",
        engine="llama-server",
    ),
    Difference("More than four `stop` strings", r"\S+ \w+_count", "chat_with_many_stop_words", engine="vllm"),
    Difference("`num_ctx`", "/api/chat prompt_eval_count", "chat_with_a_small_context"),
    Difference("A last message beyond the context", _ALL, "chat_with_too_long_a_message"),
    Difference("`images` for a text model", _ALL, "chat_with_an_image_that_the_model_cannot_see"),
    Difference("`context`", "/api/generate context"),
    Difference("`context`", _ALL, "generate_with_a_context"),
    Difference("`template`", _ALL, "generate_with_a_template"),
    Difference("`suffix`", _ALL, "generate_with_a_suffix", engine="vllm"),
    Difference("`suffix`", "/api/show capabilities", "show_a_coder", engine="vllm"),
    Difference("Embeddings of a chat model", _ALL, "embed_with_a_chat_model"),
    Difference("`keep_alive`", r"/api/ps .*\.expires_at", "keep_alive_for_ever"),
    Difference(
        "`/api/show`",
        r"/api/show (modelfile|template|parameters|tensors|projector_info.*|details\.parent_model)",
    ),
    Difference("`/api/show`", rf"/api/show model_info\.(?!{_READ_BY_CLIENTS}).*"),
    Difference("The context in `/api/show`", r"/api/show model_info\.llama\.context_length"),
    Difference("Details", rf"{_DESCRIBED}details\.quantization_level", engine="llama-server"),
    Difference(
        "Details", rf"{_DESCRIBED}(size|details\.(format|parameter_size|quantization_level))", engine="vllm"
    ),
    Difference("`/api/tags`", r"/api/tags .*\.capabilities"),
    Difference("`/api/ps`", r"/api/ps .*\.(size|modified_at)"),
    Difference("`/api/pull`", "/api/pull (pieces.*|status code|content type)", "command_pull"),
    Difference("The store", _ALL, "change_the_store"),
)
