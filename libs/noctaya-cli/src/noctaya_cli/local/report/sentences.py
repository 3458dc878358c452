"""Events and downloads as short sentences for people, and a first request to paste into a shell. Pure."""

from noctaya_api.keep import Keep, time_text
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine
from rich.filesize import decimal

from noctaya_cli.local.journal.events import Event, EventKind, note_event
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.weights.downloads import DownloadProgress
from noctaya_cli.text.first_request import curl_arguments, listing_arguments
from noctaya_cli.text.notes import DRY_RUN_ONLY
from noctaya_cli.views.origin import Origin
from noctaya_cli.views.state import STATE_OF_PHASE, State

SENTENCES = {
    EventKind.SCALER_LOST: "can't see its requests, so it may wake late: {reason}",
    EventKind.ADDRESS: "all models at {url}",
    EventKind.SERVICE_STARTED: "serving {model} at {url}",
    EventKind.OWN_ADDRESS: "for clients that name no model, it is at {url}",
    EventKind.NOTE: "note: {text}",
    EventKind.WARNING: "warning: {text}",
    EventKind.GATEWAY_EXITED: "the process that takes requests ended ({reason}), and starts again",
    EventKind.ACTIVATED: "a request wakes it",
    EventKind.SCALED: "goes from {from} to {to} replicas",
    EventKind.PROCESS_STARTED: "engine {replica} started as process {pid} on port {port}",
    EventKind.REPLICA_READY: "engine {replica} is ready",
    EventKind.REPLICA_UNREADY: "engine {replica} is not ready ({reason})",
    EventKind.REPLICA_DRAINING: "engine {replica} may finish its answers for up to {seconds:g} s",
    EventKind.REPLICA_EXITED: "engine {replica} ended ({reason}) after {ran_seconds:g} s",
    EventKind.REPLICA_BACKOFF: "engine {replica} starts again in {seconds:g} s",
    EventKind.REPLICA_GONE: "engine {replica} has stopped",
    EventKind.ENGINE_REPLACED: "{text}",
    EventKind.ACTIVATION_DOOMED: "can't start: {reason}",
    EventKind.SCHEDULE: "{text}",
    EventKind.AWAITS_ACCELERATORS: "{reason}",
    EventKind.GIVES_ACCELERATORS: "{how}",
    EventKind.AWAITS_DEVICE: "{reason}",
    EventKind.WOKE: "{text}",
    EventKind.PRELOADED: "{text}",
    EventKind.EXAMPLE: "try: {command}",
    EventKind.RELOADED: "{files} reloaded: {text}",
    EventKind.EDIT_REFUSED: "the edit is refused:\n{text}",
    EventKind.FILES_REPLACED: "its files have been replaced, and the new ones answer from now on",
    EventKind.DOWNLOAD_STARTED: "downloading {model}",
    EventKind.DOWNLOAD_PROGRESS: "download: {text}",
    EventKind.DOWNLOAD_FINISHED: "downloaded {model}",
    EventKind.DOWNLOAD_FAILED: "can't download {model}: {text}",
}
"""Other events, but for the phase, matter to programs only."""
SEVERAL_LINES = frozenset({EventKind.EDIT_REFUSED, EventKind.DOWNLOAD_FAILED})
DOWNLOAD_STATES = {
    "Starting": "starting",
    "Waiting": "waiting for another run that downloads it",
    "Listing": "listing the files",
    "Verifying": "verifying",
    "Promoting": "finishing",
}
"""What the agent does while no bytes arrive."""


def describe(event: Event) -> str | None:
    """What happened, in a few words; None for events that only matter to programs."""
    if event.kind is EventKind.PHASE:
        state = STATE_OF_PHASE.get(str(event.details["phase"]), State.UNKNOWN)
        reason = event.details.get("reason")
        return f"{state}: {reason}" if reason and state is State.FAILED else state
    if _starts_or_stops(event):
        return "its engine is starting" if event.details["to"] else "its engine is stopping"
    sentence = SENTENCES.get(event.kind)
    return None if sentence is None else sentence.format(replica=event.replica, **event.details)


def describe_in_lines(event: Event) -> list[str]:
    """The same, line by line. In most events a line break is untrusted text, and stays within its line."""
    sentence = describe(event)
    if sentence is None or _starts_or_stops(event):  # the line with its state says so
        return []
    return sentence.split("\n") if event.kind in SEVERAL_LINES else [sentence]


def _starts_or_stops(event: Event) -> bool:
    return event.kind is EventKind.SCALED and {event.details["from"], event.details["to"]} <= {0, 1}


def remarks_on(plan: ServicePlan) -> list[tuple[EventKind, str]]:
    """List the kind and text of the event for each of a plan's notes and warnings."""
    notes = [note_event(each) for each in plan.notes if each.code != DRY_RUN_ONLY]
    return [*notes, (EventKind.WARNING, plan.warning)] if plan.warning else notes


def describe_keep(keep: Keep | None) -> str:
    """Say what a pin, a wake or a sleep asks for from now on."""
    if keep is None:
        return "no longer kept awake or asleep"
    replicas = f" with at least {keep.replicas} replicas" if not keep.asleep and keep.replicas > 1 else ""
    end = f" until {time_text(keep.until)}" if keep.until is not None else ""
    unless = ", unless another model needs its device" if keep.yielding else ""
    return f"kept {State.ASLEEP if keep.asleep else State.AWAKE}{replicas}{end}{unless}"


def progress_parts(progress: DownloadProgress) -> list[str]:
    """Such as `42%`, `1.2 GB of 2.9 GB`, `35.0 MB/s` and `49s left`."""
    parts = []
    if progress.total:
        percent = min(100, 100 * progress.done // progress.total)
        parts += [f"{percent}%", f"{decimal(progress.done)} of {decimal(progress.total)}"]
    if progress.state in DOWNLOAD_STATES:
        return [*parts, DOWNLOAD_STATES[progress.state]]
    if progress.rate:
        parts.append(f"{decimal(progress.rate)}/s")
    if progress.eta is not None:
        parts.append(f"{progress.eta}s left" if progress.eta < 120 else f"{round(progress.eta / 60)}m left")
    return parts or ["downloading"]


def describe_progress(progress: DownloadProgress) -> str:
    """The same in one line."""
    return ", ".join(progress_parts(progress))


def curl_line(plan: ServicePlan, *, url: str, keyed: bool) -> str:
    """A request for this service at the gateway's `url`. With `keyed`, it takes the key from $API_KEY."""
    line = " ".join((*plan.container.command, *plan.container.arguments))
    programs = (
        family for family, traits in FAMILIES.items() if traits.program and traits.program.search(line)
    )
    family = next(programs, Family.CUSTOM)
    task = plan.endpoint.served.task or _likely_task(line.replace("=", " ").split(), family)
    if plan.is_command and family is Family.CUSTOM and not task:
        return f"curl {listing_arguments(url=url, keyed=keyed)}"
    # After `noctaya run ADAPTER`, the base's answer would pass for the adapter's.
    adapters = list(plan.adapter_sources) if plan.origin is Origin.OPTIONS else []
    name = adapters[0] if adapters else plan.name
    return f"curl {curl_arguments(name, task, url=url, keyed=keyed, family=family)}"


def _likely_task(words: list[str], family: Family) -> Task | None:
    """The task that an engine's command line suggests, for a manifest that states none."""
    # A wrapper hides the family, but not its flags.
    flagged = [traits.settings(CommandLine(words)).tasks for traits in FAMILIES.values()]
    if {Task.RERANK} in flagged:
        return Task.RERANK
    served = {task for tasks in FAMILIES[family].ranks.values() for task in tasks}
    return Task.EMBED if any(flagged) or (served and Task.GENERATE not in served) else None
