"""The plans of services that name their own cards."""

from dataclasses import replace

from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.devices.visibility import Binding
from noctaya_cli.fit.size import Size
from noctaya_cli.local.plan.service_plan import ServicePlan, TurnPolicy
from noctaya_cli.text.notes import warning


def counted_on(turns: TurnPolicy, binding: Binding | None) -> TurnPolicy:
    """Make a manifest's replicas take their turns on the cards that it names."""
    if binding is None or binding.cards is None or not turns.is_counted:
        return turns
    if binding.cards:
        return replace(turns, accelerators=len(binding.cards), cards=frozenset(binding.cards))
    size = turns.size and Size(host=max(turns.size.device, turns.size.host))
    return replace(turns, accelerators=0, vendor=Vendor.CPU, size=size, share=0.0)


def with_binding(plan: ServicePlan, binding: Binding | None) -> ServicePlan:
    """Let an engine see the cards that its owner has named, and warn if the run can't count it on them."""
    if binding is None:
        return plan
    environment = (*plan.container.environment, *binding.variables.items())
    plan = replace(plan, container=replace(plan.container, environment=environment, names_cards=True))
    if binding.cards is not None:
        return plan
    text = (
        "its variables or arguments name a card that was not found among this run's, so its memory may be "
        "counted on the wrong card; `noctaya doctor` lists the cards"
    )
    return replace(plan, notes=(*plan.notes, warning("unknown-card", text)))
