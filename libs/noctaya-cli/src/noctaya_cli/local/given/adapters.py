"""Turns the adapters among the arguments of `noctaya run` into variants of their bases."""

import os
import shlex
from collections.abc import Callable, Sequence
from dataclasses import replace

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_service.weights.adapter_files import Adapter

from noctaya_cli.errors import OptionError
from noctaya_cli.local.given.lineup import with_named_files
from noctaya_cli.machine.builds import lacks_bitsandbytes
from noctaya_cli.models.bases import (
    base_doubt,
    base_repository,
    base_text,
    likely_bases,
    names_gguf,
    without_bitsandbytes,
)
from noctaya_cli.models.settings.variant import VariantSetting
from noctaya_cli.planner.spec import ModelSpec
from noctaya_cli.text.notes import warning


def on_their_bases(specs: Sequence[ModelSpec], look_up: Callable[[str], ModelSpec]) -> list[ModelSpec]:
    """Return the models, with the adapters as their variants. Raises OptionError.

    An adapter's base is the given model that it names, or else the only given model. Failing both, `look_up`
    gets the source that the adapter names.
    """
    models = {spec.name: spec for spec in specs if not spec.as_adapter}
    only = list(models) if len(models) == 1 else []
    for spec in specs:
        if (adapter := spec.as_adapter) is None:
            continue
        names = likely_bases(adapter, {name: each.uri for name, each in models.items()}) or only
        base = models[names[0]] if names else _loadable_base(spec, adapter, look_up)
        if doubt := base_doubt(adapter, base.uri):
            base = _with_warning(base, f"{spec.name}: {doubt}")
        variants = (*base.variants, VariantSetting(spec.name, spec.uri))
        models[base.name] = with_named_files(replace(base, variants=variants))
    return list(models.values())


def _loadable_base(spec: ModelSpec, adapter: Adapter, look_up: Callable[[str], ModelSpec]) -> ModelSpec:
    """Look up an adapter's base, or its original if the engine can't load that copy. Raises OptionError."""
    named = _named_base(spec, adapter)
    original = without_bitsandbytes(named)
    if original == named or spec.engine not in {None, Family.VLLM} or not lacks_bitsandbytes(os.environ):
        return look_up(named)
    obstacle = f"{spec.name} was trained on {named}, and this vLLM has no plugin for bitsandbytes"
    command = f"`noctaya run MODEL {shlex.quote(spec.uri)}`"
    try:
        base = look_up(original)
    except OptionError as error:
        raise OptionError(f"{obstacle}; give the unquantised model, as in {command}\n{error}") from error
    return _with_warning(base, f"{obstacle}, so it runs on {original}; choose another base with {command}")


def _with_warning(base: ModelSpec, text: str) -> ModelSpec:
    return replace(base, notes=(*base.notes, warning("adapter-base", text)))


def _named_base(spec: ModelSpec, adapter: Adapter) -> str:
    """Find the source of an adapter's base. Raises OptionError."""
    source, repository = spec.files.source, base_repository(adapter)
    hub = source.scheme if source and source.is_hub else "hf"
    if names_gguf(adapter.base) == adapter.is_gguf:
        # A downloaded adapter can't know this machine's paths.
        if source is None and os.path.exists(adapter.base):  # noqa: PTH110 - never raises
            return adapter.base
        if repository:
            return f"{hub}://{repository}"
    raise OptionError(
        f"{spec.uri} is a LoRA adapter for {base_text(adapter)}; give that model too, as in "
        f"`noctaya run MODEL {shlex.quote(spec.uri)}`"
    )
