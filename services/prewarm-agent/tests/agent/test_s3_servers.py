"""S3 services with habits of their own, played on loopback by the stand-in."""

import socket
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import pytest
from noctaya_model_hub import Hub, Served
from noctaya_prewarm.errors import BadSettings, NetworkFault, NotAuthorised, NotFound
from noctaya_prewarm.sources.s3_address import Address, Style, region_of
from noctaya_prewarm.sources.s3_answers import parse_page

from .kit import fetch, marker_of

DOMAIN = "store.test"
Under = Callable[[str], str]


@pytest.fixture
def under(served: Served, monkeypatch: pytest.MonkeyPatch) -> Under:
    """The URL of the stand-in under another name; names below `.test` lead to loopback, and no others."""
    resolve = socket.getaddrinfo

    def to_loopback(host: str, *rest: Any, **options: Any) -> Any:
        assert host in {"127.0.0.1", "localhost"} or host.lower().endswith(".test"), host
        return resolve("127.0.0.1", *rest, **options)

    monkeypatch.setattr(socket, "getaddrinfo", to_loopback)
    port = urlsplit(served.s3_url).port
    return lambda name: f"http://{name}:{port}"


@pytest.fixture
def keys(hub: Hub, monkeypatch: pytest.MonkeyPatch) -> None:
    hub.s3_keys["AKID"] = "very/secret+key"
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "AKID")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "very/secret+key")
    hub.bucket("weights", {"m/config.json": "{}", "m/a b.bin": "x"})


@pytest.mark.usefixtures("keys")
@pytest.mark.parametrize(
    "code",
    [
        "SecondLevelDomainForbidden",
        "PathStyleDomainForbidden",
        "VirtualHostDomainRequired",
        "InvalidPathAccess",
    ],
)
@pytest.mark.parametrize("name", [DOMAIN, f"weights.{DOMAIN}", f"Weights.{DOMAIN.upper()}"])
def test_a_service_that_refuses_buckets_in_the_path_gets_them_in_the_host(
    served: Served, hub: Hub, target: Path, under: Under, code: str, name: str
) -> None:
    hub.s3_domain, hub.s3_path_style_error = DOMAIN, code
    fetch(served, target, source="s3://weights/m", endpoint=under(name))
    assert (target / "a b.bin").read_text() == "x"
    assert len([seen for seen in hub.requests.of("s3-list") if seen.status == 403]) <= 1, "asked once"


@pytest.mark.usefixtures("keys")
def test_an_endpoint_that_is_the_buckets_own_address_is_understood(
    served: Served, hub: Hub, target: Path, under: Under
) -> None:
    hub.s3_domain = DOMAIN
    fetch(served, target, source="s3://weights/m", endpoint=under(f"weights.{DOMAIN}"))
    assert (target / "config.json").read_text() == "{}"


@pytest.mark.usefixtures("keys")
def test_the_region_that_a_refusal_names_is_signed_for(
    served: Served, hub: Hub, target: Path, under: Under
) -> None:
    hub.s3_region = "eu-central-003"
    fetch(served, target, source="s3://weights/m", endpoint=under("MinIO.test"))
    assert (target / "config.json").read_text() == "{}"
    assert len([seen for seen in hub.requests if seen.status == 400]) == 1


def test_a_server_that_knows_only_the_first_version_of_listings_gives_all_objects(
    served: Served, hub: Hub, target: Path
) -> None:
    hub.s3_lists_by_marker = True
    hub.page_size = 3
    hub.bucket("many", {f"m/{n:02} +ü": str(n) for n in range(10)})
    fetch(served, target, source="s3://many/m", endpoint=served.s3_url)
    assert len(marker_of(target).files) == 10


def test_a_listing_that_goes_on_nowhere_is_not_taken_for_whole() -> None:
    with pytest.raises(NetworkFault, match="goes on"):
        parse_page(b"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>")


def test_names_arrive_as_they_are(served: Served, hub: Hub, target: Path) -> None:
    names = ["a b", "a+b", "100%", "%41", "a&b=c", "q?x#y", "模型-ü-🦙", "'\"<>;:@$,!*()", "deep/er/ x"]
    hub.bucket("weights", {f"m/ü {number}/{name}": name for number, name in enumerate(names)})
    fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)
    for number, name in enumerate(names):
        assert (target / f"ü {number}" / name).read_text() == name


def test_what_consoles_and_tools_leave_for_empty_folders_is_no_file(
    served: Served, hub: Hub, target: Path
) -> None:
    hub.bucket("weights", {"m/": "", "m/a/": "", "m/b": "", "m/b/c": "c", "m/empty.txt": ""})
    fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)
    assert {str(file.path) for file in marker_of(target).files} == {"b/c", "empty.txt"}


@pytest.mark.parametrize(
    ("headers", "refused"),
    [
        ({"x-amz-storage-class": "GLACIER"}, True),
        ({"x-amz-storage-class": "DEEP_ARCHIVE", "x-amz-restore": 'ongoing-request="true"'}, True),
        ({"x-amz-storage-class": "GLACIER", "x-amz-restore": 'ongoing-request="false"'}, False),
        ({"x-amz-storage-class": "GLACIER_IR"}, False),
    ],
)
def test_an_object_in_an_archive_is_named_before_anything_is_downloaded(
    served: Served, hub: Hub, target: Path, headers: dict[str, str], refused: bool
) -> None:
    hub.s3_headers = headers
    hub.bucket("weights", {"m/config.json": "{}"})
    if refused:
        with pytest.raises(BadSettings, match=r"config\.json.*restore it"):
            fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)
        assert not [seen for seen in hub.requests.of("s3-get") if seen.method == "GET"]
        with pytest.raises(NotFound, match="is left by"):
            fetch(served, target, source="s3://weights/m", endpoint=served.s3_url, exclude=("*.json",))
    else:
        fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)


@pytest.mark.parametrize(
    ("endpoint", "environment", "region"),
    [
        ("https://s3.oss-cn-hangzhou.aliyuncs.com", {"AWS_REGION": "eu-west-1"}, "cn-hangzhou"),
        ("https://oss-cn-shanghai-internal.aliyuncs.com", {}, "cn-shanghai"),
        ("https://weights-1250000000.cos.ap-beijing.myqcloud.com", {}, "ap-beijing"),
        ("https://obs.cn-north-4.myhuaweicloud.com", {}, "cn-north-4"),
        ("https://tos-s3-cn-beijing.volces.com", {}, "cn-beijing"),
        ("https://s3.eu-west-1.amazonaws.com", {}, "eu-west-1"),
        ("https://s3.us-west-004.backblazeb2.com", {}, "us-west-004"),
        ("https://s3.my-company.example.com", {"AWS_REGION": "eu-west-1"}, "eu-west-1"),
        ("https://s3.my-company.example.com", {"AWS_DEFAULT_REGION": "eu-west-2"}, "eu-west-2"),
        ("https://oss-accelerate.aliyuncs.com", {}, "us-east-1"),
        ("", {}, "us-east-1"),
    ],
)
def test_a_region_that_is_not_set_is_the_one_in_a_services_address(
    endpoint: str, environment: dict[str, str], region: str
) -> None:
    assert region_of(endpoint, environment=environment) == region


@pytest.mark.parametrize(
    ("status", "headers", "body", "region"),
    [
        (301, {"x-amz-bucket-region": "eu-west-1"}, "", "eu-west-1"),
        (
            400,
            {},
            "<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>",
            "eu-west-1",
        ),
        (400, {}, "<Error><Message>the region is wrong; expecting 'my-1'.</Message></Error>", "my-1"),
        (403, {"x-amz-bucket-region": "us-east-1"}, "<Error><Code>AccessDenied</Code></Error>", None),
        (400, {}, "<Error><Region>../x</Region></Error>", None),
        (404, {}, "<Error><Code>NoSuchBucket</Code></Error>", None),
    ],
)
def test_only_another_region_is_worth_a_second_request(
    status: int, headers: dict[str, str], body: str, region: str | None
) -> None:
    address = Address(bucket="weights", region="us-east-1")
    corrected = address.corrected(status, headers, body.encode())
    assert (corrected and corrected.region) == region


def test_a_bucket_at_amazon_has_its_regions_address() -> None:
    plain = Address(bucket="weights", region="eu-west-1")
    assert plain.url("a b") == "https://weights.s3.eu-west-1.amazonaws.com/a%20b"
    dotted = Address(bucket="my.weights", region="cn-north-1")
    assert dotted.url("x") == "https://s3.cn-north-1.amazonaws.com.cn/my.weights/x"
    own = Address(bucket="weights", region="r", endpoint="https://models.example.com", style=Style.NOWHERE)
    assert own.url("x") == "https://models.example.com/x"


def test_a_request_without_keys_names_every_place_that_could_have_them(
    served: Served, hub: Hub, target: Path
) -> None:
    hub.s3_keys["somebody"] = "else"
    with pytest.raises(NotAuthorised) as refused:
        fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)
    for name in (
        "secretRef",
        "AWS_ACCESS_KEY_ID",
        "AWS_WEB_IDENTITY_TOKEN_FILE",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    ):
        assert name in str(refused.value)
