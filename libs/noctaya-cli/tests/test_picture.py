"""The live view on narrow terminals, and the request that it suggests."""

import io
import json
import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from noctaya_api.v1alpha1.task import Task
from noctaya_cli.local.journal.events import EventKind
from noctaya_cli.local.journal.timeline import Activation, Mark
from noctaya_cli.local.plan.service_plan import ContainerPlan, ServedModel
from noctaya_cli.local.report.display import LiveView
from noctaya_cli.local.report.sentences import curl_line
from noctaya_cli.local.report.status import Phase, ServiceStatus
from noctaya_cli.local.weights.downloads import DownloadProgress
from noctaya_cli.views.memory import DeviceMemory, Holder
from rich.console import Console

from .planned import bare_plan
from .test_machine import service_plan
from .test_shown import event, status

URL = "http://127.0.0.1:8080/v1"
CAUSE = (
    "one-1: ended 3 times, the last time with exit code 1; it said: ValueError: To serve at least one "
    "request with the model's max seq len (40960), 5.62 GiB KV cache is needed"
)


class Screen:
    def __init__(
        self,
        *statuses: ServiceStatus,
        width: int = 80,
        memory: tuple[DeviceMemory, ...] = (),
        **downloads: DownloadProgress,
    ) -> None:
        self._out = io.StringIO()
        self._console = Console(file=self._out, width=width, height=24)
        self.view = LiveView(
            self._console,
            statuses=lambda: list(statuses),
            directory=Path("/logs"),
            downloads=lambda: downloads,
            memory=lambda: memory,
        )

    def lines(self) -> list[str]:
        """What was printed so far, and the picture."""
        self._console.print(self.view.picture())
        return self._out.getvalue().splitlines()


@pytest.mark.parametrize("width", [60, 80])
def test_no_step_of_a_cold_start_is_torn_apart(width: int) -> None:
    activation = Activation({mark: 100.0 * index for index, mark in enumerate(Mark)})
    lines = Screen(replace(status(), activation=activation), width=width).lines()
    assert max(map(len, lines)) <= width
    for step in ("demand 100.00", "→ load 100.00", "→ first byte 100.00"):
        assert any(step in line for line in lines)


@pytest.mark.parametrize("width", [60, 80])
@pytest.mark.parametrize("kind", [None, EventKind.ACTIVATION_DOOMED, EventKind.REPLICA_UNREADY])
def test_a_failure_is_wrapped_and_keeps_its_cause(width: int, kind: EventKind | None) -> None:
    screen = Screen(status(Phase.DEGRADED, reason="" if kind else CAUSE), width=width)
    for _ in range(2 if kind is EventKind.ACTIVATION_DOOMED else bool(kind)):
        screen.view(event(kind or EventKind.PHASE, reason=CAUSE))
    lines = screen.lines()
    assert max(map(len, lines)) <= width
    assert " ".join(" ".join(lines).split()).count(CAUSE) == 1


def test_an_address_is_shown_only_once_it_works() -> None:
    screen = Screen(status())
    assert "http" not in "".join(screen.lines())
    screen.view(event(EventKind.ADDRESS, url=URL))
    screen.view(event(EventKind.SERVICE_STARTED, url=URL, model="m"))
    assert "".join(screen.lines()).count(URL) == 2


def test_a_download_has_a_bar() -> None:
    progress = DownloadProgress(state="Downloading", done=10**9, total=4 * 10**9, rate=10**7, eta=300)
    lines = Screen(status(Phase.PREWARMING), one=progress).lines()
    assert "  █████···············  25%  1.0 GB of 4.0 GB  10.0 MB/s  5m left" in lines


def test_many_services_fit_the_height() -> None:
    screen = Screen(*(replace(status(), plan=bare_plan(f"model-{number}")) for number in range(18)))
    for _ in range(6):
        screen.view(event(EventKind.REPLICA_READY))
    lines = screen.lines()
    assert len(lines) < 24
    assert sum("model-" in line for line in lines) == 18


@pytest.mark.parametrize(("services", "bar", "holders"), [(2, 1, 2), (18, 1, 0), (22, 0, 0)])
def test_the_memory_takes_the_room_that_the_services_leave(services: int, bar: int, holders: int) -> None:
    names = [f"model-{number}" for number in range(services)]
    held = tuple(Holder(service=name, size=1 << 30) for name in names)
    memory = (DeviceMemory(name="RAM", total=32 << 30, holders=held),)
    lines = Screen(*(replace(status(), plan=bare_plan(name)) for name in names), memory=memory).lines()
    assert len(lines) < 24
    assert [sum(text in line for line in lines) for text in ("RAM [", "estimated")] == [bar, holders]


def test_the_curl_line_is_printed_unbroken(tmp_path: Path) -> None:
    command = curl_line(service_plan(tmp_path), url=URL, keyed=True)
    screen = Screen(width=60)
    screen.view(event(EventKind.EXAMPLE, command=command))
    assert command in screen.lines()
    assert "Authorization: Bearer $API_KEY" in shlex.split(command)


@pytest.mark.parametrize(
    ("command", "path", "field"),
    [
        (("llama-server",), "chat/completions", "messages"),
        (("llama-server", "--embeddings"), "embeddings", "input"),
        (("sh", "-c", "vllm serve x --runner=pooling"), "embeddings", "input"),
        (("/bin/text-embeddings-router",), "embeddings", "input"),
    ],
)
def test_the_curl_line_suits_the_engine(
    tmp_path: Path, command: tuple[str, ...], path: str, field: str
) -> None:
    plan = replace(service_plan(tmp_path), container=ContainerPlan(command=command))
    words = shlex.split(curl_line(plan, url=URL, keyed=False))
    assert words[1] == f"{URL}/{path}"
    assert json.loads(words[-1]).keys() >= {"model", field}


@pytest.mark.parametrize(
    ("program", "tasks", "path", "end"),
    [
        ("vllm", "embed,rerank", "/v1/embeddings", '"input"'),
        ("llama-server", "rerank", "/v1/rerank", '"documents"'),
        ("text-embeddings-router", "rerank", "/rerank", '"texts"'),
        ("vllm", "transcribe", "/v1/audio/transcriptions", "file=@"),
    ],
)
def test_the_curl_line_follows_the_task(
    tmp_path: Path, program: str, tasks: str, path: str, end: str
) -> None:
    plan = service_plan(tmp_path)
    endpoint = replace(
        plan.endpoint, served=ServedModel(tasks=tuple(Task(each) for each in tasks.split(",") if each))
    )
    plan = replace(plan, container=ContainerPlan(command=(program,)), endpoint=endpoint)
    words = shlex.split(curl_line(plan, url=URL, keyed=False))
    assert (words[1], end in words[-1]) == (URL.removesuffix("/v1") + path, True)
