"""The entries of a shared address's lists of models: OpenAI's and Ollama's."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from noctaya_api.v1alpha1.task import Task

from noctaya_gateway.catalogue import ollama
from noctaya_gateway.catalogue.entries import Entry, json_text
from noctaya_gateway.catalogue.model_list import describe_model
from noctaya_gateway.catalogue.model_names import quoted
from noctaya_gateway.routing.names import Names
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.target_choice import choose_target


def describe_service(
    path: bytes, service: Service, names: Names, targets: Callable[[str], Sequence[Service]]
) -> list[str]:
    """The entries of `service` in the list at `path`.

    Args:
        path: that of one of the lists.
        service: one that the client may use.
        names: those of all services.
        targets: gives the targets of a list alias that the client may use; the first one lists the alias.
    """
    listed, models = names.listed(service.key), service.models
    leading = [name for name in service.names.ids if service.key in names.owners(name)]
    others = [name for name in listed.ids if name not in service.names.ids]
    ids = service.names.shown(dict.fromkeys((*others, *leading)))
    if path == ollama.RUNNING_PATH:
        running = models.running(models.tag_names(ids)) if service.ready and service.remote is None else ()
        return [
            ollama.describe_running(
                name, models.entry(name), models.about_listed(name), listed.created, service.idle
            )
            for name in running
        ]
    entries = []
    for name in models.tag_names(ids) if path == ollama.TAGS_PATH else ids:
        shared = targets(name)
        if not is_first_target(service, shared):
            continue
        if path == ollama.TAGS_PATH:
            abouts = [target.models.about_listed(name) for target in shared or (service,)]
            varies = len(set(map(ollama.capabilities_of, abouts))) > 1
            entries.append(
                ollama.describe_tag(name, models.entry(name), abouts[0], listed.created, varies=varies)
            )
        else:
            entries.append(describe_name(name, shared or (service,), listed.created))
    return entries


def is_first_target(service: Service, targets: Sequence[Service]) -> bool:
    """Tell whether `service` lists a name. Only a list alias has `targets`."""
    return next((target for target in targets if not target.leaving), service) is service


def describe_name(name: str, targets: Sequence[Service], created: int) -> str:
    """The entry of `/v1/models` for a name of one service, or for a list alias: that has the smallest context
    length of its targets, and the state of the one that would answer."""
    first = targets[0]
    more = f',"service":{quoted(first.key)}'
    if len(targets) == 1:
        return describe_model(
            name, first.models.entry(name), created, first.state, first.models.task_of(name), more=more
        )
    context = min(filter(None, (target.models.entry(name).context for target in targets)), default=None)
    more += f',"targets":{json_text([target.key for target in targets])}'
    state = choose_target(targets).state
    return describe_model(name, Entry(context=context), created, state, _task(name, targets), more=more)


def _task(name: str, targets: Sequence[Service]) -> Task | None:
    """The task that all targets have; None if they differ."""
    tasks = {target.models.task_of(name) for target in targets}
    return tasks.pop() if len(tasks) == 1 else None
