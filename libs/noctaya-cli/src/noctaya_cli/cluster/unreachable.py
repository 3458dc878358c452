"""Why an API server gave no answer or did not accept the credential, in a sentence."""

from __future__ import annotations

import ssl
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path

_TOLD = 300
"""Characters of a text that nobody wrote for people."""


def why(error: BaseException, *, server: str, seconds: float) -> str:
    """What happened, and where to look.

    Args:
        error: of urllib3 or the socket below it.
        server: the URL that was asked.
        seconds: that an answer may take.
    """
    chain = list(_causes(error))
    kinds = {name for each in chain for name in (kind.__name__ for kind in type(each).__mro__)}
    if "NameResolutionError" in kinds or "gaierror" in kinds:
        return f"the name in {server} can't be resolved: another context, or a VPN that is not up?"
    for each in chain:
        if isinstance(each, ssl.SSLCertVerificationError):
            return (
                f"the certificate of {server} is not trusted ({each.verify_message}): check the "
                "kubeconfig's certificate authority and any proxy"
            )
    if "ConnectionRefusedError" in kinds or any("refused" in str(each) for each in chain):
        return f"nothing listens at {server}: is the cluster up, and is this the context you mean?"
    if kinds & {"ConnectTimeoutError", "ReadTimeoutError", "TimeoutError"}:
        return f"{server} did not answer within {seconds:g} s: the network, or an API server that is stuck"
    if "SSLError" in kinds:
        return f"no TLS with {server}: {short(chain[-1])}"
    return f"{server}: {short(error)}"


def credential_remark(certificate: str | None, *, now: datetime) -> str:
    """What to do about a refused credential, in words that follow a sentence.

    Args:
        certificate: file of the client certificate that was shown, if one was.
        now: what its end is compared with.
    """
    ends = _end(certificate) if certificate else None
    if ends is not None and ends < now:
        days = (now - ends).days
        ago = f"{days} days ago" if days > 1 else f"at {ends:%Y-%m-%d %H:%M} UTC"
        return f"its client certificate expired {ago}: get a new kubeconfig, or name another --context"
    return "it may have expired: log in again, or name another --context"


def _end(certificate: str) -> datetime | None:
    from cryptography.x509 import load_pem_x509_certificate  # noqa: PLC0415 - only where something is wrong

    try:
        return load_pem_x509_certificate(Path(certificate).read_bytes()).not_valid_after_utc
    except (OSError, ValueError):
        # The server has judged it already; here it is only about a hint.
        return None


def short(error: BaseException) -> str:
    """The text of an error in one line."""
    text = " ".join(str(error).split())
    return text[:_TOLD] or type(error).__name__


def _causes(error: BaseException) -> Iterator[BaseException]:
    """An error and what it came of, the innermost last."""
    seen: set[int] = set()
    found: BaseException | None = error
    while found is not None and id(found) not in seen:
        seen.add(id(found))
        yield found
        reason = getattr(found, "reason", None)
        inner = next((each for each in found.args if isinstance(each, BaseException)), None)
        found = reason if isinstance(reason, BaseException) else inner or found.__cause__ or found.__context__
