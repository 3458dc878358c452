"""The remedies that a pass has chosen, before they become writes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from noctaya_api.v1alpha1.llmservice_repair import RepairStatus
from noctaya_api.v1alpha1.llmservice_variants import VariantStatus

from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.plan.trial import NO_TRIAL, TrialOrders

P_co = TypeVar("P_co", bound=FrontendPlan, covariant=True)


@dataclass(frozen=True, kw_only=True)
class Orders(Generic[P_co]):
    """What a pass has chosen. Its objects, its status and its notices are made from this."""

    plan: P_co
    """The intent's plan, with the repair, the download's nodes, and what the gateways are to believe."""
    held: bool
    """Whether the backend is kept at zero until its weights and adapters are there."""
    barred: bool = False
    """Whether it is kept at zero because its Pods would have access that was withdrawn."""
    trial: TrialOrders = NO_TRIAL
    repair: RepairStatus | None = None
    """The current or last one."""
    variants: Sequence[VariantStatus] = ()
