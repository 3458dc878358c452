"""The access that files give each engine, read so that a mistake elsewhere in them doesn't matter. Pure."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from noctaya_api import names
from noctaya_core.manifests.readable import mapping
from noctaya_core.update.access import Access, narrowed_access

from noctaya_cli.local.reload.way_back import access_of_process


@dataclass(frozen=True, slots=True)
class StatedAccess:
    """What the models file, or the manifests, say about the arguments and variables of engines."""

    models: Mapping[str, frozenset[Access]] = field(default_factory=dict)
    runtimes: Mapping[str, frozenset[Access]] = field(default_factory=dict)
    runs_on: Mapping[str, list[str]] = field(default_factory=dict)
    """The runtimes of the files that each model may select."""

    def withdrawn_since(self, before: "StatedAccess", model: str) -> str:
        """Name a setting by which a model has lost access; empty for none. A missing runtime takes none."""
        if model not in self.models or model not in before.models:
            return ""
        former = before.runs_on.get(model, [])
        runtimes = {**before.runtimes, **self.runtimes}
        old = before.models[model].union(*(before.runtimes[name] for name in former))
        new = self.models[model].union(*(runtimes[name] for name in self.runs_on.get(model) or former))
        return narrowed_access(old, new)


def access_of_entries(entries: Mapping[str, object], defaults: object) -> StatedAccess:
    """Read the entries of a models file, by the names of their services."""
    shared = _of_container(mapping(defaults))
    return StatedAccess({name: shared | _of_container(mapping(entry)) for name, entry in entries.items()})


def access_of_manifests(objects: Iterable[Mapping[str, Any]]) -> StatedAccess:
    """Read LLMServices and InferenceRuntimes."""
    specs: dict[str, dict[str, Mapping[str, Any]]] = {}
    for each in objects:
        name = str(mapping(each.get("metadata")).get("name"))
        specs.setdefault(each["kind"], {})[name] = mapping(each.get("spec"))
    runtimes = specs.get(names.INFERENCE_RUNTIME_KIND, {})
    wanted = {
        name: mapping(spec.get("runtime")) for name, spec in specs.get(names.LLMSERVICE_KIND, {}).items()
    }
    return StatedAccess(
        models={name: _of_container({"args": ref.get("argsOverride")}) for name, ref in wanted.items()},
        runtimes={name: _of_container(mapping(spec.get("container"))) for name, spec in runtimes.items()},
        runs_on={name: _selectable(ref, runtimes) for name, ref in wanted.items()},
    )


def _selectable(ref: Mapping[str, Any], runtimes: Mapping[str, Mapping[str, Any]]) -> list[str]:
    vendors = _words(mapping(ref.get("selector")).get("vendor"))
    return [
        name for name, spec in runtimes.items() if name == ref.get("name") or spec.get("vendor") in vendors
    ]


def _of_container(given: Mapping[str, Any]) -> frozenset[Access]:
    env = given.get("env")
    if isinstance(env, list):
        env = {each.get("name"): each.get("value", each.get("valueFrom")) for each in map(mapping, env)}
    variables = {str(name): str(value) for name, value in mapping(env).items()}
    return frozenset(
        access_of_process((*_words(given.get("command")), *_words(given.get("args"))), variables)
    )


def _words(given: object) -> list[str]:
    if isinstance(given, list):
        return list(map(str, given))
    return given.split() if isinstance(given, str) else []
