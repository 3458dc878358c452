"""vLLM's store of responses, which each process has for itself."""

import asyncio

from ..apis.answer import Object
from ..apis.responses import ModelResponse
from ..generator import Generator
from .plain import Refusal


class ResponseStore:
    """Responses by id, and the tasks of those that run in the background. It never forgets one."""

    def __init__(self, generator: Generator) -> None:
        self._generator = generator
        self._responses: dict[str, Object] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}

    def get(self, response_id: str) -> Object:
        if response_id not in self._responses:
            message = f"Response with id '{response_id}' not found."
            raise Refusal(404, message, type="invalid_request_error", param="response_id")
        return self._responses[response_id]

    def put(self, response: ModelResponse) -> None:
        self._responses[response.response_id] = response.whole()

    def queue(self, response: ModelResponse) -> Object:
        """Store a response as `queued`, which it stays until its end."""
        queued = self._responses[response.response_id] = response.without_output("queued")
        return queued

    def start(self, response: ModelResponse) -> None:
        async def run() -> None:
            await self._generator.run_in_background(response)
            self.put(response)

        self._tasks[response.response_id] = asyncio.create_task(run())

    def cancel(self, response_id: str) -> Object:
        response = self.get(response_id)
        if response["status"] != "queued":
            message = "Cannot cancel a synchronous response."
            raise Refusal(400, message, type="invalid_request_error", param="response_id")
        if task := self._tasks.get(response_id):
            task.cancel()
        response["status"] = "cancelled"
        return response

    async def close(self) -> None:
        for task in self._tasks.values():
            task.cancel()
        await asyncio.gather(*self._tasks.values(), return_exceptions=True)
