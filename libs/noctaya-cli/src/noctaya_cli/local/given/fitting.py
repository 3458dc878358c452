"""The engine, the devices and the settings of a given model on this machine."""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from noctaya_api._shared.engine.description import Build, Device, Launch, Model
from noctaya_api._shared.engine.options import options as flags_of
from noctaya_api._shared.engine.settings import CommandLine
from noctaya_api.engine.families import FAMILIES
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.local.given.task_flags import divide_arguments
from noctaya_cli.local.plan.inherited import contradicting
from noctaya_cli.manifests.runtimes import installed_runtime
from noctaya_cli.models.bounds import within
from noctaya_cli.models.builds import build_problems, usable_cards
from noctaya_cli.models.companions import with_companions
from noctaya_cli.models.contents import Contents
from noctaya_cli.models.devices.host import stated_host_memory
from noctaya_cli.models.engine_config import split_config
from noctaya_cli.models.engines import PROGRAMS, Candidate
from noctaya_cli.models.errors import OptionError
from noctaya_cli.models.file.fields import Settings
from noctaya_cli.models.fit import Fit, Wishes, fit
from noctaya_cli.models.fit_text import refusal_text
from noctaya_cli.models.hardware import Hardware
from noctaya_cli.models.on_disk.ollama_links import changed_layers
from noctaya_cli.models.refusal import Refusal, smaller_quantisation
from noctaya_cli.models.size import Size
from noctaya_cli.models.templates import in_weights


@dataclass(frozen=True, slots=True, kw_only=True)
class Circumstances:
    """What is the same for all given models of a run."""

    hardware: Hardware
    cards: tuple[Device, ...]
    """Those that the run may use."""
    environment: Mapping[str, str]
    tasks: Collection[Task | None] = ()
    """Of all models that get the same arguments."""
    build_of: Callable[[Family], Build]
    """Asks an installed engine what it can do."""
    shares_cards: bool = False
    """Whether more models may run at once than there are cards."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Fitted:
    """A model on its engine and devices."""

    family: Family
    model: Model
    fit: Fit
    settings: Settings
    """The user's."""
    line: CommandLine
    """The runtime's and the user's arguments and variables."""
    arguments: tuple[str, ...]
    """Those that follow the launch's."""
    notes: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    """Beside those of the fit."""
    size: Size | None = None
    """None if it takes whole devices."""
    cards: frozenset[str] = frozenset()
    """The ids of the accelerators that are planned for it; empty for any like those of the fit."""

    @property
    def launch(self) -> Launch:
        """What the engine gets for the fit."""
        return FAMILIES[self.family].launch(self.model, self.fit.choice, self.line, in_weights)


def fit_best(
    contents: Contents, candidates: Sequence[Candidate], run: Circumstances, settings: Settings
) -> Fitted:
    """The model on the first engine with which it can run. Raises OptionError with the first one's reason."""
    _check_arguments(settings.args, candidates[0].family)
    refusals: list[Refusal] = []
    # The user's arguments are written for one engine.
    for candidate in candidates[:1] if settings.args else candidates:
        result = fit_candidate(candidate, run, settings)
        if isinstance(result, Fitted):
            if (needed := len(result.fit.choice.devices)) > (present := len(run.cards)):
                raise OptionError(
                    f"{contents.label}: the engine takes {needed} accelerators, and this run has {present}"
                )
            if settings.memory:
                bounded, size = within(result.fit, settings.memory)
                result = replace(result, fit=bounded, size=size)
            if contents.ollama and result.model.is_imported:
                changed_layers(contents.ollama, result.arguments)  # refuses bad lines before a start
            passed = (
                f"not with {PROGRAMS[each.family]}: {refusal.reason}"
                for each, refusal in zip(candidates, refusals, strict=False)
            )
            return replace(result, notes=(*passed, *result.notes))
        refusals.append(result)
    first = refusals[0]
    if contents.source and first.layout:
        smaller = smaller_quantisation(first.layout, contents.label, contents.listing)
        first = replace(first, remedies=tuple(filter(None, (smaller, *first.remedies))))
    if (layout := first.layout) and layout.use.uses_ggml and (layout.spills or not layout.devices):
        paged = "slowly, with weights read from disk as needed: --host-memory set above their size"
        first = replace(first, remedies=(*first.remedies, paged))
    raise OptionError(refusal_text(contents.label, first))


def fit_candidate(
    candidate: Candidate, run: Circumstances, settings: Settings, *, first: Sequence[str] = ()
) -> Fitted | Refusal:
    """The model on one engine. `first` are arguments that go before the user's."""
    family, model, traits = candidate.family, candidate.model, FAMILIES[candidate.family]
    own, withheld = divide_arguments(settings.args, model, traits, tasks=run.tasks)
    build = run.build_of(family)
    container = installed_runtime(family, build)["spec"]["container"]
    configured, flags = split_config(own)
    context = traits.sizing.context
    # The example's own flag would win over the file's value.
    if length := CommandLine(configured).value(context):
        first = (*first, *CommandLine(flags).default(context, length))
    words = [*container.get("args", []), *configured, *first, *flags]
    tokens, variables = settings.context or 0, dict(settings.env)
    model = with_companions(model, CommandLine(words, variables))
    notes, warnings = list(model.notes), list[str]()
    if tokens and (not context.flags or CommandLine([*configured, *flags], variables).has(context)):
        cause = "its args or env set one" if context.flags else f"{PROGRAMS[family]} has no such setting"
        warnings.append(f"context: {tokens} is not used, as {cause}")
        tokens = 0
    inherited = _variables(container, run.environment)
    for name in contradicting(traits):
        inherited.pop(name, None)
    if tokens:  # the engine then gets a flag, which wins over the variable
        inherited.pop(context.variable, None)
    line = CommandLine(words, inherited | variables)
    if withheld:
        notes.append(f"it does not get {' '.join(withheld)}, as its task is to {model.task}")
    if (selected := traits.settings(line).tasks) and model.task not in selected:
        if model.task_is_certain:
            warnings.append(f"its task is to {model.task}, but the engine's flags or variables set another")
        model = replace(model, task=min(selected) if len(selected) == 1 else None, task_is_certain=False)
    elif model.task and traits.rank(model) is None:
        warnings.append(f"{PROGRAMS[family]} is not known to {model.task} with such a model")
    cards = usable_cards(family, build, run.cards)
    warnings += (str(problem) for problem in build_problems(family, build, run.cards))
    wishes = Wishes(
        args=line.words,
        env=line.env,
        context=tokens,
        build=build,
        is_installed=True,
        host_is_budget=bool(stated_host_memory(run.environment)),
        has_neighbours=run.shares_cards,
    )
    result = fit(model, family, cards, run.hardware.host_memory, wishes)
    if isinstance(result, Refusal):
        return result
    return Fitted(
        family=family,
        model=model,
        fit=result,
        settings=settings,
        line=line,
        arguments=(*first, *own),
        notes=tuple(notes),
        warnings=tuple(warnings),
    )


def _check_arguments(arguments: Sequence[str], family: Family) -> None:
    """Raise OptionError if the user's arguments can't go to the engine."""
    traits = FAMILIES[family]
    if traits.imports_gguf and (flag := next((word for word in arguments if word[:1] == "-"), None)):
        raise OptionError(
            f"{flag}: Ollama takes lines of a Modelfile, as in -- 'PARAMETER num_ctx 8192'; "
            "flags are for llama-server, which --engine llamacpp chooses"
        )
    if ports := [flag for flag, _ in flags_of(arguments) if flag in traits.port_flags]:
        raise OptionError(
            f"{ports[0]}: noctaya chooses the engine's port; for your own, put --port before --"
        )


def _variables(container: Mapping[str, Any], environment: Mapping[str, str]) -> dict[str, str]:
    return {each["name"]: each["value"] for each in container.get("env", [])} | dict(environment)
