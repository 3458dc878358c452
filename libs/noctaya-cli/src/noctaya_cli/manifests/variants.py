"""What `validate` says of a model's variants. Pure."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Protocol

from noctaya_api.messages.variant_parameters import parameter_problems, unmapped
from noctaya_api.v1alpha1 import LLMService
from noctaya_core.parameter_limit import MAX_PARAMETER_BYTES, parameter_bytes

from noctaya_cli.text.words import listed


class _HasParameters(Protocol):
    """A variant of a manifest, or of a models file."""

    @property
    def defaults(self) -> Mapping[str, object]: ...

    @property
    def overrides(self) -> Mapping[str, object]: ...


def variant_lines(parameters: Mapping[str, Iterable[str]], engine: str) -> Iterator[str]:
    """List the variants, given the parameters of each, and say which APIs lack which of those."""
    if parameters:
        yield f"variants: {listed(list(parameters), most=10)}"
    affected = defaultdict[tuple[str, tuple[str, ...]], list[str]](list)
    for name, own in parameters.items():
        for gap in unmapped(own, engine).items():
            affected[gap].append(name)
    for (path, lacking), names in affected.items():
        yield f"note: {listed(names)}: requests to {path} don't get {', '.join(lacking)}"


def size_warnings(model: str, variants: Iterable[_HasParameters]) -> Iterator[str]:
    """Warn if a cluster has no room for the parameters of all of a model's variants."""
    size = sum(parameter_bytes(each.defaults, each.overrides) for each in variants)
    if size > MAX_PARAMETER_BYTES:
        yield (
            f"warning: the parameters of the variants of {model} take {size:,} bytes; on a cluster, the "
            f"variants beyond {MAX_PARAMETER_BYTES:,} fail, so remove variants or parameters"
        )


def variant_mistakes(service: LLMService) -> Iterator[tuple[str, str]]:
    """Yield the field and the reason of each mistake that the API server would accept."""
    for index, variant in enumerate(service.spec.variants):
        field = f"spec.variants[{index}]"
        if variant.name == service.name:
            yield f"{field}.name", "the service has this name already"
        yield from ((f"{field}.defaults", each) for each in parameter_problems(variant.defaults))
        yield from ((f"{field}.overrides", each) for each in parameter_problems(variant.overrides))
        try:
            if variant.adapter:
                variant.adapter.parsed()
        except ValueError as error:
            yield f"{field}.adapter.uri", str(error)
