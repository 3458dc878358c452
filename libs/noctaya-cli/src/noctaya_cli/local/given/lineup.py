"""The given models of a run, from what is wanted to objects: at its start, and after each edit."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Final

from noctaya_api._shared.gateway.aliases import Targets
from noctaya_api._shared.standby.plan import memory_flag
from noctaya_api.manifests import Manifests, load_manifests
from noctaya_api.v1alpha1.inference_runtime import Family
from pydantic import ValidationError

from noctaya_cli.local.given.fitting import Circumstances, Fitted, fit_best
from noctaya_cli.local.given.lookups import Lookups
from noctaya_cli.local.given.objects import hub_names, make_objects
from noctaya_cli.local.given.resizing import resized
from noctaya_cli.local.given.standby import on_standby
from noctaya_cli.local.given.wanted import Wanted, entry_wanted, without
from noctaya_cli.local.open_files import check_open_files
from noctaya_cli.local.options import RunOptions
from noctaya_cli.local.plan.given_model import GivenModel
from noctaya_cli.local.plan.planning import Surroundings, plan_service
from noctaya_cli.local.plan.protection import with_edited_keys
from noctaya_cli.manifests.rendering import PlanError
from noctaya_cli.models.builds import installed_families
from noctaya_cli.models.contents import Contents
from noctaya_cli.models.engines import find_candidates
from noctaya_cli.models.errors import ModelUnavailable, OptionError
from noctaya_cli.models.file.fields import Settings
from noctaya_cli.models.file.reading import Entry, ModelsFile, read_models_file
from noctaya_cli.models.on_disk.sources import EntryModels

EDIT_WAIT: Final = 1.5
"""Seconds for which an edit, which may also add keys, waits for new sources."""
_SCALING: Final = {"sleep_after", "preload", "priority", "standby"}
"""The settings that don't change a model's fit."""


@dataclass(frozen=True, slots=True)
class Chosen:
    """A model that can be served."""

    wanted: Wanted
    contents: Contents
    alone: Fitted
    sized: Fitted | None = None
    """With its part of the machine; None until it has one."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Lineup:
    """The given models. An edit makes a new lineup, so one that is refused leaves no trace."""

    run: Circumstances
    """As at the start, when no engine of the run held any memory."""
    asked: RunOptions
    """Without the file's models and aliases."""
    defaults: Settings
    """The command line's options for models."""
    chosen: Mapping[str, Chosen] = field(default_factory=dict)
    left_out: Mapping[str, str] = field(default_factory=dict)
    aliases: Targets = field(default_factory=dict)
    lookups: Lookups = field(default_factory=Lookups)
    origins: Mapping[str, tuple[str, Path]] = field(default_factory=dict)
    """The entry and the weights of each name so far. A folder renames models as its files come and go."""
    may_sleep: int = 0
    """The most models that could have standby so far. If it fell, the others would restart."""

    def after_edit(self, options: RunOptions) -> RunOptions:
        """The options with the models file as it is now. Raises OptionError or ManifestError."""
        if options.models_file is None:
            return options
        file, written = read_models_file(options.models_file), load_manifests(options.files)
        options = replace(with_edited_keys(options, file), file_warnings=file.warnings)
        return self.with_file(file, written, wait=EDIT_WAIT).applied_to(options, written)

    def has_news(self) -> bool:
        """Whether a source has answered since the last `after_edit`."""
        return self.lookups.has_news

    def retry(self) -> None:
        """Have the next `after_edit` ask the sources that failed again."""
        self.lookups.retry()

    def with_file(
        self, file: ModelsFile, written: Manifests, *, wait: float | None, entries: Sequence[Entry] = ()
    ) -> "Lineup":
        """With the file's models in place of its former ones. Raises OptionError for a name that is taken.

        `wait` is the seconds after which a source that has not answered is left out for now.
        `entries` limits it to some of the file's.
        """
        chosen = {name: each for name, each in self.chosen.items() if each.wanted.entry is None}
        others = {*chosen, *self.asked.left_out, *(each.name for each in written.services)}
        wanted, failures = self._wanted(file, entries or file.entries, others)
        check_open_files(len(wanted) + len(others))  # before seconds of planning
        listings = self.lookups.read([each.located for each in wanted.values()], wait=wait)
        installed = installed_families(self.run.environment["PATH"])
        for (name, each), found in zip(wanted.items(), listings, strict=True):
            try:
                if name not in failures:
                    chosen[name] = self._choose(each, found, installed)
            except OptionError as error:
                failures[name] = each.worded(f"{each.entry and each.entry.place}: {error}")
            if name in failures and name in self.chosen:
                chosen[name] = self.chosen[name]
        left_out = {**self.asked.left_out, **failures}
        known = {*others, *chosen, *left_out}
        origins = {**self.origins, **_origins(chosen)}
        names = {origin: name for name, origin in _origins(chosen).items()}
        renamed = {old: names[each] for old, each in origins.items() if old not in known and each in names}
        # The name of a folder of models leads to none of them.
        folders = {
            entry.name
            for entry in file.entries
            if entry.service not in known and entry.service not in renamed
        }
        aliases = {alias: targets for alias, targets in file.aliases.items() if alias not in folders}
        aliases = {
            alias: tuple(dict.fromkeys(renamed.get(name, name) for name in targets))
            for alias, targets in {
                **{old: (old,) for old in renamed},
                **aliases,
                **self.asked.aliases,
            }.items()
        }
        for alias, targets in aliases.items():
            if alias in known and alias not in targets:
                raise OptionError(f"{file.path}: {alias} is both an alias and the name of a model")
            left_out |= {
                name: f"the alias {alias} leads to it, and {file.path} has no such model"
                for name in targets
                if name not in known
            }
        # The names of an absent model stay its own, or a pattern would lead them to another.
        file_names = {each.located.alias: (name,) for name, each in wanted.items() if each.located.alias}
        aliases = _unused_hub_names(wanted, chosen) | file_names | aliases
        aliases |= without(aliases, left_out.keys() - chosen.keys())
        return replace(self, chosen=chosen, left_out=left_out, aliases=aliases, origins=origins)

    def applied_to(self, options: RunOptions, written: Manifests) -> RunOptions:
        """The options with these models, each with its size."""
        alone = {name: each.alone for name, each in self.chosen.items()}
        before = {name: each.sized for name, each in self.chosen.items() if each.sized}
        sized = resized(alone, before, written, self.run, options)
        may_sleep = len(written.services) + sum(bool(memory_flag(each.family)) for each in alone.values())
        chosen = {name: replace(each, sized=sized[name]) for name, each in self.chosen.items()}
        lineup = replace(self, chosen=chosen, may_sleep=max(may_sleep, self.may_sleep))
        models = tuple(map(lineup.objects, chosen.values()))
        return replace(options, models=models, left_out=self.left_out, aliases=self.aliases, lineup=lineup)

    def objects(self, chosen: Chosen) -> GivenModel:
        """The service and the runtime of one model."""
        wanted, run = chosen.wanted, self.run
        fitted = replace(chosen.sized or chosen.alone, settings=wanted.settings)
        make = partial(make_objects, chosen.contents, run=run, name=wanted.located.name)
        if wanted.settings.standby:
            model = on_standby(fitted, run, self.asked, make_objects=make, others=max(0, self.may_sleep - 1))
        else:
            model = make(fitted)
        return replace(model, summary=tuple(map(wanted.worded, model.summary)))

    def _wanted(
        self, file: ModelsFile, entries: Sequence[Entry], taken: set[str]
    ) -> tuple[dict[str, Wanted], dict[str, str]]:
        """The file's models by name, and why sources failed. Such a source keeps the models that it had."""
        wanted, failures = dict[str, Wanted](), dict[str, str]()
        sources = EntryModels(file)
        for entry in entries:
            try:
                models = entry_wanted(file, entry, self.defaults, sources)
            except OptionError as error:
                served = (each.wanted for each in self.chosen.values())
                models = [each for each in served if each.entry and each.entry.service == entry.service]
                names = [each.located.name for each in models] or [entry.service]
                reason = str(error).removeprefix(f"{entry.place}: ")
                failures |= dict.fromkeys(names, f"{entry.place}: {reason}")
            for model in models:
                if (name := model.located.name) in taken or name in wanted:
                    raise OptionError(f"{entry.place}: another model of this run is named {name} already")
                wanted[name] = model
        return wanted, failures

    def _choose(
        self, wanted: Wanted, found: Contents | ModelUnavailable, installed: Sequence[Family]
    ) -> Chosen:
        """An entry's engine and fit: the former ones, if nothing has changed them. Raises OptionError."""
        settings, before = wanted.settings, self.chosen.get(wanted.located.name)
        if before and before.contents.source == wanted.located.model and not before.contents.is_outdated:
            found = before.contents  # after an edit that was taken back, the cache would list it differently
        if isinstance(found, ModelUnavailable):
            raise OptionError(f"{wanted.located.label}: {found.message}")
        if before and before.contents == found and _for_fit(before.wanted.settings) == _for_fit(settings):
            return replace(before, wanted=wanted)
        path = self.run.environment["PATH"]
        candidates = find_candidates(
            found, installed=installed, wanted=settings.engine, task=settings.task, cards=self.run.cards
        )
        run = replace(self.run, tasks={candidates[0].model.task})
        chosen = Chosen(wanted, found, fit_best(found, candidates, run, settings))
        try:  # what the planning refuses would otherwise stop all models
            model = self.objects(chosen)
            plan_service(model.service, model.runtime, Surroundings(volumes=model.volumes, path=path))
        except PlanError as error:
            raise OptionError(error.message) from error
        except ValidationError as error:
            raise OptionError(f"its source, args or env can't be used: {error.errors()[0]['msg']}") from error
        return chosen


def _origins(chosen: Mapping[str, Chosen]) -> dict[str, tuple[str, Path]]:
    return {
        name: (each.wanted.entry.service, each.contents.directory / each.alone.model.model_file)
        for name, each in chosen.items()
        if each.wanted.entry
    }


def _for_fit(settings: Settings) -> tuple[object, ...]:
    return settings.model_dump(exclude=_SCALING), bool(settings.standby)


def _unused_hub_names(
    wanted: Mapping[str, Wanted], chosen: Mapping[str, Chosen]
) -> dict[str, tuple[str, ...]]:
    """Aliases for the hub's names of the models that are left out, unless a served one has them too."""
    used = {alias for each in chosen.values() for alias in hub_names(each.wanted.located.model)}
    return {
        alias: (name,)
        for name, each in wanted.items()
        if name not in chosen
        for alias in hub_names(each.located.model)
        if alias not in used and alias not in wanted and alias not in chosen
    }
