"""The check itself: a first request to each model, the swaps, and the wait until both are on standby."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from typing import Any, Final

from noctaya_api.conditions import Phase
from noctaya_api.duration import format_duration, parse_duration
from noctaya_api.gateway_activations import ListedActivation
from noctaya_api.gateway_services import ListedStandby
from noctaya_api.keep import KeepError, keep_of
from noctaya_api.messages.standby import Policy, SupervisorState

from noctaya_cli.check.standby.report import CPU, Kind, Report, Step
from noctaya_cli.check.standby.sizes import Comparison, comparisons, has_measurement, has_remains
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError
from noctaya_cli.gateway_client import ACTIVATIONS, SERVICES, GatewayClient
from noctaya_cli.local.directory.request_files import RequestFiles
from noctaya_cli.local.directory.runs import RunState
from noctaya_cli.local.scaling.supervision import CHECK_SLEEP_AFTER, POLICY_DELAY, policy_file
from noctaya_cli.responses import lines_of
from noctaya_cli.views.service_view import ServiceView, view_of

INTERVAL: Final = 0.1
"""Seconds between two looks at a gateway; ten times as long for what takes minutes."""
NEWS_TIMEOUT: Final = 10.0
"""Seconds in which a gateway learns a supervisor's new state, and the supervisor reads the device."""
SLEEP_TIMEOUT: Final = 120.0
"""Seconds that an idle model's sleep may take."""
_DEFAULT_IDLE: Final = "5m"
GIVE_KEY: Final = "Give a key with --api-key."
PROMPT: Final = "The three primary colors are"
"""Shorter than a block of a prefix cache, whose hits can change a greedy answer."""
MAX_TOKENS: Final = 24
MAX_CHARACTERS: Final = 1 << 20
"""Of an answer's lines together, without heartbeats."""
_SHOWN: Final = 300
WHOLE_DEVICE_TIMEOUT: Final = 30.0
"""Seconds in which a run follows the request."""


@dataclass(frozen=True, kw_only=True)
class Answer:
    """A whole answer, and the seconds from the request to its first token."""

    text: str
    first_token: float


def request_body(model: str) -> dict[str, Any]:
    """A completion without a chat template, so that base models answer it too."""
    return {"model": model, "prompt": PROMPT, "max_tokens": MAX_TOKENS, "temperature": 0, "stream": True}


def read_answer(lines: Iterable[str], *, timeout: float, clock: Callable[[], float]) -> Answer:
    """Read server-sent events; the request is sent when `lines` is first read. Raises ClusterError."""
    begun, first_token = clock(), None
    text, other, size = "", "", 0
    for line in lines:
        if clock() - begun > timeout:
            raise ClusterError(f"no whole answer within {timeout:g} s")
        size += 0 if line.startswith(":") else len(line)
        if size > MAX_CHARACTERS:
            raise ClusterError(f"the answer is far longer than its {MAX_TOKENS} tokens")
        if not line.startswith("data:"):
            other += "" if line.startswith((":", "event:")) else line
        elif (data := line.removeprefix("data:").strip()) != "[DONE]":
            text += _chunk_text(data)
            first_token = clock() - begun if first_token is None else first_token
        elif first_token is not None:
            return Answer(text=text, first_token=first_token)
    raise ClusterError(error_text(other) if other.strip() else "the answer ended early")


def _chunk_text(data: str) -> str:
    try:
        return "".join(choice["text"] for choice in json.loads(data)["choices"])
    except (ValueError, KeyError, TypeError, RecursionError):
        raise ClusterError(error_text(data)) from None


def error_text(body: str, *, expected: str = "stream of tokens") -> str:
    """Code and message of an error in OpenAI's form; else the start of the body."""
    try:
        error = json.loads(body)["error"]
        is_key = error.get("code") == "invalid_api_key"
        # A report would take the word after "invalid_api_key:" for a key, and mask it.
        parts = ("message",) if is_key else ("code", "message")
        text = ": ".join(str(error[part]) for part in parts if error.get(part))
        advice = f" {GIVE_KEY}" if is_key else ""
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        text, advice = "", ""
    return " ".join((text or f"the answer is no {expected}: {body}").split())[:_SHOWN] + advice


@dataclass(frozen=True, kw_only=True)
class Options:
    """What the command line says of the check."""

    swaps: int
    timeout: float
    """Seconds for one answer, with its start."""
    api_key: str = field(default="", repr=False)
    quick: bool = False
    """Whether to leave out the memory with both models on standby."""


def request_headers(options: Options) -> dict[str, str]:
    """Forbid a fallback, and send the key. The API server keeps the header Authorization for itself."""
    return {"x-noctaya-fallback": "never"} | ({"x-api-key": options.api_key} if options.api_key else {})


def await_weights(
    control: Control, name: str, timeout: float, progress: Callable[[str], None]
) -> ServiceView:
    """Return a service once its download is over. Raises ClusterError."""
    if (view := view_of(control.service(name))).phase != Phase.PREWARMING:
        return view
    progress(f"waiting for the weights of {name}")
    # A download that moves may take any time.
    arrived, deadline = None, time.monotonic() + timeout
    while (view := view_of(control.service(name))).phase == Phase.PREWARMING:
        if view.prewarm.get("bytesDone") != arrived:
            arrived, deadline = view.prewarm.get("bytesDone"), time.monotonic() + timeout
        elif time.monotonic() >= deadline:
            stalled = f"no byte came for {format_duration(timeout)}; --timeout allows more time"
            raise ClusterError(f"the weights of {name} have not arrived: {stalled}")
        time.sleep(10 * INTERVAL)
    return view


@dataclass(kw_only=True)
class _Model:
    name: str
    gateway: GatewayClient
    sleep_after: float
    references: tuple[str, ...] = ()
    failed_sleeps: int = 0
    """The supervisor's count when the model was last awake."""

    def standby(self) -> ListedStandby | None:
        """Read what its supervisor says now. Raises ClusterError."""
        if not (services := self.gateway.read(SERVICES).services):
            raise ClusterError(f"{self.name} is no longer served")
        return services[0].standby


class Check:
    """Swaps two services of one place. `progress` gets a line before each wait."""

    def __init__(
        self, control: Control, pair: tuple[str, str], options: Options, progress: Callable[[str], None]
    ) -> None:
        self._control = control
        self._options = options
        self._progress = progress
        self._report = Report(models=pair)

    def run(self) -> Report:
        """Raises ClusterError if it can't begin; a later failure is part of the report."""
        first, second = models = [self._prepare(name) for name in self._report.models]
        with swapping(self._control, self._report.models) as idle:
            try:
                if idle:
                    first.sleep_after, second.sleep_after = idle[first.name], idle[second.name]
                    self._separate(first, second)
                for turn in range(2 + self._options.swaps):
                    model, other = (second, first) if turn % 2 else (first, second)
                    self._step(model, other, swap=max(0, turn - 1))
                    if turn < 2:
                        self._compare_sizes([model], awaited=has_measurement)
                    if turn in (1, 2):  # a quick swap would wake it before it is measured
                        self._compare_sizes([other], awaited=has_remains)
                if self._report.has_memory and not self._options.quick:
                    self._rest(models, last=model)
                self._compare_sizes(models, awaited=has_measurement)
            except ClusterError as error:
                self._report.errors.append(self._control.target.hint(str(error)))
        return self._report

    def _separate(self, first: _Model, second: _Model) -> None:
        """Two that are awake together would stay so, and never swap."""
        states = [model.standby() for model in (first, second)]
        if all(each and each.state == SupervisorState.AWAKE for each in states):
            self._progress(
                f"both are awake; waiting {first.sleep_after:g} s until {first.name} is on standby"
            )
            self._await_sleep(first)

    def _compare_sizes(self, models: list[_Model], *, awaited: Callable[[list[Comparison]], bool]) -> None:
        """Take the run's measurements, which follow a start or a sleep by a moment."""
        if not isinstance(self._control, LocalControl):
            return
        for _ in _attempts(NEWS_TIMEOUT, INTERVAL):
            if (state := self._control.state()) is None:
                return
            self._report.sizes = [each for model in models for each in comparisons(state, model.name)]
            if not self._report.sizes or awaited(self._report.sizes):
                return

    def _await_sleep(self, model: _Model) -> None:
        asleep = {SupervisorState.STANDBY, SupervisorState.DOWN}
        self._await(model, lambda each: each.state in asleep, timeout=model.sleep_after + SLEEP_TIMEOUT)

    def _prepare(self, name: str) -> _Model:
        """Refuse a service that can't swap, and wait for its weights."""
        raw = self._control.service(name)
        self._refuse(view_of(raw), raw["metadata"].get("annotations") or {})
        view = await_weights(self._control, name, self._options.timeout, self._progress)
        if broken := view.degraded:
            raise ClusterError(f"{name} has failed: {broken.text}")
        idle = parse_duration(raw["spec"]["scaling"].get("scaleDownStabilization") or _DEFAULT_IDLE)
        return _Model(name=name, gateway=self._control.gateway(view), sleep_after=idle)

    def _refuse(self, view: ServiceView, annotations: dict[str, str]) -> None:
        if not view.standby_period:
            raise ClusterError(
                f"{view.name} has no standby: it needs vLLM or SGLang, and spec.scaling.standby"
            )
        unpin = self._control.target.hint(f"`noctaya unpin {view.name} -n {view.namespace}`")
        if view.asleep:
            raise ClusterError(
                f"{view.name} is kept asleep; {unpin} ends that, unless a schedule asks for it"
            )
        with suppress(KeepError):
            keep = keep_of(annotations)
            if keep is not None and keep.holds(self._control.now()) and not keep.yielding:
                raise ClusterError(f"{view.name} is pinned, so it never leaves its device; {unpin} ends that")
            if keep is not None and keep.holds(self._control.now()):
                raise ClusterError(
                    f"{view.name} would wake by itself after `noctaya wake`; {unpin} ends that"
                )

    def _step(self, model: _Model, other: _Model, *, swap: int) -> None:
        label = f"swap {swap} of {self._options.swaps}: " if swap else "first request: "
        self._progress(label + model.name)
        before = model.gateway.read(ACTIVATIONS).activations
        answer = self._ask(model)
        activation = self._activation(model, known={each.id for each in before if each.ended})
        kind = _kind(activation)
        state = self._awake(model)
        if swap:
            agrees = answer.text in model.references
            verdict = agrees if agrees or len(set(model.references)) == 1 else None
        else:
            verdict = None
            self._take_references(model, answer, kind)
        self._report.steps.append(
            Step(
                model=model.name,
                swap=swap,
                kind=kind,
                phases=activation.swap if activation else None,
                first_token=answer.first_token,
                answer=answer.text,
                agrees=verdict,
                memory=state.memory_bytes,
            )
        )
        if other.references:
            self._confirm_sleep(other, awake=model)

    def _ask(self, model: _Model) -> Answer:
        headers, timeout = request_headers(self._options), self._options.timeout
        lines = lines_of(model.gateway.post("/v1/completions", request_body(model.name), headers, timeout))
        try:
            return read_answer(lines, timeout=timeout, clock=time.monotonic)
        except ClusterError as error:
            raise ClusterError(f"{model.name}: {error}{self._engine_error(model.name)}") from error

    def _engine_error(self, name: str) -> str:
        with suppress(ClusterError):
            if failure := view_of(self._control.service(name)).failure:
                return f"; its engine said: {failure.message}"
        return ""

    def _take_references(self, model: _Model, first: Answer, kind: Kind) -> None:
        """A second answer shows whether the engine repeats itself at all."""
        model.references = (first.text, self._ask(model).text)
        if len(set(model.references)) > 1:
            self._report.notes.append(
                f"{model.name} gave two different greedy answers in a row, so a third one proves no fault"
            )
        if kind is not Kind.FULL_START:
            self._report.notes.append(
                f"{model.name} was resident before the check, so its first answer may have followed a sleep; "
                "stop it first to compare with a fresh engine"
            )

    def _activation(self, model: _Model, *, known: set[str]) -> ListedActivation | None:
        """The activation that the last request waited for; None if it did not wait."""
        fresh = (each for each in model.gateway.read(ACTIVATIONS).activations if each.id not in known)
        return next((each for each in fresh if each.ready), None)

    def _awake(self, model: _Model) -> ListedStandby:
        """The state of a model that has just answered, with the device's memory if that can be read."""
        expects_memory = self._report.has_memory or not self._report.steps
        state = self._await(
            model, lambda each: each.memory_bytes is not None or each.device == CPU or not expects_memory
        )
        if state is None:
            raise ClusterError(f"the gateway of {model.name} knows no supervisor; is the rollout finished?")
        if self._report.device not in {"", state.device}:
            raise ClusterError(
                f"{model.name} is on the device {state.device}, the other model on {self._report.device}, "
                "so they don't swap; put both on one accelerator"
            )
        self._report.device, model.failed_sleeps = state.device, state.failed_sleeps
        return (
            state if state.state == SupervisorState.AWAKE else state.model_copy(update={"memory_bytes": None})
        )

    def _confirm_sleep(self, model: _Model, *, awake: _Model) -> None:
        state = self._await(model, lambda each: each.state in {SupervisorState.STANDBY, SupervisorState.DOWN})
        if state is not None and state.state == SupervisorState.AWAKE:
            raise ClusterError(
                f"{model.name} is still awake after {awake.name} has answered: they are on different nodes, "
                "or other clients use them"
            )
        if state is not None and state.failed_sleeps > model.failed_sleeps:
            self._report.errors.append(_failed_sleep(model.name, state.message))

    def _rest(self, models: list[_Model], *, last: _Model) -> None:
        """Read the device's memory once the model that answered last is on standby too."""
        self._progress(f"waiting {last.sleep_after:g} s until both are on standby; --quick leaves this out")
        self._await_sleep(last)
        state = self._await(last, lambda each: each.memory_bytes is not None)
        states = [model.standby() for model in models]
        if state is not None and all(each and each.state == SupervisorState.STANDBY for each in states):
            self._report.standby_memory = state.memory_bytes
        elif state is not None and state.failed_sleeps > last.failed_sleeps:
            self._report.errors.append(_failed_sleep(last.name, state.message))
        else:
            self._report.notes.append(
                "the models were never both on standby: a client or a schedule uses them"
            )

    def _await(
        self, model: _Model, holds: Callable[[ListedStandby], bool], *, timeout: float | None = None
    ) -> ListedStandby | None:
        """The first state of which `holds` is true; when time is up, the last one."""
        for _ in _attempts(timeout or NEWS_TIMEOUT, 10 * INTERVAL if timeout else INTERVAL):
            state = model.standby()
            if state is not None and holds(state):
                break
        return state


def _kind(activation: ListedActivation | None) -> Kind:
    if activation is None:
        return Kind.AWAKE
    started = activation.swap.full_start if activation.swap else not activation.resident
    return Kind.FULL_START if started else Kind.WAKE


def _attempts(timeout: float, interval: float) -> Iterator[None]:
    """Yields at once, and then after each interval until the time is up."""
    deadline = time.monotonic() + timeout
    yield
    while time.monotonic() < deadline:
        time.sleep(interval)
        yield


def _failed_sleep(name: str, message: str) -> str:
    cause = message.removeprefix("the sleep failed: ")
    return f"the sleep of {name} failed, so its engine was ended{f': {cause}' if cause else ''}"


@contextmanager
def swapping(control: Control, pair: Sequence[str]) -> Iterator[dict[str, float]]:
    """Let each of the pair take its device whole. Raises ClusterError.

    Gives the idle seconds until each one's standby; nothing where devices are whole anyway.
    """
    state = control.state() if isinstance(control, LocalControl) else None
    if not isinstance(control, LocalControl) or state is None or not state.memory:
        yield {}
        return
    if names := in_the_way(state, pair):
        stops = " and ".join(
            control.target.hint(f"`noctaya stop {name} -n {namespace}`") for namespace, name in names
        )
        raise ClusterError(
            f"the check needs the device alone, and a model without standby is on it; {stops} frees it"
        )
    with ExitStack() as stack:
        try:
            for name in pair:
                stack.enter_context(RequestFiles(control.run.directory, name).ask_whole_device())
            idle = {name: _policy_without_size(control, name).sleep_after for name in pair}
        except OSError as error:
            raise ClusterError(f"can't use {control.run.directory}: {error.strerror or error}") from error
        time.sleep(POLICY_DELAY)
        yield idle


def in_the_way(state: RunState, pair: Sequence[str]) -> list[tuple[str, str]]:
    """Namespace and name of the services without standby on a device which the pair has, or can't avoid."""
    plain = {each.name for each in state.services if not each.view.standby_period}
    devices = [{each.service for each in device.holders} for device in state.memory[:-1] or state.memory]
    needed = [names for names in devices if names & {*pair}]
    if not needed and all(names & plain for names in devices):
        needed = devices[:1]
    blockers = plain & set[str]().union(*needed)
    return [(each.namespace, each.name) for each in state.services if each.name in blockers]


def _policy_without_size(control: LocalControl, name: str) -> Policy:
    for _ in _attempts(WHOLE_DEVICE_TIMEOUT, INTERVAL):
        policy = Policy.model_validate_json(policy_file(control.run.directory, name).read_bytes())
        if not policy.size and policy.sleep_after <= CHECK_SLEEP_AFTER:
            return policy
    raise ClusterError(f"the run did not give {name} a whole device within {WHOLE_DEVICE_TIMEOUT:g} s")
