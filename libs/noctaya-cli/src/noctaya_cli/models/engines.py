"""Which installed engines can serve a model."""

import platform
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from noctaya_api._shared.engine.description import Device, Format, Model
from noctaya_api.engine.families import FAMILIES
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task

from noctaya_cli.models.contents import Contents
from noctaya_cli.models.describe import describe
from noctaya_cli.models.describe.checkpoint import checkpoint_format
from noctaya_cli.models.errors import ModelUnavailable, OptionError
from noctaya_cli.models.formats import gguf_models, is_shard, some_files
from noctaya_cli.models.on_disk.ollama_engines import as_loaded
from noctaya_cli.models.projector import with_projector_note

PROGRAMS: Final = {family: traits.command[0] for family, traits in FAMILIES.items() if traits.command}
GGUF_FAMILIES: Final = tuple(family for family in PROGRAMS if Format.GGUF in FAMILIES[family].ranks)
_NAMES: Final = {
    name: family
    for family, program in PROGRAMS.items()
    for name in (FAMILIES[family].title.lower(), family.value, program)
    if name
}


@dataclass(frozen=True, slots=True)
class Candidate:
    """An engine, and the model as that engine would load it."""

    family: Family
    model: Model


def parse_engine(name: str) -> Family:
    """The family for the value of `--engine`, which may also name its program. Raises OptionError."""
    if name.lower() not in _NAMES:
        raise OptionError(f"--engine {name}: choose from {', '.join(PROGRAMS)}")
    return _NAMES[name.lower()]


def install_command(family: Family, cards: Sequence[Device]) -> str:
    """Return the command of an engine's makers for this system, or the address of their instructions."""
    hints = FAMILIES[family].install_hints
    keys = (f"{platform.system()} {platform.machine()}", *(each.vendor for each in cards[:1]))
    return next((hints[key] for key in keys if key in hints), FAMILIES[family].install_hint)


def find_candidates(
    contents: Contents,
    *,
    installed: Sequence[Family],
    wanted: Family | None,
    task: Task | None = None,
    cards: Sequence[Device] = (),
) -> list[Candidate]:
    """The installed engines for a model's format and task, the best first, or the `wanted` one.

    `task` wins over what its files say. Raises OptionError, which says what to install for `cards`.
    """
    models = _models_in(contents, wanted)
    if task is not None:
        models = [replace(model, task=task, task_is_certain=True) for model in models]
    fitting = [Candidate(family, model) for model in models for family in _ranked(model)]
    if wanted is not None:
        fitting = [_wanted(wanted, models, [each.family for each in fitting], label=contents.label)]
    if not fitting:
        raise OptionError(f"{contents.label}: no engine serves {_kind(models[0])}")
    if stored := contents.ollama:
        # Only Ollama reads its templates, and some of its GGUF files.
        fitting.sort(key=lambda each: not FAMILIES[each.family].imports_gguf)
        fitting = [
            replace(each, model=as_loaded(stored, each.model, FAMILIES[each.family])) for each in fitting
        ]
    if usable := [each for each in fitting if each.family in installed]:
        return usable
    raise OptionError(_install_advice(contents, fitting, () if wanted else installed, cards))


def _models_in(contents: Contents, wanted: Family | None) -> list[Model]:
    """The checkpoint and the GGUF model among the files, as far as there are such. Raises OptionError."""
    listing = contents.listing
    paths = [file.path for file in listing.files]
    has_checkpoint = checkpoint_format(paths) is not None
    ggufs = [listing.model_file] if listing.model_file else gguf_models(paths)
    if len(ggufs) > 1 and (wanted in GGUF_FAMILIES or not has_checkpoint):
        raise OptionError(
            f"{contents.label} has several GGUF files: {some_files(ggufs)}\n"
            f"Name one, as in {_file_of(contents, ggufs[0])}"
        )
    if not (has_checkpoint or ggufs or wanted in {None, *GGUF_FAMILIES}):
        return [Model(format=Format.TRANSFORMERS, notes=("its format is unknown, so nothing was checked",))]
    try:
        models = [describe(listing, prefer_gguf=wanted in GGUF_FAMILIES)]
    except ModelUnavailable as error:
        raise OptionError(f"{contents.label}: {error.message}") from error
    if ggufs and models[0].format is not Format.GGUF:
        with suppress(ModelUnavailable):
            models.append(describe(listing, prefer_gguf=True))
    return [with_projector_note(model, listing) for model in models]


def _ranked(model: Model) -> list[Family]:
    """The families for a model, the best first. For an unknown task, all that load its format."""
    likely = Task.RERANK if model.is_encoder else Task.GENERATE
    families: list[Family] = []
    for task in [model.task] if model.task else [likely, *Task]:
        ranks = {family: FAMILIES[family].rank(replace(model, task=task)) for family in PROGRAMS}
        known = {family: rank for family, rank in ranks.items() if rank is not None}
        families += sorted(known, key=known.__getitem__)
    return list(dict.fromkeys(families))


def _wanted(family: Family, models: Sequence[Model], fitting: Sequence[Family], *, label: str) -> Candidate:
    """A user may know better than we do what a new version of an engine serves, but not across formats."""
    for model in models:
        is_gguf = model.format is Format.GGUF
        if is_gguf == (family in GGUF_FAMILIES) and (
            FAMILIES[family].loads_shards or not is_shard(model.model_file)
        ):
            return Candidate(family, model)
    others = f"; {_either(fitting)} can" if fitting else ""
    raise OptionError(f"--engine {family}: {PROGRAMS[family]} can't load {label}{others}")


def _install_advice(
    contents: Contents, fitting: Sequence[Candidate], installed: Sequence[Family], cards: Sequence[Device]
) -> str:
    families, model = [each.family for each in fitting], fitting[0].model
    missing = "none of them is" if len(families) > 1 else "it is not"
    purpose = "" if model.task in {None, Task.GENERATE} else f" to {model.task}"
    lines = [
        f"{contents.label} needs {_either(families)}{purpose}, and {missing} on PATH.",
        f"To install {FAMILIES[families[0]].title}: {install_command(families[0], cards)}",
    ]
    as_gguf = Model(format=Format.GGUF, task=model.task)
    if usable := [family for family in _ranked(as_gguf) if family in installed]:
        what = "an unsplit GGUF file" if model.format is Format.GGUF else "a GGUF version of the model"
        splits = any(FAMILIES[family].loads_shards for family in usable)
        others = gguf_models(file.path for file in contents.listing.left_out)
        whole = [file for file in others if splits or not is_shard(file)]
        example = _file_of(contents, whole[0]) if whole else "hf://ORG/NAME-GGUF:Q4_K_M"
        lines.append(f"Or give {_either(usable)} {what}, as in {example}")
    return "\n".join(lines)


def _kind(model: Model) -> str:
    return f"{model.format} weights for the task {model.task}; --engine tries one all the same"


def _file_of(contents: Contents, file: str) -> str:
    """The argument that names one file of a repository, bucket or folder."""
    source = contents.source
    if source is None or not source.is_hub:
        return f"{contents.label.rstrip('/')}/{file}"
    revision = f"@{source.revision}" if source.revision else ""
    return f"{source.scheme}://{source.repository}/{file}{revision}"


def _either(families: Sequence[Family]) -> str:
    *others, last = (PROGRAMS[family] for family in families)
    return f"{', '.join(others)} or {last}" if others else last
