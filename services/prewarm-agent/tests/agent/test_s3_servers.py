"""S3 services with habits of their own, played on loopback by the stand-in."""

from pathlib import Path
from typing import Any

import pytest
from botocore.awsrequest import AWSPreparedRequest, AWSResponse
from noctaya_api.model_source import parse_model_source
from noctaya_model_hub import Effect, Hub, Match, Pattern, Served
from noctaya_prewarm.errors import BadSettings, NotAuthorised, NotFound
from noctaya_prewarm.sources.aws_session import Sender, _Body
from noctaya_prewarm.sources.s3_answers import ErrorResponse
from noctaya_prewarm.sources.s3_client import Address, S3Client, plain_endpoint, region_of

from .kit import MIB, Under, content_of, fetch, marker_of, settings

DOMAIN = "store.test"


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
    fetch(served, target, source="s3://weights/m", endpoint=under("Min_IO.test"))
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


@pytest.mark.parametrize("ignores_ranges", [False, True])
def test_a_large_file_arrives_from_a_server_that_answers_a_range_with_200(
    served: Served, hub: Hub, target: Path, ignores_ranges: bool
) -> None:
    weights = Pattern(size=3 * MIB + 1, seed=1)
    hub.bucket("weights", {"m/w.bin": weights})
    if ignores_ranges:
        hub.faults.add(Match(route="s3-get"), Effect(keep_whole=True))
    else:
        hub.s3_range_status = 200
    run = fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)
    assert (target / "w.bin").read_bytes() == content_of(weights)
    assert run.progress.snapshot().attempt == 1
    asked = hub.requests.of("s3-get", method="GET")
    assert {seen.status for seen in asked} == {200}
    assert ignores_ranges or all(seen.range for seen in asked)


@pytest.mark.usefixtures("keys")
@pytest.mark.parametrize("variable", ["AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"])
def test_the_usual_variables_name_the_endpoint(
    served: Served, target: Path, under: Under, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    monkeypatch.setenv(variable, under(DOMAIN))
    fetch(served, target, source="s3://weights/m", endpoint="")
    assert (target / "config.json").read_text() == "{}"


@pytest.mark.parametrize(
    ("given", "plain"),
    [
        ("http://Minio.Example.com:80/", "http://minio.example.com"),
        ("https://S3.example.com:443/Store", "https://s3.example.com/Store"),
        ("http://[::1]:9000", "http://[::1]:9000"),
    ],
)
def test_an_endpoint_names_its_host_as_it_is_signed(given: str, plain: str) -> None:
    assert plain_endpoint(given) == plain


@pytest.mark.parametrize("given", ["minio:9000", "ftp://minio", "http://minio:port", "http://["])
def test_an_endpoint_that_is_no_url_is_named(given: str) -> None:
    with pytest.raises(BadSettings, match="S3 endpoint"):
        plain_endpoint(given)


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
    ("endpoint", "configured", "region"),
    [
        ("https://s3.oss-cn-hangzhou.aliyuncs.com", "eu-west-1", "cn-hangzhou"),
        ("https://oss-cn-shanghai-internal.aliyuncs.com", "", "cn-shanghai"),
        ("https://weights-1250000000.cos.ap-beijing.myqcloud.com", "", "ap-beijing"),
        ("https://obs.cn-north-4.myhuaweicloud.com", "", "cn-north-4"),
        ("https://tos-s3-cn-beijing.volces.com", "", "cn-beijing"),
        ("https://s3.eu-west-1.amazonaws.com", "", "eu-west-1"),
        ("https://s3.us-west-004.backblazeb2.com", "", "us-west-004"),
        ("https://s3.my-company.example.com", "eu-west-1", "eu-west-1"),
        ("https://oss-accelerate.aliyuncs.com", "", "us-east-1"),
        ("", "", "us-east-1"),
    ],
)
def test_a_region_that_is_not_set_is_the_one_in_a_services_address(
    endpoint: str, configured: str, region: str
) -> None:
    assert region_of(endpoint, configured=configured) == region


@pytest.mark.usefixtures("keys")
@pytest.mark.parametrize("variable", ["AWS_REGION", "AWS_DEFAULT_REGION"])
def test_the_region_of_the_environment_is_signed_for_at_once(
    served: Served, hub: Hub, target: Path, monkeypatch: pytest.MonkeyPatch, variable: str
) -> None:
    hub.s3_region = "eu-west-2"
    monkeypatch.setenv(variable, "eu-west-2")
    fetch(served, target, source="s3://weights/m", endpoint=served.s3_url)
    assert {seen.status for seen in hub.requests} == {200}


@pytest.mark.parametrize(
    ("status", "headers", "error", "region"),
    [
        (301, {"x-amz-bucket-region": "eu-west-1"}, {}, "eu-west-1"),
        (400, {}, {"Code": "AuthorizationQueryParametersError", "Region": "eu-west-1"}, "eu-west-1"),
        (400, {}, {"Message": "the region is wrong; expecting 'my-1'."}, "my-1"),
        (403, {"x-amz-bucket-region": "us-east-1"}, {"Code": "AccessDenied"}, None),
        (400, {}, {"Region": "../x"}, None),
        (404, {}, {"Code": "NoSuchBucket"}, None),
    ],
)
def test_only_another_region_is_worth_a_second_request(
    status: int, headers: dict[str, str], error: dict[str, str], region: str | None
) -> None:
    corrected = Address(bucket="weights", region="us-east-1").corrected(ErrorResponse(status, headers, error))
    assert (corrected and corrected.region) == region


@pytest.mark.usefixtures("keys", "under")
@pytest.mark.parametrize(
    ("bucket", "region", "address"),
    [
        ("weights", "us-east-1", "https://weights.s3.us-east-1.amazonaws.com/"),
        ("weights", "eu-west-1", "https://weights.s3.eu-west-1.amazonaws.com/"),
        ("my.weights", "cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn/my.weights/"),
    ],
)
def test_a_bucket_at_amazon_has_the_address_of_the_region_that_it_names(
    monkeypatch: pytest.MonkeyPatch, bucket: str, region: str, address: str
) -> None:
    def respond(_: Sender, request: AWSPreparedRequest, **__: Any) -> AWSResponse:
        status = 200 if request.url.startswith(address) else 301
        return AWSResponse(request.url, status, {"x-amz-bucket-region": region}, _Body(b""))

    monkeypatch.setattr(Sender, "send", respond)
    client = S3Client(parse_model_source(f"s3://{bucket}"), settings())
    client.call("head_object", Key="a b")
    link = client.link("a b")
    assert link.startswith(f"{address}a%20b?")
    assert f"%2F{region}%2Fs3%2F" in link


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
