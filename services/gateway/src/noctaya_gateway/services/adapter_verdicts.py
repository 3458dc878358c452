"""Which versions of adapters have answered, and which the engine refuses.

vLLM has the same words for an adapter that it can't load and for a core that has died, and its other errors
may repeat a client's text. So a client's request only raises a suspicion. The verdict comes from a request of
the gateway's own, between two that the base answers.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from functools import partial
from http import HTTPStatus
from typing import Final

from noctaya_api.gateway_services import ListedAdapters, RefusedAdapter
from noctaya_service.text.printable import printable

from noctaya_gateway.backends.balancer import Address
from noctaya_gateway.backends.json_client import Response, Unreadable
from noctaya_gateway.catalogue.model_names import ModelNames
from noctaya_gateway.proof.forms import Form, effective_status, forms_of
from noctaya_gateway.variants.adapters import load_failure

TEST_SECONDS: Final = 60.0
"""A replica that takes longer gives no verdict."""
_MOST_REFUSALS: Final = 100
"""In one report. A refused version leaves the table, which makes room for the next."""
_FORMS: Final = (*forms_of(None), Form("/classify", {"input": "Hello"}), Form("/pooling", {"input": "Hello"}))

Send = Callable[[Address, Sequence[bytes], Form, str], Awaitable[Response]]
"""Asks a replica for a model, with further header lines. Raises Unreadable."""


def refusal_words(error: bytes, folder: str, variant: str) -> str:
    """Return the engine's words, with the variant's name, if it says that it can't load a folder."""
    return printable(load_failure(error, folder).replace(folder, variant))


class AdapterVerdicts:
    """What one gateway knows of a service's adapters. The operator or `noctaya run` stores it.

    Args:
        names: returns the service's names of the moment.
        replicas: returns those that get requests.
        send: sends the gateway's own requests.
    """

    def __init__(
        self, *, names: Callable[[], ModelNames], replicas: Callable[[], Collection[Address]], send: Send
    ) -> None:
        self.answered = set[str]()
        """The folders that have given output to a client."""
        self._names = names
        self._replicas = replicas
        self._send = send
        self._refused: dict[str, RefusedAdapter] = {}
        self._tests: dict[str, asyncio.Task[None]] = {}

    def suspect(self, folder: str, lines: Sequence[bytes]) -> None:
        """Test a version that a client's request could not get. `lines` have the key for the engine."""
        if folder in self.answered or folder in self._refused or folder in self._tests:
            return
        self._tests[folder] = asyncio.create_task(self._test(folder, lines), name="test of an adapter")
        self._tests[folder].add_done_callback(lambda _: self._tests.pop(folder))

    def report(self) -> ListedAdapters | None:
        """List the verdicts, after forgetting those whose version or replica has gone."""
        if not (self.answered or self._refused):
            return None
        folders = self._names().folders
        addresses = set(map(str, self._replicas()))
        self.answered.intersection_update(folders)
        standing = [
            (folder, refusal)
            for folder, refusal in self._refused.items()
            if folder in folders and refusal.address in addresses
        ]
        self._refused = dict(standing)
        return ListedAdapters(answered=tuple(sorted(self.answered)), refused=dict(standing[:_MOST_REFUSALS]))

    async def close(self) -> None:
        """End the tests."""
        for test in self._tests.values():
            test.cancel()
        await asyncio.gather(*self._tests.values(), return_exceptions=True)

    async def _test(self, folder: str, lines: Sequence[bytes]) -> None:
        """Ask each replica, since one may lack the memory that another has."""
        variant = self._names().folders.get(folder, folder)
        refusal = None
        for address in tuple(self._replicas()):
            if (response := await self._ask_if_healthy(address, folder, lines)) is None:
                continue
            if _is_answer(response):
                return
            if words := refusal_words(bytes(response.body), folder, variant):
                refusal = RefusedAdapter(address=str(address), message=words)
        if refusal is not None:
            self._refused[folder] = refusal

    async def _ask_if_healthy(self, address: Address, folder: str, lines: Sequence[bytes]) -> Response | None:
        """Return a replica's response for a folder; None unless its base answers before and after."""
        base = self._names().main
        send = partial(self._send, address, lines)
        with suppress(Unreadable, TimeoutError):
            async with asyncio.timeout(TEST_SECONDS):
                for form in _FORMS:
                    if _is_answer(await send(form, base)):
                        response = await send(form, folder)
                        return response if _is_answer(await send(form, base)) else None
        return None


def _is_answer(response: Response) -> bool:
    status = effective_status(response.status, bytes(response.body), is_complete=response.complete)
    return status == HTTPStatus.OK
