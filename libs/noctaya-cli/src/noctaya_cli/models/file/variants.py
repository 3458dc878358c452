"""Finds the mistakes in a models file's variants. Looks at no adapter."""

import re
from collections.abc import Iterator

from noctaya_api.aliases import parse_aliases
from noctaya_api.messages.variant_parameters import parameter_problems
from noctaya_api.structural import Path as FieldPath
from noctaya_api.v1alpha1.llmservice_variants import MAX_VARIANT_NAME_LENGTH, MAX_VARIANTS, VARIANT_NAME

from noctaya_cli.models.file.fields import (
    SETTING_FIELDS,
    CommandFields,
    FileFields,
    ServedFields,
    VariantFields,
)
from noctaya_cli.models.naming import services_of
from noctaya_cli.models.settings.variant import VariantSetting

Problems = Iterator[tuple[FieldPath, str]]


def name_problem(name: str) -> str:
    """Say why no variant can have this name; empty if one can."""
    if len(name) <= MAX_VARIANT_NAME_LENGTH and re.fullmatch(VARIANT_NAME, name):
        return ""
    return (
        f"a variant's name has up to {MAX_VARIANT_NAME_LENGTH} ASCII letters, digits, dots, dashes and "
        "underscores, and begins with a letter or a digit"
    )


def variant_problems(fields: FileFields) -> Problems:
    """Yield the place and the reason of each mistake."""
    served = {name: each for name, each in fields.models.items() if isinstance(each, ServedFields)}
    bases = {variant: name for name, model in served.items() for variant in model.variants or ()}
    if not bases:
        return
    owners = {_as_asked(alias): "an alias" for alias in fields.aliases}
    for name, service in services_of(fields.models).items():
        owners |= dict.fromkeys((_as_asked(name), service), f"the model {name}")
    for name, model in served.items():
        settings = model.settings
        if len(settings.variants) > MAX_VARIANTS:
            yield ("models", name, "variants"), f"a model may have at most {MAX_VARIANTS} variants"
        if settings.fallback in bases:
            yield (
                ("models", name, "fallback"),
                f"this is a variant; name its model, {bases[settings.fallback]}",
            )
        for variant in settings.variants:
            place = ("models", name, "variants", variant.name)
            if owner := owners.get(_as_asked(variant.name)):
                yield place, f"{owner} has this name already"
            owners[_as_asked(variant.name)] = f"a variant of {name}"
            yield from _own_problems(variant, place)
            if variant.adapter and isinstance(model, CommandFields):
                yield place, "a model with `command` can have variants with parameters, but not with adapters"
    for alias, targets in parse_aliases(fields.aliases).targets.items():
        for target in filter(bases.__contains__, targets):
            advice = f"declare {alias} as another variant of {bases[target]}"
            yield ("aliases", alias), f"{target} is a variant, and an alias leads only to models; {advice}"


def _own_problems(variant: VariantSetting, place: FieldPath) -> Problems:
    if _is_stray_field(variant):
        yield place, "is a field, not a variant's name; check its indentation"
    elif problem := name_problem(variant.name):
        yield place, problem
    elif not any((variant.adapter, variant.defaults, variant.overrides)):
        yield place, "needs adapter, defaults or overrides; a name without them belongs under aliases"
    for section, parameters in (("defaults", variant.defaults), ("overrides", variant.overrides)):
        for name, value in parameters.items():
            for problem in parameter_problems({name: value}):
                yield (*place, section, name), problem


def _is_stray_field(variant: VariantSetting) -> bool:
    if variant.name in {*VariantFields.model_fields, "source"}:
        return True
    return variant.name in SETTING_FIELDS and variant.is_local and "/" not in variant.adapter


def _as_asked(name: str) -> str:
    """Leave out what clients and commands may spell in another way."""
    return name.lower().removesuffix(":latest")
