"""Decides which files a service has at its LLMGateway: its document and its notices."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from noctaya_api import names
from noctaya_api.keep import time_text
from noctaya_core.engine.tasks import stated_task
from noctaya_core.pod_template.merge import container_of
from noctaya_core.remote_models import fallback_problem

from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.intent.move import keys_mounted
from noctaya_operator.judge.protection import former_keys_grace_left
from noctaya_operator.kube.objects import Key
from noctaya_operator.plan.frontend import FrontendPlan
from noctaya_operator.render import shards
from noctaya_operator.render.document import (
    DESCRIPTION_FIELD,
    LINE_FIELDS,
    PRIORITIES_FIELD,
    render_failure,
    render_files,
)
from noctaya_operator.render.gateway import BEFORE_0_9
from noctaya_operator.report.notices import Notices, says_the_same
from noctaya_operator.watched import Membership, operations_addresses

_WITHOUT_DESCRIPTIONS: Final = re.compile(r":v?0\.[0-6]\.[0-9]")
"""The tag of a gateway image that is pinned to a release before 0.7."""
_WITHOUT_LINE: Final = re.compile(r":v?0\.[0-7]\.[0-9]")
"""The same before 0.8."""


@dataclass(frozen=True, kw_only=True)
class DocumentUpdate:
    """The files that an LLMGateway is to have of one service."""

    gateway: Key
    files: shards.Files
    """Empty to remove the service."""
    urgent: bool = False
    """Whether a request may be waiting for the change."""
    new_keys: bool = False
    """Whether the change protects the service, and so must not wait for the status."""
    addresses: tuple[tuple[str, int], ...] = ()
    """The addresses and operations ports of the gateway's Pods."""


def document_update(facts: FrontendFacts, plan: FrontendPlan, notices: Notices) -> DocumentUpdate | None:
    """The update for the service's LLMGateway; None without one."""
    member = facts.membership
    placement = plan.placement
    if placement.gateway is None:
        return None
    files: shards.Files = {}
    if placement.step.document:
        public = facts.objects.get(plan.names.public_service, {}).get("spec") or {}
        files = render_files(
            plan,
            placement.gateway,
            addresses=public.get("clusterIPs") or (),
            notices=_notice_files(facts, notices),
            former=None if keys_mounted(plan, member) else member.files,
            revoke_former=former_keys_grace_left(facts) == 0,
            with_fallback=not why_no_fallback(plan, member),
            with_description=_gateways_read(facts, [DESCRIPTION_FIELD], too_old=_WITHOUT_DESCRIPTIONS),
            with_line=_gateways_read(facts, LINE_FIELDS, too_old=_WITHOUT_LINE),
            with_priorities=_gateways_read(facts, [PRIORITIES_FIELD], too_old=BEFORE_0_9),
        )
    # A turn waits for its notice, and held requests wait for the end of one. So does a stopping gateway.
    in_turn = facts.turn_orders.turn is not None or facts.status.turn is not None
    is_awaited = in_turn or facts.has_stopping_gateway
    urgent: tuple[str, ...] = (*shards.URGENT, shards.PREWARMING) if is_awaited else shards.URGENT
    if notices.awaits_update:
        urgent = (*shards.URGENT, shards.PREWARMING, shards.DOCUMENT)
    if plan.variants is not None:
        urgent = (*urgent, shards.DOCUMENT)  # requests wait for an adapter's folder
    changed = any(files.get(ending) != member.files.get(ending) for ending in urgent)
    return DocumentUpdate(
        gateway=Key(plan.names.namespace, placement.gateway.name),
        files=files,
        urgent=bool(files) and (changed or placement.keys_pending),
        new_keys=placement.keys_pending,
        addresses=tuple(operations_addresses(member.pods)),
    )


def why_no_fallback(plan: FrontendPlan, member: Membership) -> str:
    """Say why a service works without the fallback that it names; empty if it has none or can use it."""
    if (fallback := plan.endpoint.fallback) is None:
        return ""
    served = {fallback} if member.fallback_served and plan.placement.step.document else set()
    return fallback_problem(plan.names.service, fallback, [stated_task(plan.engine.variables)], served)


def _gateways_read(facts: FrontendFacts, fields: Sequence[str], *, too_old: re.Pattern[str]) -> bool:
    """Tell whether no Pod of an earlier release is left, which would refuse a document with these fields."""
    member = facts.membership
    # A webhook may put another registry before the image's name.
    own = facts.plan.defaults.images.gateway.rpartition("/")[2]
    if too_old.search(own):
        return False
    if any(f'"{field}":' in member.files.get(shards.DOCUMENT, "") for field in fields):
        return True
    images = (container_of(pod, names.CONTAINER_GATEWAY).get("image") or own for pod in member.pods)
    return all(image.rpartition("/")[2] == own for image in images)


def _notice_files(facts: FrontendFacts, notices: Notices) -> shards.Files:
    before, now = facts.membership.files, facts.now
    former = before.get(shards.PREWARMING)
    same = says_the_same(former, notices.notice, now=now)
    pending = [activation.id for activation in facts.activations if activation.ended is None]
    leaving = facts.plan.placement.step.leaving
    return {
        shards.FAILURE: render_failure(notices.failure, pending, notices.generation),
        shards.PREWARMING: (former if same else notices.notice) or "",
        shards.LEAVING_REPLICAS: notices.leaving,
        shards.RUNNING_REPLICAS: notices.running,
        shards.PROBE: notices.probe.text() if notices.probe else "",
        shards.LEFT: (before.get(shards.LEFT) or time_text(now)) if leaving else "",
    }
