"""What becomes of the tokens of answers: metrics, `/noctaya/usage`, and the time that replicas are busy."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime
from pathlib import Path

import pytest
from noctaya_api.messages.gateway_usage import KeyUsage, NotAUsagePage, ServiceUsage, parse_gateway_usage
from noctaya_gateway.keys.limits import NAMED
from noctaya_gateway.keys.usage import NO_USAGE, Usage
from noctaya_gateway.reports.status import activity_of, report_usage
from noctaya_gateway.reports.usage_saver import UsageSaver
from noctaya_gateway.services.service import Service
from noctaya_gateway.services.settings import ServiceSettings
from noctaya_service.keys.key_file import UNLIMITED, ClientKey, KeyLimits, digest_of, parse_keys
from noctaya_service.usage.database import transaction

from .clock import ManualTimers
from .test_metrics import make_service, text
from .waiters import A, B

STARTED = datetime(2020, 1, 1, tzinfo=UTC)
WEB = ClientKey("web", UNLIMITED)


def token_lines(service: Service) -> list[str]:
    lines = (line.removeprefix("noctaya_gateway_") for line in text(service))
    return [line for line in lines if line.startswith(("tokens", "answers_without"))]


async def listed(*services: Service, unused: bool = False) -> tuple[ServiceUsage, ...]:
    page = parse_gateway_usage(await report_usage(services, gateway="gw-0", started=STARTED, unused=unused))
    assert (page.gateway, page.started) == ("gw-0", STARTED)
    return page.services


@pytest.mark.parametrize("name", ["web", ""])
def test_series_begin_at_zero_when_the_first_request_arrives(name: str) -> None:
    def expected(*numbers: int) -> list[str]:
        series = ('tokens_total{direction="input",', 'tokens_total{direction="output",')
        names = (*series, "answers_without_usage_total{")
        return [f'{start}key="{name}"}} {number}.0' for start, number in zip(names, numbers, strict=True)]

    service = make_service()
    assert token_lines(service) == []
    permit = service.limits.enter(WEB) if name else service.limits.keyless
    slot = None if name else service.admission.admit()
    assert token_lines(service) == expected(0, 0, 0)
    permit.release(Usage(30, 0, complete=False))
    if slot is not None:
        slot.release()
    assert token_lines(service) == expected(30, 0, 1)
    service.close()


def test_no_series_falls_when_keys_are_removed_and_their_number_is_bounded() -> None:
    service = make_service()
    for number in range(NAMED + 5):
        service.limits.enter(ClientKey(f"n{number}", UNLIMITED)).release(Usage(2, 3))
    before = token_lines(service)
    assert len(before) == 3 * (NAMED + 1)
    assert 'tokens_total{direction="output",key="other"} 15.0' in before
    service.limits.keep({f"n{NAMED + 1}"})
    assert token_lines(service) == before


async def test_waits_at_a_busy_model_are_counted_and_saved_as_a_part_of_all_waits(tmp_path: Path) -> None:
    service, path = make_service("used"), tmp_path / "usage.sqlite"
    saver = UsageSaver(path, [service], run="run")
    for for_start, for_room in ((4.0, -1.0), (-1.0, 0.5), (3.0, 2.0), (-1.0, -1.0)):
        service.limits.enter(WEB).release(None, for_start, for_room)
        await saver.save()
    (found,) = await listed(service)
    assert found.total == KeyUsage(
        requests=4, waited=3, wait_seconds=9.5, longest_wait_seconds=5, busy_waited=1, busy_wait_seconds=2.5
    )
    with transaction(path, write=False) as database:
        rows = database.execute("SELECT label, sum(busy_waited), sum(busy_wait_seconds) FROM busy_waits")
        assert rows.fetchall() == [("web", 1, 2.5)]


@pytest.mark.looptime
async def test_usage_is_saved_while_requests_come_and_once_after_the_last() -> None:
    saves, in_use = [], asyncio.Event()

    class CountingSaver(UsageSaver):
        async def save(self, *, last: bool = False) -> None:
            saves.append(in_use.is_set())

    saving = asyncio.create_task(CountingSaver(Path("unused"), [], run="run").run(in_use))
    await asyncio.sleep(60)
    in_use.set()
    await asyncio.sleep(2.5)
    in_use.clear()
    await asyncio.sleep(60)
    saving.cancel()
    assert saves == [True, True, False]


async def test_the_usage_of_a_service_is_saved_that_goes_right_after_its_first_request(
    tmp_path: Path,
) -> None:
    service, path, in_use = make_service("used"), tmp_path / "usage.sqlite", asyncio.Event()
    services = [service]
    saver = UsageSaver(path, services, run="run")
    in_use.set()
    saving = asyncio.create_task(saver.run(in_use))
    await asyncio.sleep(0)
    service.limits.enter(WEB).release(Usage(2, 3))
    services.clear()
    saving.cancel()
    await saver.save(last=True)
    with transaction(path, write=False) as database:
        assert database.execute("SELECT label, requests FROM traffic").fetchall() == [("web", 1)]


async def test_the_page_has_the_sums_by_key_of_the_services_that_were_used() -> None:
    used, new = make_service("used"), make_service("new")
    used.limits.enter(WEB).release(Usage(10, 4), 2.5)
    used.limits.enter(WEB).release(NO_USAGE, 0.0)
    used.limits.enter(WEB).release(None, 1.0)
    used.limits.keyless.release(Usage(1, 0))
    (found,) = await listed(used, new)
    web = KeyUsage(
        requests=3, input_tokens=10, output_tokens=4, answers_without_usage=1,
        waited=3, wait_seconds=3.5, longest_wait_seconds=2.5,
    )  # fmt: skip
    assert (found.namespace, found.name) == ("team", "used")
    assert found.keys == {"web": web, "": KeyUsage(requests=1, input_tokens=1)}
    assert found.total == web.model_copy(update={"requests": 4, "input_tokens": 11})
    assert found.since > STARTED, "it came to the gateway later"
    assert await listed(new) == ()
    assert [(entry.name, entry.keys) for entry in await listed(new, unused=True)] == [("new", {})]


@pytest.mark.parametrize("body", [b"", b"<html>", b'{"error": {}}', b'{"services": []}'])
def test_what_an_engine_answers_at_that_path_is_no_page(body: bytes) -> None:
    with pytest.raises(NotAUsagePage):
        parse_gateway_usage(body)


async def test_busy_time_counts_each_replica_once_while_it_has_a_request() -> None:
    timers = ManualTimers()
    service = Service(ServiceSettings(backend_url="http://h"), timers=timers)
    balancer = service.balancer
    balancer.set_addresses([A, B])
    balancer.mark(A, ready=True)
    steps = [
        (lambda: balancer.opened(A), 1),
        (lambda: balancer.opened(A), 2),
        (lambda: balancer.opened(B), 4),
        (lambda: balancer.closed(A), 6),
        (lambda: balancer.set_addresses([A]), 8),  # B's answer goes on
        (lambda: balancer.closed(B), 9),
        (lambda: balancer.closed(A), 9),
    ]
    for step, seconds in steps:
        step()
        timers.advance(1)
        activity = activity_of(service)
        assert activity is not None
        assert activity.busy_seconds == (await listed(service, unused=True))[0].busy_seconds == seconds
    service.close()


def test_tpm_is_read_and_the_strictest_of_a_name_applies() -> None:
    keys = parse_keys(b"one name=a tpm=1000000000 rpm=5\ntwo name=b tpm=90\nthree name=b tpm=70\nfour\n")
    found = [keys.find(digest_of(secret)) for secret in (b"one", b"two", b"four")]
    assert [key and key.limits for key in found] == [KeyLimits(5, 0, 10**9), KeyLimits(0, 0, 70), UNLIMITED]
    assert keys.errors == ["line 3: line 2 has the same name and other limits; the stricter apply"]


@pytest.mark.parametrize("value", ["1000000001", "20k", "-1", "1e6", "", "9" * 5000])
def test_an_invalid_tpm_is_named_and_the_former_limit_stays(value: str) -> None:
    former = parse_keys(b"one tpm=60\n")
    keys = parse_keys(f"one tpm={value}\n".encode(), former.lines)
    assert keys.errors[0].startswith("line 1: tpm= is a whole number from 0 (no limit) to 1000000000;")
    assert keys.find(digest_of(b"one")) == ClientKey("key-1", KeyLimits(tokens_per_minute=60))
