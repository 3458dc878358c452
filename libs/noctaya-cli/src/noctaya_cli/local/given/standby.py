"""Standby for models that were given without manifests."""

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from noctaya_api._shared.engine.options import options as flags_of
from noctaya_api._shared.standby.plan import memory_flag, sleeping_bytes
from noctaya_api.v1alpha1 import LLMService
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.local.given.fitting import Circumstances, Fitted, fit_candidate
from noctaya_cli.local.options import RunOptions
from noctaya_cli.local.plan.given_model import GivenModel
from noctaya_cli.local.plan.standby import obstacle, with_standby
from noctaya_cli.local.residents import (
    ASSUMED_BYTES,
    GIB,
    HOST_SHARE,
    default_sleepers,
    memory_share,
    resident_memory,
)
from noctaya_cli.models.engines import PROGRAMS, Candidate
from noctaya_cli.text.sizes import size_text

_WEIGHTS_SHARE: Final = 0.9
"""Of an engine's part of the accelerator; the context needs the rest."""


def sleeping_weights(fitted: Fitted) -> int:
    """Bytes of the model's weights in host memory, while it sleeps off an accelerator."""
    return sleeping_bytes(fitted.model.weights, fitted.family, fitted.fit.choice.build.version)


def why_no_standby(fitted: Fitted, run: Circumstances) -> str:
    """What rules standby out, whatever the model's part of the accelerators; empty if nothing does."""
    if not memory_flag(fitted.family):
        return f"{PROGRAMS[fitted.family]} can't sleep in host memory; vllm and sglang can"
    if run.hardware.vendor is Vendor.CPU:
        return ""
    needed = resident_memory(sleeping_weights(fitted), on_cpu=False)
    budget = int(HOST_SHARE * run.hardware.host_memory)
    if needed > budget:
        return f"it would sleep in {size_text(needed)} of host memory, and there are {size_text(budget)}"
    return ""


def has_standby(fitted: Fitted, run: Circumstances) -> bool:
    """Whether standby is asked for a model, and not ruled out."""
    return bool(fitted.settings.standby) and not why_no_standby(fitted, run)


def on_standby(
    fitted: Fitted,
    run: Circumstances,
    options: RunOptions,
    *,
    make_objects: Callable[[Fitted], GivenModel],
    others: int,
) -> GivenModel:
    """The model with standby, or as it is with a warning that says why it can't have that.

    Args:
        fitted: the model as it runs without standby.
        run: the machine.
        options: those of the run.
        make_objects: gives the objects for a way to run it.
        others: how many other models of the run may have standby.
    """
    plain, flag = make_objects(fitted), memory_flag(fitted.family)
    if reason := why_no_standby(fitted, run):
        return replace(plain, no_standby=reason)
    on_cpu, note = run.hardware.vendor is Vendor.CPU, "with standby"
    if on_cpu:
        note += " (there a sleep frees no memory, but saves the next start)"
    elif fitted.size is None and flag not in dict(flags_of(fitted.arguments)):
        memory = min(device.memory for device in fitted.fit.choice.devices)
        sleepers = min(
            others, default_sleepers(memory) if options.residents is None else options.residents - 1
        )
        share = memory_share(fitted.family, sleepers=sleepers, memory=memory)
        weights = fitted.fit.estimate.devices[0].weights
        has_room = share > 0 and not (memory and weights > share * memory * _WEIGHTS_SHARE)
        share = min(share, fitted.fit.choice.memory_fraction or share)
        if not has_room or (limited := _within(share, fitted, run)) is None:
            remedy = "; try fewer --residents" if sleepers > 1 else ""
            return replace(
                plain, no_standby=f"its weights leave no room for sleepers on the accelerator{remedy}"
            )
        assumed = "" if memory else f", if it has {ASSUMED_BYTES // GIB} GiB or more"
        fitted, note = limited, f"{note}; {flag} {share} leaves room for the sleepers{assumed}"
    model = make_objects(fitted)
    manifest = model.service.model_dump(mode="json", by_alias=True, exclude_unset=True)
    if fitted.size is None:
        weights = fitted.model.weights if on_cpu else sleeping_weights(fitted)
        host = resident_memory(weights, on_cpu=on_cpu) + fitted.fit.choice.cache * on_cpu
        manifest["spec"]["resources"]["memory"] = str(host)
    service = with_standby(LLMService.model_validate(manifest), fitted.settings.standby or 0)
    if reason := obstacle(service, model.runtime):
        return replace(plain, no_standby=reason)
    return replace(model, service=service, summary=(*model.summary, note))


def _within(share: float, fitted: Fitted, run: Circumstances) -> Fitted | None:
    """The model in a share of its accelerator; None if that is too little."""
    on_device = replace(run, cards=fitted.fit.choice.devices)
    first = (memory_flag(fitted.family), str(share))
    result = fit_candidate(Candidate(fitted.family, fitted.model), on_device, fitted.settings, first=first)
    return result if isinstance(result, Fitted) else None
