"""The given models of a run, from their sources to the planner: at its start, and after each edit."""

from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final

from noctaya_api.aliases import Targets
from noctaya_core.engine.settings import CommandLine
from noctaya_core.manifests.loading import Manifests, load_manifests

from noctaya_cli.errors import ModelUnavailable, OptionError
from noctaya_cli.local.given.commands import Commands
from noctaya_cli.local.given.target import MachineReader
from noctaya_cli.local.inputs.open_files import check_open_files
from noctaya_cli.local.inputs.options import RunOptions, with_edited_keys
from noctaya_cli.models.file.reading import Entry, ModelsFile, read_models_file, settings_here
from noctaya_cli.models.file.remote import RemoteEntry, read_remote_key
from noctaya_cli.models.file.sources import EntryModels, Located, former_names
from noctaya_cli.models.settings.declared import FILE_SETTINGS
from noctaya_cli.planner.manifests import hub_names, without_absent
from noctaya_cli.planner.planning import Plan
from noctaya_cli.planner.spec import ModelSpec, entry_spec
from noctaya_cli.weights.companions import config_arguments, read_companions
from noctaya_cli.weights.contents import Contents, read_contents
from noctaya_cli.weights.lookups import PENDING, Lookups

EDIT_WAIT: Final = 1.5
"""Seconds for which an edit, which may also add keys, waits for new sources."""
Sources = Mapping[str, tuple[Entry, Located]]
"""The entry and the model behind each service of a models file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Lineup:
    """The given models. An edit makes a new lineup, so one that is refused leaves no trace."""

    machine: MachineReader
    asked: RunOptions
    """Without the file's models and aliases."""
    defaults: ModelSpec
    """The command line's options for models."""
    given: tuple[ModelSpec, ...] = ()
    """The command line's models."""
    former: Mapping[str, str] = field(default_factory=dict)
    """The service for each numbered name of the command line's folders."""
    file: ModelsFile | None = None
    written: Manifests = field(default_factory=lambda: load_manifests([]))
    """The manifests that run beside the models."""
    specs: tuple[ModelSpec, ...] = ()
    """Of the file's models, as they were last planned."""
    sources: Sources = field(default_factory=dict)
    problems: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """The place and the reason of each source that names no model, and of each unusable key file."""
    remotes: tuple[RemoteEntry, ...] = ()
    """The file's remote models that can be served."""
    commands: Commands = field(default_factory=Commands)
    plan: Plan = field(default_factory=Plan)
    left_out: Mapping[str, str] = field(default_factory=dict)
    pending: tuple[str, ...] = ()
    """The file's models whose sources have not answered yet."""
    aliases: Targets = field(default_factory=dict)
    lookups: Lookups = field(default_factory=Lookups)
    origins: Mapping[str, tuple[str, Path]] = field(default_factory=dict)
    """The entry and the weights of each name so far. A folder renames models as its files come and go."""

    @property
    def entries(self) -> Mapping[str, str]:
        """See Editable."""
        own = {name: entry.service for name, (entry, _) in self.sources.items()}
        own |= {name: name for name in self.commands.models}
        return own | {each.service: each.service for each in self.remotes}

    @property
    def unstated_aliases(self) -> set[str]:
        """See Editable."""
        return self.aliases.keys() - (self.file.aliases if self.file else ())

    @property
    def variant_names(self) -> Collection[str]:
        """See Editable."""
        return self.file.bases if self.file else ()

    def after_edit(self, options: RunOptions) -> RunOptions:
        """Return the options with the models file as it is now. Raises OptionError or ManifestError."""
        if options.models_file is None:
            return options
        file, written = read_models_file(options.models_file), load_manifests(options.files)
        options = replace(with_edited_keys(options, file), file_warnings=warnings_here(file))
        return self.planned(file, written, wait=EDIT_WAIT).applied_to(options)

    def with_new_files(self, options: RunOptions, models: Collection[str]) -> RunOptions:
        """See Editable. Raises OptionError, ModelUnavailable or OSError."""
        for spec in self.specs:
            if spec.name in models and spec.contents:
                self.lookups.forget(spec.contents)
        given = tuple(_read_again(spec) if spec.name in models else spec for spec in self.given)
        return replace(self, given=given).planned(self.file, self.written, wait=EDIT_WAIT).applied_to(options)

    def has_news(self) -> bool:
        """Whether a source has answered since the last `after_edit`."""
        return self.lookups.has_news

    def expects_news(self) -> bool:
        """Whether a source has answered since then, or is still being asked."""
        return self.lookups.expects_news

    def retry(self) -> None:
        """Have the next `after_edit` ask the sources that failed again."""
        self.lookups.retry()

    def planned(
        self,
        file: ModelsFile | None,
        written: Manifests,
        *,
        wait: float | None,
        entries: Sequence[Entry] = (),
    ) -> "Lineup":
        """Plan the command line's models and the file's. Raises OptionError for a name that is taken.

        `wait` is the seconds after which a source that has not answered is left out for now.
        `entries` limits the plan to some of the file's.
        """
        others = {*self.asked.left_out, *(spec.name for spec in self.given)}
        others |= {service.name for service in written.services}
        others |= {each.service for each in file.remotes} if file else set()
        commands = self.commands.following(file, self.defaults, self.machine)
        others |= {*commands.models, *commands.failures}
        sources, problems = (
            self._sources(file, entries or file.entries, others, waits=wait is None) if file else ({}, {})
        )
        remotes = file.remotes if file else ()
        problems |= self._key_problems(remotes)
        check_open_files(len(sources) + len(others))  # before seconds of planning
        readable = {name: model for name, (_, model) in sources.items() if name not in problems}
        listings = dict(zip(readable, self.lookups.read(readable.values(), wait=wait), strict=True))
        specs: list[ModelSpec] = []
        for entry, model in sources.values():
            assert file is not None
            spec = entry_spec(self.defaults, settings_here(file, entry), uri=model.label, name=model.name)
            if model.name in problems:
                specs.append(replace(spec, problem=problems[model.name][1]))
            else:
                specs.append(self._with_contents(spec, model, listings[model.name]))
        pending = tuple(name for name, found in listings.items() if found is PENDING)
        lineup = replace(
            self,
            file=file,
            written=written,
            specs=tuple(specs),
            sources=sources,
            problems=problems,
            remotes=tuple(each for each in remotes if each.service not in problems),
            commands=commands,
            pending=pending,
        )
        return lineup._with_plan(lineup._make_plan(self.plan))

    def on_machine(self, machine: MachineReader, running: Collection[str]) -> "Lineup":
        """Fit all models anew. Those that are `running`, and those that no longer fit, keep their plans."""
        commands = self.commands.following(self.file, self.defaults, machine, running)
        lineup = replace(self, machine=machine, commands=commands)
        fresh = lineup._make_plan(Plan(may_sleep=self.plan.may_sleep))
        kept = {
            name: each for name, each in self.plan.models.items() if name in running or name in fresh.failures
        }
        # A model that keeps a plan for its present settings is not left out.
        served = self.plan.models.keys() - self.plan.failures.keys()
        failures = {name: reason for name, reason in fresh.failures.items() if name not in served}
        models = {**self.plan.models, **fresh.models, **kept}
        return lineup._with_plan(replace(fresh, models=models, failures=failures))

    def applied_to(self, options: RunOptions) -> RunOptions:
        """Return the options with these models."""
        models = tuple(self.plan.models.values())
        commands = tuple(self.commands.models.values())
        options = replace(options, models=models, commands=commands, remotes=self.remotes)
        options = replace(options, listed_as=self._listed_as(), written_names=self._written_names())
        return replace(options, left_out=self.left_out, aliases=self.aliases, lineup=self)

    def _written_names(self) -> dict[str, str]:
        """Find the name that the owner gave to each model, if the file lists only those."""
        if self.file is None or self.file.lists_all_names:
            return {}
        found = {service: model.alias or service for service, (_, model) in self.sources.items()}
        return found | {each.service: each.name for each in self.file.models}

    def _listed_as(self) -> dict[str, tuple[str, ...]]:
        """Find the name and the aliases that the owner gave to each model, if the file lists only those."""
        if self.file is None:
            return {}
        names = {service: {name} for service, name in self._written_names().items()}
        for alias in {*self.file.aliases, *self.asked.aliases}:
            for service in names.keys() & self.aliases.get(alias, ()):
                names[service].add(alias)
        return {service: tuple(sorted(each)) for service, each in names.items()}

    def _make_plan(self, previous: Plan) -> Plan:
        return self.machine.plan((*self.given, *self.specs), self.commands.beside(self.written), previous)

    def _with_plan(self, result: Plan) -> "Lineup":
        """Take a plan, with the names that it leaves out and the aliases that follow. Raises OptionError."""
        problems = {name: f"{place}: {text}" for name, (place, text) in self.problems.items()}
        left_out = {**self.asked.left_out, **problems, **self.commands.failures}
        for name, reason in result.failures.items():
            left_out[name] = f"{self.sources[name][0].place}: {reason}" if name in self.sources else reason
        lineup = replace(self, plan=result, left_out=left_out)
        if self.file is None:
            former = {name: (service,) for name, service in self.former.items()}
            aliases = _redirected(former | dict(self.asked.aliases), self.former)
            absent = left_out.keys() - result.models.keys()
            return replace(lineup, aliases=without_absent(aliases, absent, remotes=self._remote_names))
        known = {*result.models, *left_out, *(each.name for each in self.written.services)}
        known.update(self._remote_names, self.commands.models)
        return lineup._with_aliases(self.file, known)

    @property
    def _remote_names(self) -> set[str]:
        """The remote models of the models file and of the manifests."""
        written = (name for each in self.written.gateways for name in each.spec.remote_models)
        return {*(each.service for each in self.remotes), *written}

    def _key_problems(self, remotes: Sequence[RemoteEntry]) -> dict[str, tuple[str, str]]:
        """Find the new key files that can't be used. A file in use may be in the middle of a rotation."""
        in_use, problems = {each.key_file for each in self.remotes}, dict[str, tuple[str, str]]()
        for entry in (each for each in remotes if each.key_file not in in_use):
            try:
                read_remote_key(entry)
            except OptionError as error:
                problems[entry.service] = entry.place, str(error)
        return problems

    def _sources(
        self, file: ModelsFile, entries: Sequence[Entry], taken: Collection[str], *, waits: bool
    ) -> tuple[Sources, dict[str, tuple[str, str]]]:
        """Find the file's models, and each failure's place and reason. A failed source keeps its models."""
        sources, problems, finder = (
            dict[str, tuple[Entry, Located]](),
            dict[str, tuple[str, str]](),
            EntryModels(file),
        )
        if not waits:
            finder.probe(entries, is_start=self.file is None)
        served = defaultdict[str, list[Located]](list)
        for name in filter(self.plan.models.__contains__, self.sources):
            served[self.sources[name][0].service].append(self.sources[name][1])
        for entry in entries:
            try:
                models = finder.of(entry)
            except (OptionError, OSError) as error:
                reason = (
                    f"{entry.source}: {error.strerror or error}" if isinstance(error, OSError) else str(error)
                )
                models = served[entry.service]
                problems |= dict.fromkeys(
                    [each.name for each in models] or [entry.service], (entry.place, reason)
                )
            for model in models:
                if model.name in taken or model.name in sources:
                    raise OptionError(
                        f"{entry.place}: another model of this run is named {model.name} already"
                    )
                sources[model.name] = entry, model
        return sources, problems

    def _with_contents(
        self, spec: ModelSpec, model: Located, found: Contents | ModelUnavailable
    ) -> ModelSpec:
        before = self.plan.models[spec.name].spec.files if spec.name in self.plan.models else None
        if before and before.source == model.model and not before.is_outdated:
            found = before  # after an edit that was taken back, the cache would list it differently
        if isinstance(found, ModelUnavailable):
            return replace(spec, problem=f"{spec.uri}: {found.message}")
        return with_named_files(replace(spec, contents=found))

    def _with_aliases(self, file: ModelsFile, known: Collection[str]) -> "Lineup":
        """Add the file's aliases, and those that keep former names. `known` are the names of all models."""
        models, left_out = self.plan.models, dict(self.left_out)
        present = {
            name: (entry.service, models[name].spec.files.directory / models[name].alone.model.model_file)
            for name, (entry, _) in self.sources.items()
            if name in models
        }
        origins, names = {**self.origins, **present}, {origin: name for name, origin in present.items()}
        renamed = {old: names[each] for old, each in origins.items() if old not in known and each in names}
        located = {name: model for name, (_, model) in self.sources.items()}
        numbered = {**self.former, **former_names(located, file.aliases)}
        renamed = {old: name for old, name in numbered.items() if old not in known} | renamed
        # The name of a folder of models leads to none of them.
        folders = {
            entry.name
            for entry in file.entries
            if entry.service not in known and entry.service not in renamed
        }
        aliases = {alias: targets for alias, targets in file.aliases.items() if alias not in folders}
        aliases = _redirected({**{old: (old,) for old in renamed}, **aliases, **self.asked.aliases}, renamed)
        for alias, targets in aliases.items():
            if alias in known and alias not in targets:
                raise OptionError(f"{file.path}: {alias} is both an alias and the name of a model")
            left_out |= {
                name: f"the alias {alias} leads to it, and {file.path} has no such model"
                for name in targets
                if name not in known
            }
        # The names of an absent model stay its own, or a pattern would lead them to another.
        file_names = {model.alias: (name,) for name, (_, model) in self.sources.items() if model.alias}
        aliases = self._unused_hub_names() | file_names | aliases
        absent = left_out.keys() - models.keys() - self.commands.models.keys()
        vacant = absent - {each.name for each in self.written.services}
        bases = {name: entry.service for name, entry in file.bases.items() if name not in known}
        aliases = {name: (base,) for name, base in bases.items() if base in vacant} | aliases
        aliases |= without_absent(aliases, absent, remotes=self._remote_names)
        return replace(self, left_out=left_out, aliases=aliases, origins=origins)

    def _unused_hub_names(self) -> dict[str, tuple[str, ...]]:
        """Make aliases of the hub's names of absent models, unless a served model has them too."""
        models = self.plan.models
        used = {
            *models,
            *self.sources,
            *self.commands.models,
            *(each.service for each in self.remotes),
            *(alias for each in models.values() for alias in hub_names(each.spec.uri)),
        }
        return {
            alias: (name,)
            for name, (_, model) in self.sources.items()
            if name not in models
            for alias in hub_names(model.label)
            if alias not in used
        }


def _redirected(aliases: Targets, renamed: Mapping[str, str]) -> dict[str, tuple[str, ...]]:
    """Lead aliases to the services that their targets are called now."""
    return {
        alias: tuple(dict.fromkeys(renamed.get(name, name) for name in targets))
        for alias, targets in aliases.items()
    }


def _read_again(spec: ModelSpec) -> ModelSpec:
    path = spec.files.path
    return with_named_files(replace(spec, contents=read_contents(path)) if path else spec)


def with_named_files(spec: ModelSpec) -> ModelSpec:
    """Look up the files that a model's arguments and variables name."""
    if not (spec.engine_args or spec.env or spec.has_adapters):
        return spec
    config = config_arguments(spec.engine_args)
    line = CommandLine((*(config or ()), *spec.engine_args), spec.env)
    companions = read_companions(line, spec.adapter_claims.values())
    return replace(spec, config_args=config, companions=companions)


def warnings_here(file: ModelsFile) -> tuple[str, ...]:
    """List a file's warnings, and the fields whose owner may expect an effect that only a cluster has."""
    warnings = list(file.warnings)
    for name in ("scheduler", "queue"):
        models = ", ".join(each.name for each in file.entries if each.settings.has(name))
        if models:
            warnings.append(f"`{FILE_SETTINGS[name].name}` is for clusters, and is ignored for {models}")
    return tuple(warnings)
