"""How long the certificates that scalers show to KEDA are good for.

The scaler itself is asked: it says what it shows, which takes no right to read Secrets. Only when none of its
Pods can be asked, the Secret is looked at, if that is allowed.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from noctaya_api import names

from noctaya_cli.cluster.access import Reader, core_path, end_of
from noctaya_cli.cluster.pod_port import PodGateway
from noctaya_cli.cluster.pods import gateway_pods, has_address, own_pods, pods_by_service
from noctaya_cli.errors import ClusterError, NotAllowed, NotThere
from noctaya_cli.gateway_client import METRICS
from noctaya_cli.views.finding import (
    Finding,
    good,
    problem,
    unknown,
    warning,
)
from noctaya_cli.views.objects import Object, field, key_of

EXPIRES_SOON: Final = 14.0
"""Days; what certificate issuers commonly renew within."""
EXPIRY: Final = "noctaya_gateway_scaler_certificate_expiry_timestamp_seconds"
_RENEW: Final = "Renew it; it is reloaded by itself."
_LATEST: Final = datetime.max.replace(tzinfo=UTC).timestamp()


def check_certificates(
    cluster: Reader, services: list[Object], *, now: datetime, namespace: str | None = None
) -> Iterator[Finding]:
    """The certificate of each service or LLMGateway whose scaler has one.

    `namespace` is given where all of them are in one.
    """
    secured = [(each, secret) for each in services if (secret := _secret_of(each))]
    if not secured:
        return
    aggregates = pods_by_service(own_pods(cluster, namespace, names.LABEL_SCALER))
    gateways = pods_by_service(gateway_pods(cluster, namespace))
    for service, secret in secured:
        key = key_of(service)
        where = f"{key[0]}/{secret}, the certificate of {key[1]}'s scaler"
        # With an aggregate scaler KEDA talks to that one, and gateways have no certificate.
        ends, why = _shown(cluster, aggregates.get(key) or gateways.get(key, []))
        if ends is not None:
            yield _judged(where, ends, now)
        else:
            yield from _stored(cluster, key[0], secret, where=where, why=why, now=now)


def _secret_of(service: Object) -> str:
    if field(service, "status").get("gateway"):
        return ""  # its scaler is that of the LLMGateway
    scaling = field(service, "spec", "scaling") or field(service, "spec")
    return str(field(scaling, "externalScaler", "tls").get("serverSecretName") or "")


def _shown(cluster: Reader, pods: list[Object]) -> tuple[datetime | None, str]:
    """The earliest end among the certificates that Pods show, and why there is none."""
    found: list[datetime] = []
    why = "its scaler has no Pod"
    for pod in pods:
        if not has_address(pod):
            why = "its scaler has not started"
            continue
        try:
            stamp = PodGateway(cluster, pod).read(METRICS).value(EXPIRY, side="server")
        except NotAllowed:
            why = "reading it needs permission to get pods/proxy"
        except ClusterError as error:
            why = f"its scaler could not be asked: {error}"
        else:
            if stamp is not None and 0 <= stamp <= _LATEST:
                found.append(datetime.fromtimestamp(stamp, UTC))
            else:
                why = "its scaler shows none yet"
    return min(found, default=None), why


def _stored(
    cluster: Reader, namespace: str, secret: str, *, where: str, why: str, now: datetime
) -> Iterator[Finding]:
    """What the Secret says, where the scaler can't."""
    try:
        data = cluster.get(f"{core_path('secrets', namespace)}/{secret}").get("data") or {}
        ends = end_of(base64.b64decode(data.get("tls.crt") or ""))
    except NotThere:
        yield problem(
            "certificates", f"{where}, doesn't exist", remedy="Create the Secret; KEDA can't connect."
        )
    except NotAllowed:
        yield unknown(
            "certificates",
            f"{where}, could not be checked: {why}",
            remedy=f"The check needs a ready, reachable scaler. See kubectl -n {namespace} describe pods",
        )
    except ValueError as error:
        yield problem("certificates", f"{where}, can't be read: {error}", remedy="Issue it again.")
    else:
        yield _judged(where, ends, now)


def _judged(where: str, ends: datetime, now: datetime) -> Finding:
    days = (ends - now).total_seconds() / 86400
    if days <= 0:
        return problem("certificates", f"{where}, expired {abs(days):.0f} days ago", remedy=_RENEW)
    if days < EXPIRES_SOON:
        return warning("certificates", f"{where}, expires in {days:.0f} days", remedy=_RENEW)
    return good("certificates", f"{where}: good for {days:.0f} days")
