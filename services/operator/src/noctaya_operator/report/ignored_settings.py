"""The condition `SettingsApplied`, which exists only while it is False."""

from collections.abc import Sequence

from noctaya_api.conditions import SettingsReason
from noctaya_core.gateway_overrides import missing_tls

from noctaya_operator.cluster.conditions import Verdict
from noctaya_operator.facts.facts import FrontendFacts
from noctaya_operator.kube.objects import Object
from noctaya_operator.plan.allowed_metadata import is_allowed
from noctaya_operator.render.common_metadata import asked_metadata


def ignored_settings(facts: FrontendFacts) -> Verdict | None:
    """Report a service's missing mTLS, or else the keys that its objects don't get."""
    plan = facts.plan
    gateway = plan.placement.gateway
    if gateway is not None and (message := missing_tls(plan.service, gateway)):
        return Verdict(False, SettingsReason.SCALER_TLS_IGNORED, message)
    return ignored_metadata(facts.service, plan.defaults.allowed_metadata_keys)


def ignored_metadata(owner: Object, patterns: Sequence[str]) -> Verdict | None:
    """Report the keys in the commonMetadata of a service or gateway that are not allowed."""
    asked = asked_metadata(owner)
    keys = sorted(key for key in asked.labels | asked.annotations if not is_allowed(key, patterns))
    if not keys:
        return None
    allowed = ", ".join(patterns) or "no keys"
    message = f"commonMetadata is applied without {', '.join(keys)}; the operator allows {allowed}"
    return Verdict(False, SettingsReason.METADATA_NOT_ALLOWED, message)
