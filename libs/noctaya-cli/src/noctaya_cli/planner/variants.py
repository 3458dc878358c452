"""A model's variants as its LLMService has them."""

from noctaya_cli.models.settings.variant import VariantSetting
from noctaya_cli.planner.spec import ModelSpec, adapter_claim
from noctaya_cli.planner.target import Object


def variant_fields(spec: ModelSpec) -> list[Object]:
    """Return `spec.variants`."""
    return [_variant(each) for each in spec.variants]


def _variant(variant: VariantSetting) -> Object:
    uri = f"pvc://{adapter_claim(variant.adapter)}" if variant.is_local else variant.adapter
    fields = variant._asdict() | {"adapter": uri and {"uri": uri}}
    return {name: value for name, value in fields.items() if value}
