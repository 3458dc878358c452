"""A model's variants as its LLMService has them, and what their adapters need of a cluster."""

import math
from typing import Final

from noctaya_api.model_source import parse_model_source

from noctaya_cli.models.settings.variant import VariantSetting
from noctaya_cli.planner.spec import AdapterAccess, ModelSpec, adapter_claim
from noctaya_cli.planner.target import Object, StoredModel, value_at
from noctaya_cli.text.sizes import GIB, MIB

_UNKNOWN_SIZE: Final = 256 * MIB
_ROOM_STEP: Final = 4 * GIB
"""Not every volume can grow, so a cache has room for some further adapters."""


def variant_fields(spec: ModelSpec) -> list[Object]:
    """Return `spec.variants`."""
    return [_variant(each, spec.adapters.get(each.adapter, AdapterAccess())) for each in spec.variants]


def revision_in(variant: Object) -> str:
    """Read the source's revision from one of the `variant_fields`."""
    _, mark, revision = value_at(variant, "version", "").rpartition("@")
    return revision if mark else ""


def adapter_room(spec: ModelSpec) -> int:
    """Count the bytes of a cache for two versions of each adapter."""
    found = (spec.adapters.get(each.adapter, AdapterAccess()) for each in spec.variants if each.adapter)
    needed = 2 * sum(each.size or _UNKNOWN_SIZE for each in found)
    return math.ceil(needed / _ROOM_STEP) * _ROOM_STEP


def is_isolated(spec: ModelSpec, stored: StoredModel | None) -> bool:
    """Isolate an engine with adapters unless its owner says no, since any caller could load others."""
    if spec.isolate_engine or "isolate_engine" in spec.stated:
        return spec.isolate_engine
    service = stored.service if stored else {}
    return spec.has_adapters and value_at(service, "spec.endpoint.isolateEngine", default=True)


def _variant(variant: VariantSetting, access: AdapterAccess) -> Object:
    fields = variant._asdict()
    if variant.is_local:
        fields["adapter"] = {"uri": f"pvc://{adapter_claim(variant.adapter)}"}
    elif variant.adapter:
        fields["adapter"] = _source(variant.adapter, access)
    if access.revision:  # so that a retrained adapter is fetched
        fields["version"] = f"{variant.version}@{access.revision}"
    return {name: value for name, value in fields.items() if value}


def _source(uri: str, access: AdapterAccess) -> Object:
    fields = {
        "uri": uri,
        "allowTags": bool(parse_model_source(uri, allow_tags=True).tag),
        "endpoint": access.endpoint,
        "secretRef": access.secret and {"name": access.secret},
    }
    return {name: value for name, value in fields.items() if value}
