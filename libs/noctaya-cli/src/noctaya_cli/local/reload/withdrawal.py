"""The part of a refused edit that applies all the same: what it takes away. Pure.

A deleted model, variant, fallback or remote model is gone.
Aliases, keys and origins are as the files have them.
A model whose engine would keep access that the files withdraw is left out.
No model is added, no other engine is changed, and no model loses its keys.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from noctaya_api.aliases import Targets

from noctaya_cli.local.inputs.options import RunOptions
from noctaya_cli.local.plan.loading import aliases_by_target
from noctaya_cli.local.plan.remote import with_fallbacks, without_fallback
from noctaya_cli.local.plan.service_plan import ServicePlan
from noctaya_cli.local.plan.variants import only_variants
from noctaya_cli.local.reload.grants import Grant, Grants
from noctaya_cli.planner.manifests import hub_aliases
from noctaya_cli.views.origin import Origin

_CHANGED: Final = "its entry has changed in an edit that is refused"


def withdraw(
    plans: Sequence[ServicePlan],
    options: RunOptions,
    *,
    file: Grants,
    manifests: Grants,
    applied: tuple[Grants, Grants],
) -> tuple[list[ServicePlan], RunOptions]:
    """Return the plans and options without what the models `file` and the `manifests` no longer grant.

    `applied` is what those two said when the engines were planned.
    """
    entries = options.lineup.entries if options.lineup else {}
    keys = file.keys or options.file_keys
    kept, left_out = list[ServicePlan](), dict(options.left_out)
    withdrawn = withdrawn_access(plans, options, (file, manifests), applied)
    for plan in plans:
        if setting := withdrawn.get(plan.name):
            left_out[plan.name] = f"an edit that is refused has changed {setting}, so its engine may not run"
            continue
        source = file if plan.name in entries else manifests
        grant = source.models.get(entries.get(plan.name, plan.name))
        if grant is None:
            if source.is_whole:
                continue
        elif plan.remote and _server_of(plan) != grant.server:
            left_out[plan.name] = _CHANGED
            continue
        now = plan if grant is None or plan.fallback == grant.fallback else without_fallback(plan)
        if source.is_whole and (source is file or plan.origin is Origin.MANIFEST):
            now = only_variants(now, source.words)
        if not options.api_key_file and now.endpoint.api_key_file in {None, options.file_keys}:
            now = replace(now, endpoint=replace(now.endpoint, api_key_file=keys))
        if access := manifests.models.get(plan.name):
            now = _with_access(now, access, is_whole=manifests.is_whole)
        kept.append(now)
    file = replace(file, aliases={**_mistyped_aliases(plans, options, file), **file.aliases})
    aliases = _aliases(plans, options, file=file, manifests=manifests)
    served = {plan.name for plan in kept}
    # The names of an absent model stay its own, or a pattern would lead them to another.
    absent = [name for targets in file.aliases.values() for name in targets if name not in served]
    left_out = dict.fromkeys(absent, "it is not served while the edit is refused") | left_out
    leading_to = aliases_by_target(aliases)
    checked = with_fallbacks([replace(plan, aliases=leading_to[plan.name]) for plan in kept])
    kept = [replace(new, notes=old.notes) for old, new in zip(kept, checked, strict=True)]
    if options.models_file is None:
        return kept, replace(options, left_out=left_out)
    return kept, replace(options, file_keys=keys, left_out=left_out, aliases=aliases)


def withdrawn_access(
    plans: Sequence[ServicePlan],
    options: RunOptions,
    now: tuple[Grants, Grants],
    applied: tuple[Grants, Grants],
) -> dict[str, str]:
    """Map the models whose engines have lost access to the setting that takes it."""
    entries = options.lineup.entries if options.lineup else {}
    return {
        plan.name: setting
        for plan in plans
        for new, old in zip(now, applied, strict=True)
        if (setting := new.access.withdrawn_since(old.access, entries.get(plan.name, plan.name)))
    }


def _server_of(plan: ServicePlan) -> object:
    return plan.remote and (plan.remote.url, plan.remote.model or plan.name, plan.endpoint.engine_key_file)


def _with_access(plan: ServicePlan, grant: Grant, *, is_whole: bool) -> ServicePlan:
    """Take the keys, limits and origins of a model from the manifests."""
    before, granted = plan.endpoint.options, grant.options
    origins = granted.cors_origins
    if origins is None and not is_whole:  # they may come from an LLMGateway that can't be read
        origins = before.cors_origins
    options = replace(
        before,
        key_requests_per_minute=granted.key_requests_per_minute or before.key_requests_per_minute,
        key_concurrent_requests=granted.key_concurrent_requests or before.key_concurrent_requests,
        cors_origins=origins,
    )
    keys = grant.keys or plan.endpoint.api_key_file
    return replace(plan, endpoint=replace(plan.endpoint, api_key_file=keys, options=options))


def is_read(options: RunOptions, *, file: Grants, manifests: Grants) -> bool:
    """Tell whether all files of a run could be read."""
    return (file.is_whole or not options.models_file) and (manifests.is_whole or not options.files)


def _mistyped_aliases(plans: Sequence[ServicePlan], options: RunOptions, file: Grants) -> Targets:
    """Keep the own models of each alias that the file still mentions, or a pattern could send it out."""
    remotes = {*(each.service for each in options.remotes), *(plan.name for plan in plans if plan.remote)}
    return {
        alias: own
        for alias, targets in options.aliases.items()
        if alias in file.mentioned and (own := tuple(name for name in targets if name not in remotes))
    }


def _aliases(
    plans: Sequence[ServicePlan], options: RunOptions, *, file: Grants, manifests: Grants
) -> Targets:
    """Return the run's aliases, with those of the files as they are now."""
    aliases = {**options.aliases, **{alias: each for plan in plans for alias, each in plan.aliases.items()}}
    lineup = options.lineup
    if is_read(options, file=file, manifests=manifests):
        # Only the names stay that no file states: those on hubs, and those of a folder's models.
        unstated = set(hub_aliases({model.spec.name: model.spec.uri for model in options.models}))
        unstated.update(lineup.unstated_aliases if lineup else ())
        aliases = {alias: targets for alias, targets in aliases.items() if alias in unstated}
    return {**aliases, **manifests.aliases, **file.aliases, **(lineup.asked if lineup else options).aliases}


def still_sent(plans: Sequence[ServicePlan]) -> list[str]:
    """Say, in a line for each remote model, that it goes on getting prompts."""
    lines = []
    for remote in plans:
        if remote.remote is not None:
            users = ", ".join(plan.name for plan in plans if plan.fallback == remote.name)
            also = f", also as the fallback of {users}" if users else ""
            lines.append(f"{remote.name} still gets prompts at {remote.remote.url}{also}")
    return lines
