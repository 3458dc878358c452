"""The access that files give each engine, read so that a mistake elsewhere in them doesn't matter. Pure."""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from noctaya_api import names
from noctaya_core.manifests.readable import mapping
from noctaya_core.update.access import Access

from noctaya_cli.local.reload.way_back import access_of_process

_FIELDS: Final = frozenset({"args", "command", "env"})
"""Those of a models file's entry that may grant access."""


@dataclass(frozen=True, slots=True)
class _Stated:
    """What one part of the files says."""

    access: frozenset[Access] = frozenset()
    words: frozenset[str] = frozenset()
    """All its names and values, also those in a misspelt field."""

    def joined(self, others: Iterable["_Stated"]) -> "_Stated":
        parts = [self, *others]
        return _Stated(
            frozenset(each for part in parts for each in part.access),
            frozenset(each for part in parts for each in part.words),
        )

    def over(self, defaults: "_Stated") -> "_Stated":
        """Add the defaults, except for the settings that this part has itself."""
        own = {each.name for each in self.access}
        inherited = frozenset(each for each in defaults.access if each.name not in own)
        return self.joined([_Stated(inherited, defaults.words)])

    def lost_since(self, before: "_Stated") -> str:
        """Name a setting that has another value now, or whose words have left; empty for none."""
        gone = before.words - self.words
        missing = before.access - self.access
        changed = {each.name for each in self.access - before.access}
        lost = (each for each in missing if each.name in changed or gone & _words_of_setting(each))
        return min((each.name for each in lost), default="")


@dataclass(frozen=True, slots=True)
class StatedAccess:
    """What the models file, or the manifests, say about the arguments and variables of engines."""

    models: Mapping[str, _Stated] = field(default_factory=dict)
    runtimes: Mapping[str, _Stated] = field(default_factory=dict)
    runs_on: Mapping[str, list[str]] = field(default_factory=dict)
    """The runtimes of the files that each model may select."""

    def withdrawn_since(self, before: "StatedAccess", model: str) -> str:
        """Name a setting by which a model has lost access; empty for none. A missing runtime takes none."""
        if model not in self.models or model not in before.models:
            return ""
        former = before.runs_on.get(model, [])
        runtimes = {**before.runtimes, **self.runtimes}
        old = before.models[model].joined(before.runtimes[name] for name in former)
        # A field that is indented wrongly looks like a new model.
        misplaced = _FIELDS.intersection(self.models).difference(before.models)
        added = (_Stated(words=self.models[name].words) for name in misplaced)
        own = self.models[model].joined(added)
        choices = (self.runs_on.get(model) or former, former)
        lost = (own.joined(runtimes[name] for name in choice).lost_since(old) for choice in choices)
        return next(filter(None, lost), "")


def words_of(document: object) -> frozenset[str]:
    """Collect all names and values."""
    if isinstance(document, Mapping):
        return words_of([*document, *document.values()])
    if isinstance(document, list):
        return frozenset(word for each in document for word in words_of(each))
    return frozenset(re.findall(r"[\w./-]+", str(document)))


def access_of_entries(entries: Mapping[str, object], sections: Mapping[str, object]) -> StatedAccess:
    """Read the entries of a models file, by the names of their services. `sections` are those of the file."""
    others = [section for name, section in sections.items() if name != "models"]
    shared = _stated(mapping(sections.get("defaults")), others)
    return StatedAccess(
        {name: _stated(mapping(entry), entry).over(shared) for name, entry in entries.items()}
    )


def access_of_manifests(objects: Iterable[Mapping[str, Any]]) -> StatedAccess:
    """Read LLMServices and InferenceRuntimes."""
    models, engines = dict[str, _Stated](), dict[str, _Stated]()
    wanted, runtimes = dict[str, Mapping[str, Any]](), dict[str, Mapping[str, Any]]()
    for each in objects:
        name, spec = str(mapping(each.get("metadata")).get("name")), mapping(each.get("spec"))
        if each["kind"] == names.LLMSERVICE_KIND:
            wanted[name] = mapping(spec.get("runtime"))
            models[name] = _stated({"args": wanted[name].get("argsOverride")}, each)
        elif each["kind"] == names.INFERENCE_RUNTIME_KIND:
            runtimes[name] = spec
            engines[name] = _stated(mapping(spec.get("container")), each)
    return StatedAccess(models, engines, {name: _selectable(ref, runtimes) for name, ref in wanted.items()})


def _stated(container: Mapping[str, Any], whole: object) -> _Stated:
    return _Stated(_of_container(container), words_of(whole))


def _words_of_setting(setting: Access) -> frozenset[str]:
    """The last word of its title is the flag or the variable."""
    return words_of([setting.name.split()[-1], json.loads(setting.value) or ""])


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
