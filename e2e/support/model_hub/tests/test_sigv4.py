"""Signatures, judged by the link that AWS publishes with its description of the procedure for S3."""

from datetime import UTC, datetime, timedelta

import pytest
from noctaya_model_hub.exchange import Request
from noctaya_model_hub.sigv4 import signature_error

KEYS = {"AKIAIOSFODNN7EXAMPLE": "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"}
HOST = {"host": "examplebucket.s3.amazonaws.com"}
LINK = (
    "/test.txt?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3"
    "%2Faws4_request&X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host&X-Amz-Signature="
    "aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"
)
LAST_MOMENT = datetime(2013, 5, 25, tzinfo=UTC)


def test_the_published_link_is_accepted() -> None:
    request = Request(method="GET", target=LINK, headers=HOST)
    assert signature_error(request, KEYS, now=LAST_MOMENT) == ""


@pytest.mark.parametrize(
    ("target", "keys", "late", "code"),
    [
        (LINK, KEYS, 1, "AccessDenied"),
        ("/test.txt", KEYS, 0, "AccessDenied"),
        (LINK, {}, 0, "InvalidAccessKeyId"),
        (LINK, dict.fromkeys(KEYS, "wrong"), 0, "SignatureDoesNotMatch"),
        (LINK.replace("test.txt", "other.txt"), KEYS, 0, "SignatureDoesNotMatch"),
    ],
)
def test_any_other_is_refused(target: str, keys: dict[str, str], late: int, code: str) -> None:
    request = Request(method="GET", target=target, headers=HOST)
    assert signature_error(request, keys, now=LAST_MOMENT + timedelta(seconds=late)) == code
