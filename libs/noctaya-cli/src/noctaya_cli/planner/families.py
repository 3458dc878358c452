"""Which kinds of engine can serve a model, the best first, and what to do if none can."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain

from noctaya_api.gguf_names import gguf_models, is_shard, shards
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.task import Task
from noctaya_core.engine.description import Build, Format, Model
from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.settings import CommandLine
from noctaya_core.standby.plan import memory_flag
from noctaya_core.variants import adapter_format

from noctaya_cli.errors import ModelUnavailable, OptionError
from noctaya_cli.fit.adapters import with_variant_adapters
from noctaya_cli.models.bases import not_a_model
from noctaya_cli.models.describe import describe
from noctaya_cli.models.describe.checkpoint import checkpoint_format
from noctaya_cli.models.engines import GGUF_FAMILIES, PROGRAMS, install_command
from noctaya_cli.models.on_disk.projector import with_projector_note
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.planner.target import Target
from noctaya_cli.text.words import listed
from noctaya_cli.weights.companions import Companions
from noctaya_cli.weights.contents import Contents
from noctaya_cli.weights.ollama_engines import as_loaded


def choose_families(spec: ModelSpec, target: Target) -> dict[Family, Model]:
    """Describe the model as each family that may serve it would load it. Raises OptionError."""
    contents = spec.files
    if adapter := spec.as_adapter:
        raise OptionError(f"{contents.label}: {not_a_model(adapter)}")
    models = _models_in(contents, spec.engine, target)
    if spec.task is not None:
        models = [replace(model, task=spec.task, task_is_certain=True) for model in models]
    found: dict[Family, Model] = {}
    for model in models:
        for family in _ranked(model):
            found.setdefault(family, model)
    if spec.engine is not None:
        found = {spec.engine: _model_for(spec, spec.engine, models, list(found), target)}
    if not found:
        remedy = (
            f"; to try an engine anyway, name it with {spec.option('engine')}" if target.is_machine else ""
        )
        raise OptionError(
            f"{spec.uri}: no engine serves {models[0].format} weights for the task {models[0].task}{remedy}"
        )
    if contents.ollama:
        # Only Ollama reads its templates, and some of its GGUF files.
        families = sorted(found, key=lambda family: not FAMILIES[family].imports_gguf)
        has_ollama = any(each.traits.imports_gguf for each in target.engines_for(spec))
        builds = {each.family: each.build for each in target.engines_for(spec)}
        found = {
            family: as_loaded(
                contents, found[family], FAMILIES[family], builds.get(family, Build()), has_ollama=has_ollama
            )
            for family in families
        }
    usable = _installed(spec, found, target) if target.is_machine else _with_standby(spec, found, target)
    # Arguments are written for one engine, so they rule out falling back to another.
    has_one = spec.engine_args and not spec.runtime
    chosen = usable[:1] if has_one else _for_adapters(spec, usable)
    return {family: _with_companions(found[family], family, spec) for family in chosen}


def _with_companions(model: Model, family: Family, spec: ModelSpec) -> Model:
    """Add what the engine loads beside the weights."""
    companions = spec.companions or Companions()
    sizes = [companions.variant_files.get(each.adapter, 0) for each in spec.variants if each.adapter]
    return with_variant_adapters(companions.added_to(model), family, CommandLine(spec.engine_args), sizes)


def may_load(family: Family, spec: ModelSpec) -> bool:
    """Tell by the names of a model's files whether a family might load it."""
    if spec.engine or spec.contents is None:
        return family is spec.engine
    listing = spec.contents.listing
    paths = [file.path for file in listing.files]
    if family in GGUF_FAMILIES:
        return bool(listing.model_file or gguf_models(paths))
    return checkpoint_format(paths) is not None


def either(families: Sequence[Family], target: Target) -> str:
    """Name families as alternatives, such as `vllm, sglang or tgi`."""
    *others, last = map(target.name_of, families)
    return f"{', '.join(others)} or {last}" if others else last


def _model_for(
    spec: ModelSpec, family: Family, models: Sequence[Model], able: Sequence[Family], target: Target
) -> Model:
    """Pick the model for the engine that the user wants. Raises OptionError.

    A user may know better than we do what a new version of an engine serves, but not across formats. A
    cluster would download the weights first, so there the user may only overrule a guess.
    """
    traits = FAMILIES[family]
    for model in models:
        has_format = (model.format is Format.GGUF) == (family in GGUF_FAMILIES)
        guessed = model if model.task_is_certain else replace(model, task=None)
        may_serve = target.is_machine or family in able or traits.rank(guessed) is not None
        if has_format and may_serve and (traits.loads_shards or not is_shard(model.model_file)):
            return model
    option = f"engine {family}" if spec.from_file else f"--engine {family}"
    others = f"; {either(able, target)} can" if able else ""
    raise OptionError(f"{option}: {target.name_of(family)} can't load {spec.uri}{others}")


def _for_adapters(spec: ModelSpec, families: list[Family]) -> list[Family]:
    """Keep the families that can apply a model's adapters. If none can, the adapters fail alone."""
    if not spec.has_adapters:
        return families
    formats = {family: adapter_format(family) for family in families}
    matching = [family for family in families if formats[family] is spec.adapter_format]
    return matching or [family for family in families if formats[family]] or families


def _with_standby(spec: ModelSpec, found: dict[Family, Model], target: Target) -> list[Family]:
    """Keep the families that can go on standby, if the model asks for that. Raises OptionError."""
    if able := [family for family in found if memory_flag(family) or not spec.standby]:
        return able
    standby = spec.option("standby")
    raise OptionError(
        f"{standby} needs vLLM or SGLang, but {spec.uri} would run on {either(list(found), target)}\n"
        f"take a Transformers checkpoint, choose with {spec.option('engine')}, or leave {standby} out"
    )


def _installed(spec: ModelSpec, found: dict[Family, Model], target: Target) -> list[Family]:
    """Keep the families that this machine has. Raises OptionError, which says what to install."""
    installed = [each.family for each in target.engines_for(spec)]
    if usable := [family for family in found if family in installed]:
        return usable
    contents, families, model = spec.files, list(found), next(iter(found.values()))
    if not spec.engine and any(family in GGUF_FAMILIES for family in installed):
        _check_ggufs(contents)
    if spec.program:
        raise OptionError(
            f"{contents.label} needs {either(families, target)}, but its `program` is taken for "
            f"{either(installed, target)}.\nName another program, or say with `engine` what this one is."
        )
    if not (model.is_language_model or model.task or spec.engine):
        raise OptionError(
            f"{contents.label} is no language model, and no engine is known to run it.\n"
            "If it has a server of its own, give that as a `command` in the models file."
        )
    where = "the PATH in its `env`" if "PATH" in spec.env else "PATH"
    missing = "none of them is" if len(families) > 1 else "it is not"
    purpose = "" if model.task in {None, Task.GENERATE} else f" to {model.task}"
    lines = [
        f"{contents.label} needs {either(families, target)}{purpose}, and {missing} on {where}.",
        f"To install {FAMILIES[families[0]].title}: {install_command(families[0], target.pools[0].cards)}",
    ]
    as_gguf = Model(format=Format.GGUF, task=model.task)
    if usable := [family for family in _ranked(as_gguf) if family in installed and not spec.engine]:
        what = "an unsplit GGUF file" if model.format is Format.GGUF else "a GGUF version of the model"
        splits = any(FAMILIES[family].loads_shards for family in usable)
        others = gguf_models(file.path for file in contents.listing.left_out)
        whole = [file for file in others if splits or not is_shard(file)]
        example = _file_of(contents, whole[0]) if whole else "hf://ORG/NAME-GGUF:Q4_K_M"
        lines.append(f"Or give {either(usable, target)} {what}, as in {example}")
        if spec.has_adapters and model.format is not Format.GGUF:
            lines.append("Its adapters must then be GGUF too; llama.cpp's convert_lora_to_gguf.py does that.")
    raise OptionError("\n".join(lines))


def _models_in(contents: Contents, wanted: Family | None, target: Target) -> list[Model]:
    """The checkpoint and the GGUF model among the files, as far as there are such. Raises OptionError."""
    listing = contents.listing
    paths = [file.path for file in listing.files]
    has_checkpoint = checkpoint_format(paths) is not None
    ggufs = _ggufs(contents)
    if wanted in GGUF_FAMILIES or not has_checkpoint:
        _check_ggufs(contents)
    # Only a machine can just try: a cluster would download the files and hold an accelerator for them.
    if target.is_machine and not (has_checkpoint or ggufs or wanted in {None, *GGUF_FAMILIES}):
        return [Model(format=Format.TRANSFORMERS, notes=("its format is unknown, so nothing was checked",))]
    try:
        models = [describe(listing, prefer_gguf=wanted in GGUF_FAMILIES)]
    except ModelUnavailable as error:
        raise OptionError(f"{contents.label}: {error.message}") from error
    # A cluster ranks its runtimes before their families, and must not choose other weights for that.
    if target.is_machine and ggufs and models[0].format is not Format.GGUF:
        with suppress(ModelUnavailable):
            models.append(describe(listing, prefer_gguf=True))
    return [with_projector_note(model, listing) for model in models]


def _ggufs(contents: Contents) -> Sequence[str]:
    listing = contents.listing
    return [listing.model_file] if listing.model_file else gguf_models(file.path for file in listing.files)


def _check_ggufs(contents: Contents) -> None:
    """Raise OptionError if the files have several GGUF models, or a damaged one."""
    ggufs = _ggufs(contents)
    if len(ggufs) > 1:
        raise OptionError(
            f"{contents.label} has several GGUF files: {listed(ggufs, most=8)}\n"
            f"Name one, as in {_file_of(contents, ggufs[0])}"
        )
    for file in chain.from_iterable(map(shards, ggufs)):
        if why := contents.listing.damaged.get(file):
            raise OptionError(f"{contents.label}: {file} can't be read: {why}")


def _ranked(model: Model) -> list[Family]:
    """The families for a model, the best first. For an unknown task, all that load its format."""
    likely = Task.RERANK if model.is_encoder else Task.GENERATE
    families: list[Family] = []
    for task in [model.task] if model.task else [likely, *Task]:
        with_task = replace(model, task=task)
        ranks = {family: FAMILIES[family].rank(with_task) for family in PROGRAMS}
        known = {family: rank for family, rank in ranks.items() if rank is not None}
        families += sorted(known, key=known.__getitem__)
    return list(dict.fromkeys(families))


def _file_of(contents: Contents, file: str) -> str:
    """The argument that names one file of a repository, bucket or folder."""
    source = contents.source
    if source is None or not source.is_hub:
        return f"{contents.label.rstrip('/')}/{file}"
    revision = f"@{source.revision}" if source.revision else ""
    return f"{source.scheme}://{source.repository}/{file}{revision}"
