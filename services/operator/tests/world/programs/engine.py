"""A model server with vLLM's command line. How it fares follows from its image, weights, flags and node."""

from __future__ import annotations

import asyncio
import json
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import asdict, dataclass

from noctaya_kit.simulation.connections import Connection
from noctaya_operator.kube.objects import Object

from world.files import KERNELS, File
from world.journal import Obstacle, Start
from world.kubernetes.containers import Container, Evicted, Exit
from world.kubernetes.state import Pod, amount
from world.machine import monotonic
from world.outside import Defect
from world.programs.lora import BY_FAMILY, Lora, Refused

IMPORT_SECONDS = 3
STOP_SECONDS = 2
BAD_CLIENT = "bad client"
"""The `user` whose requests give 500 on a healthy engine."""


@dataclass(frozen=True)
class Received:
    """A request for inference that an engine has begun to work on."""

    pod: Pod
    path: str
    body: Object
    at: float


class _Damaged(Exit):
    def __init__(self, obstacle: Obstacle, log: str) -> None:
        super().__init__(1, log)
        self.obstacle = obstacle


async def engine(container: Container, received: list[Received]) -> None:
    image = container.state.outside.images[container.spec["image"]]
    if container.pod.node.has_broken_driver:
        error = "nvidia-container-cli: initialization error: nvml error: driver/library version mismatch"
        raise Exit(128, reason="StartError", message=f"failed to create containerd task: {error}: unknown")
    await asyncio.sleep(IMPORT_SECONDS)
    for word in container.words:
        if word.partition("=")[0] in image.unknown_flags:
            raise Exit(2, f"vllm: error: unrecognized arguments: {word}")
    model = _model_argument(container)
    start = Start(container.pod, container.locate(model)[0], downloads_itself=not model.startswith("/"))
    container.state.journal.starts.append(start)
    try:
        file = start.file = await _find_weights(container, model)
        defect = image.defect or file.weights.defect or container.pod.node.defect
        await _load(container, file, defect)
    except _Damaged as ending:
        start.obstacle = ending.obstacle
        raise
    if defect is Defect.TAKES_NO_ADAPTERS and "--enable-lora" in container.words:
        raise Exit(1, "ValueError: GPT2LMHeadModel does not support LoRA yet.")
    lora = BY_FAMILY[image.family](container, model, container.values("--served-model-name") or [model])
    start.has_loaded = True
    port = int(container.value("--port", "8000"))
    server = container.servers[port] = Engine(container, file, defect, lora, received)
    container.on_healthy(lambda asked, path: asked == port and path in {"", "/health", "/v1/models"})
    await server.serve()


def _model_argument(container: Container) -> str:
    unnamed = [word for word in container.values("") if "/" in word]
    named = [value for flag in ("--model-path", "--model", "-m") for value in container.values(flag)]
    return ["", *unnamed[:1], *named][-1]


async def _find_weights(container: Container, model: str) -> File:
    if not model.startswith("/"):
        return await _from_hub(container, model)
    disk, place = container.locate(model)
    for path, file in disk.below(place).items():
        if file.weights and path.endswith(file.weights.files):
            return file
    raise _Damaged(Obstacle.WEIGHTS, f"OSError: No such file or directory: '{model}'")


async def _from_hub(container: Container, repository: str) -> File:
    """As the hub's client does, take the newest commit if the hub tells it, and trust any cached file."""
    outside = container.state.outside
    folder = f"{container.env.get('HF_HOME', '/root/.cache')}/hub/{repository}"
    weights = outside.find(f"hf://{repository}", container.value("--revision"))
    is_offline = "hub" in outside.down or "HF_HUB_OFFLINE" in container.env
    is_told = weights and container.knows(weights.token) and not is_offline
    path = f"{folder}/{weights.commit}" if is_told else folder
    if cached := container.files_at(path):
        return cached[-1]
    if is_offline:
        raise Exit(1, "huggingface_hub.errors.HfHubHTTPError: 429 Client Error: Too Many Requests")
    if weights is None:
        raise Exit(1, f"huggingface_hub.errors.RepositoryNotFoundError: 404 Client Error: {repository}")
    if not container.knows(weights.token):
        raise Exit(1, f"huggingface_hub.errors.GatedRepoError: 401 Client Error: {repository}")
    disk, place = container.locate(path, to_write=True)
    await asyncio.sleep(weights.download_seconds)
    if place not in disk.files and weights.size > disk.free:
        raise Exit(1, "OSError: [Errno 28] No space left on device")
    disk.files[place] = File(f"hf://{repository}", weights)
    return disk.files[place]


async def _load(container: Container, file: File, defect: Defect | None) -> None:
    node = container.pod.node
    if node.has_broken_gpus:
        raise _Damaged(Obstacle.GPU, "RuntimeError: CUDA error: uncorrectable ECC error encountered")
    if container.pod.lacks_device:
        raise _Damaged(Obstacle.GPU, "RuntimeError: No CUDA GPUs are available")
    if node.has_occupied_gpus:
        raise _Damaged(Obstacle.GPU, "torch.OutOfMemoryError: CUDA out of memory.")
    if container.pod.has_full_shm:
        raise Exit(135, "Fatal Python error: Bus error")
    if node.failing_starts:
        node.failing_starts -= 1
        raise Exit(1, "ValueError: Free memory on device (1.2/22.0 GiB) on startup is less than desired")
    context = container.value("--max-model-len", "0")
    if not context.isdigit():
        raise Exit(2, f"vllm: error: unrecognized arguments: {context}")
    is_too_long = int(context) > file.weights.context
    if is_too_long and "VLLM_ALLOW_LONG_MAX_MODEL_LEN" not in container.env:
        raise Exit(1, "ValueError: User-specified max_model_len is greater than the derived max_model_len")
    limit = amount(container.spec.get("resources", {}).get("limits", {}).get("memory", 0))
    if 0 < limit < file.weights.memory:
        raise Exit(137, reason="OOMKilled")
    if file.wear:
        error = "safetensors_rust.SafetensorError: Error while deserializing header: MetadataIncompleteBuffer"
        raise _Damaged(Obstacle.WEIGHTS, error)
    if node.hanging_loads:
        node.hanging_loads -= 1
        await container.stopping.wait()
        raise Exit(143)
    await asyncio.sleep(file.weights.load_seconds)
    _compile(container)
    match defect:
        case Defect.CRASHES_AT_START:
            raise Exit(1, "RuntimeError: Engine core initialization failed.")
        case Defect.NEVER_LOADS:
            await asyncio.Event().wait()
        case Defect.FILLS_THE_DISK:
            await asyncio.sleep(120)
            raise Evicted("The node was low on resource: ephemeral-storage.")


def _compile(container: Container) -> None:
    """Load the compiled kernels, or leave them for the next start."""
    folder = container.env.get("VLLM_CACHE_ROOT", "/root/.cache/vllm")
    disk, place = container.locate(f"{folder}/{KERNELS}", to_write=True)
    if disk.files.setdefault(place, File()).wear:
        raise _Damaged(Obstacle.KERNELS, "_pickle.UnpicklingError: pickle data was truncated")


class Engine:
    """A loaded model. An answer takes the `seconds` of its request, and tells who gave it."""

    def __init__(
        self, container: Container, file: File, defect: Defect | None, lora: Lora, received: list[Received]
    ) -> None:
        self.connections: list[Connection] = []
        self._container = container
        self._file = file
        self.defect = defect
        self.has_lost_its_device = False
        """If so, it answers as TEI does."""
        self._received = received
        self.lora = lora
        self._key = container.value("--api-key", container.env.get("VLLM_API_KEY", ""))
        self._slots: AbstractAsyncContextManager[None] = nullcontext()
        if slots := container.value("--parallel", ""):
            self.limit_slots(int(slots))
        self._warm_at: float | None = None
        self._ending = asyncio.get_running_loop().create_future()

    async def serve(self) -> None:
        draining = self._container.state.spawn(self._drain())
        try:
            raise await self._ending
        finally:
            draining.cancel()
            for connection in self.connections:
                connection.transport.close()

    def crash(self) -> None:
        self._end(Exit(1, "RuntimeError: CUDA error: an illegal memory access was encountered"))

    def limit_slots(self, slots: int) -> None:
        """Work on only so many requests at once. To the others, the engine looks stuck."""
        self._slots = asyncio.Semaphore(slots)

    def accept(self) -> asyncio.Protocol:
        return Connection(self)

    def _end(self, ending: Exit) -> None:
        if not self._ending.done():
            self._ending.set_result(ending)

    async def _drain(self) -> None:
        await self._container.stopping.wait()
        await asyncio.sleep(STOP_SECONDS)
        while answers := [each.answering for each in self.connections if each.answering]:
            await asyncio.wait(answers)
        self._end(Exit(0))

    def take(self, connection: Connection, path: str, key: str, body: bytes) -> None:
        if self.has_lost_its_device:
            connection.reply(424 if body else 503, {"error": "CUDA_ERROR_ILLEGAL_ADDRESS"})
        elif path == "/health":
            connection.reply(200, {})
        elif path.startswith("/health_generate"):
            if self.defect is not Defect.NEVER_ANSWERS:
                connection.reply(200, {})
        elif self._key not in {"", key}:
            connection.reply(401, {"error": "Unauthorized"})
        elif path in (pages := self.lora.pages()):
            connection.reply(200, pages[path])
        elif path == "/slots" and "--slots" in self._container.words:
            connection.reply(200, [self._slot()])
        elif not body:
            connection.reply(404, {"detail": "Not Found"})
        else:
            members = json.loads(body) if body.startswith(b"{") else {}
            connection.answering = self._container.state.spawn(self._infer(connection, path, members))

    def _slot(self) -> Object:
        """Describe the work as llama-server does. Its count of a prompt's tokens stops when it hangs."""
        is_processing = any(each.answering for each in self.connections)
        tokens = int(monotonic()) if is_processing and self.defect is not Defect.NEVER_ANSWERS else 0
        return {"id": 0, "is_processing": is_processing, "n_prompt_tokens_processed": tokens}

    async def _infer(self, connection: Connection, path: str, members: Object) -> None:
        try:
            adapters = self.lora.choose(path, members)
        except Refused as refusal:
            connection.reply(refusal.status, {"error": {"message": str(refusal)}})
            return
        except Exit as ending:
            self._end(ending)
            return
        self._received.append(Received(self._container.pod, path, members, monotonic()))
        self._warm_at = self._warm_at or monotonic() + self._file.weights.first_answer_seconds
        async with self._slots:
            await asyncio.sleep(max(0, self._warm_at - monotonic()) + members.get("seconds", 0.1))
        self._container.state.stale.set()
        is_probe = "user" not in members
        match self.defect:
            case Defect.FAILS_CHATS if "messages" in members:
                connection.reply(500, {"error": {"message": "the chat template is broken"}})
            case Defect.NO_CHAT_TEMPLATE if path == "/v1/chat/completions":
                connection.reply(400, {"error": {"message": "the model has no chat template"}})
            case Defect.REFUSES_THE_PROBE if is_probe:
                connection.reply(400, {"error": {"message": "user is required"}})
            case Defect.FAILS_THE_PROBE if is_probe:
                connection.reply(500, {"error": {"message": "KeyError: 'user'"}})
            case Defect.IGNORES_THE_PROBE if is_probe:
                await asyncio.Event().wait()
            case Defect.DIES_AT_A_REQUEST:
                self.crash()
            case Defect.ANSWERS_500:
                connection.reply(500, {"error": {"message": "Internal Server Error"}})
            case Defect.NEVER_ANSWERS:
                await asyncio.Event().wait()
            case _ if members.get("user") == BAD_CLIENT:
                connection.reply(500, {"error": {"message": "the grammar can't be parsed"}})
            case _:
                choice = {
                    "index": 0,
                    "message": {"role": "assistant", "content": "Hi"},
                    "finish_reason": "stop",
                }
                origin = {"pod": self._container.pod.number, "source": self._file.source}
                origin["commit"] = self._file.weights.commit
                origin["adapters"] = list(map(asdict, adapters))
                model = members.get("model", _model_argument(self._container))
                answer = {"model": model, "choices": [choice], "origin": origin}
                if members.get("stream"):
                    connection.reply_with_event(answer | {"choices": [choice | {"delta": choice["message"]}]})
                else:
                    connection.reply(200, answer)


def engines_in(pod: Pod) -> list[Engine]:
    servers = [server for container in pod.containers.values() for server in container.servers.values()]
    return [server for server in servers if isinstance(server, Engine)]
