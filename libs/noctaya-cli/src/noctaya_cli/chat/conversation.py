"""The messages of a conversation, and the requests that continue it."""

from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from typing import Final

from noctaya_cli.chat.model import Model
from noctaya_cli.chat.screen import Screen
from noctaya_cli.chat.stream import ContextFull, KeptAsleep, read_pieces
from noctaya_cli.responses import lines_of
from noctaya_cli.views.explain import wake_command
from noctaya_cli.views.service_view import view_of
from noctaya_cli.views.state import State

SILENCE_TIMEOUT: Final = 3600.0
"""Seconds. The gateway ends a wait by its own limit, and the user can press Ctrl-C."""


class Conversation:
    """`messages` has each question with its answer. `remark` gets what the user should know of an answer.

    The `system` message goes before them in each request, and so is never dropped.
    """

    def __init__(
        self, model: Model, *, api_key: str, remark: Callable[[str], None], system: str = ""
    ) -> None:
        self.messages: list[dict[str, str]] = []
        self._system = [{"role": "system", "content": system}] if system else []
        self._model, self._remark = model, remark
        # The API server keeps the header Authorization for itself.
        self._headers = {"x-noctaya-progress": "1"} | ({"x-api-key": api_key} if api_key else {})

    def ask(self, question: str) -> None:
        """Show the answer, and drop the older half of the messages while they don't fit. Raises ClusterError.

        Messages are dropped only for an answer, so a question that is too long by itself loses none.
        """
        earlier = before = self.messages
        while True:
            try:
                return self._answer(earlier, {"role": "user", "content": question})
            except ContextFull:
                if not earlier or self.messages is not before:  # an answer that has begun is not repeated
                    raise
                earlier = earlier[len(earlier) - len(earlier) // 4 * 2 :]  # whole pairs

    def _answer(self, earlier: list[dict[str, str]], question: dict[str, str]) -> None:
        model, words, answerer, reason = self._model, list[str](), "", ""
        view = view_of(model.control.model(model.targets[0].name))
        # The gateway's first progress comes only with a heartbeat, which is seconds away.
        is_cold = len(model.targets) == 1 and view.state in {State.ASLEEP, State.STANDBY, State.STARTING}
        gateway = model.control.gateway(replace(view, url=model.url or view.url))
        body = {"model": model.name, "stream": True, "messages": [*self._system, *earlier, question]}
        chunks = gateway.post("/v1/chat/completions", body, self._headers, SILENCE_TIMEOUT)
        try:
            # Closing the connection stops the engine.
            with Screen(model.name, "starting" if is_cold else "waiting") as screen, closing(chunks):
                for piece in read_pieces(lines_of(chunks)):
                    words.append(piece.text)
                    answerer, reason = piece.model or answerer, piece.finish_reason or reason
                    screen.show(piece)
        except KeptAsleep as error:
            if not view.asleep:  # a model that was just removed gets the same refusal
                raise
            raise KeptAsleep(f"{error} {wake_command(view, model.control.target)} ends the sleep.") from None
        finally:
            if answerer != model.name and answerer in {each.fallback for each in model.targets} - {""}:
                self._remark(f"the fallback {answerer} answered in place of {model.name}")
            if text := "".join(words):  # also the beginning of an answer, which the user has read
                if dropped := len(self.messages) - len(earlier):
                    self._remark(f"the context was full, so the {dropped} oldest messages were dropped")
                self.messages = [*earlier, question, {"role": "assistant", "content": text}]
        if reason == "length":
            self._remark("the answer was cut off at the end of the context, or at the engine's limit")
