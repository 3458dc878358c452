"""Usage that outlasts runs: the file, its writers and `noctaya usage`."""

# ruff: noqa: ASYNC240 - the files are tiny

import asyncio
import csv
import json
import os
import signal
import sqlite3
import time
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from typing import Any

import httpx
import pytest
from noctaya_api.v1alpha1.llmservice_usage import SpanState
from noctaya_cli.commands.usage import parse_since
from noctaya_cli.control.local_usage import Query, read_saved
from noctaya_cli.local.report.usage import UsageHistory
from noctaya_cli.main import app
from noctaya_kit import eventually
from noctaya_service.usage import database
from noctaya_service.usage.database import RowKey
from noctaya_service.usage.ledger import AlwaysOn, Holding, record
from noctaya_service.usage.writer import Batch, UsageWriter, write_batch
from typer.testing import CliRunner

from .running import Run, ask, manifests_of, stream

NOON = datetime(2020, 1, 10, 12).astimezone()


@pytest.fixture(autouse=True)
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
    (tmp_path / "noctaya").mkdir()
    return tmp_path / "noctaya" / "usage.sqlite"


def usage(*words: str, code: int = 0) -> str:
    result = CliRunner().invoke(app, ["usage", *words])
    assert result.exit_code == code, result.output
    assert "kubeconfig" not in result.output
    return result.stderr if code else result.stdout


def report(*words: str) -> Any:
    return json.loads(usage(*words, "-o", "json"))


def counts(part: str, field: str = "requests") -> dict[str, int]:
    return {row["name"]: row["traffic"][field] for row in report()[part]}


def request(batch: Batch, day: str = "2020-01-10", key: str = "web", digest: bytes = b"") -> Batch:
    numbers = {"since": NOON.timestamp(), "requests": 1, "input_tokens": 7, "estimated_input_tokens": 3}
    batch.add("traffic", RowKey(day, "default", "chat", key), numbers, digest)
    return batch


def test_a_machine_without_usage_says_so(file: Path) -> None:
    assert usage() == "On this machine no usage is recorded.\n"
    assert report("--since", "7d")["services"] == []
    assert "no usage of chat" in usage("chat", code=1)
    assert not file.exists()


@pytest.mark.parametrize(
    ("text", "day"), [("7d", 3), ("1w", 3), ("24h", 9), ("1h30m", 10), ("2020-01-02", 2)]
)
def test_since_names_a_day(text: str, day: int) -> None:
    assert parse_since(text, NOON) == date(2020, 1, day)


@pytest.mark.parametrize("text", ["", "7", "-1d", "2020-02-30", "9999-01-01", "9" * 30 + "d"])
def test_a_bad_since_is_refused(text: str) -> None:
    assert "since" in usage(f"--since={text}", code=2)


def test_runs_add_up_by_day_in_all_forms(file: Path) -> None:
    for run, day in enumerate(("2020-01-09", "2020-01-10", "2020-01-10", "2020-01-11")):
        write_batch(file, str(run), request(Batch(), day))
    assert file.stat().st_mode & 0o777 == 0o600
    assert (counts("keys", "inputTokens"), counts("keys", "estimatedInputTokens")) == (
        {"web": 28},
        {"web": 12},
    )
    since = ("chat", "--since", "2020-01-10")
    assert [row["traffic"]["requests"] for row in report(*since)["days"]] == [2, 1]
    rows = csv.DictReader(usage(*since, "-o", "csv").splitlines())
    assert [(row["row"], row["day"], row["requests"]) for row in rows if row["key"]] == [
        ("key", "", "3"),
        ("key-day", "2020-01-10", "2"),
        ("key-day", "2020-01-11", "1"),
    ]
    assert "2020-01-10 2 14 0" in " ".join(usage(*since).split())
    assert "no usage is recorded since" in usage("--since", "7d")


async def test_time_is_split_at_midnight_and_grows_without_writes(file: Path) -> None:
    writer = UsageWriter(file, run="run", warn=pytest.fail)
    history, awake = UsageHistory(writer), [Holding(state=SpanState.AWAKE)]
    before = record(None, NOON, awake, always_on=AlwaysOn())
    after = record(before, NOON + timedelta(hours=15), [], always_on=AlwaysOn(), busy_seconds=3600, starts=1)
    history.add(("default", "chat"), before, after)
    history.set_rates(("default", "chat"), after)
    await writer.flush()
    written = file.read_bytes()
    await writer.flush()
    saved, _ = read_saved(Query(since=NOON.date()), {"run"}, NOON + timedelta(days=2))
    assert saved is not None
    hours = [row.hours for _, row in saved.days if row.hours]
    found = [(each.held, each.by_state["serving"], each.saved, each.starts) for each in hours]
    assert found == [(12, 0, 0, 0), (3, 1, 21, 1), (0, 0, 12, 0)]
    assert file.read_bytes() == written


def test_hours_of_two_units_stay_apart(file: Path) -> None:
    batch = request(Batch())
    for unit, seconds in (("accelerator", 3600), ("replica", 7200)):
        batch.add("time", RowKey("2020-01-10", "default", "chat", unit), {"idle": seconds})
    write_batch(file, "run", batch)
    assert [(row["hours"]["held"], row["traffic"]["requests"]) for row in report()["services"]] == [
        (1, 1),
        (2, 0),
    ]


async def test_a_lock_delays_writes_and_is_reported_once(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database, "LOCK_TIMEOUT", 0)
    warnings: list[str] = []
    writer = UsageWriter(file, run="run", warn=warnings.append)
    write_batch(file, "earlier", request(Batch()))
    with closing(sqlite3.connect(file)) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT * FROM traffic").fetchall()  # so that only the commit fails
        for _ in range(3):
            request(writer.pending)
            await writer.flush()
    await writer.flush()
    assert ["locked" in text for text in warnings] == [True]
    assert counts("services") == {"chat": 4}


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("PRAGMA user_version = 2", "newer release"),
        ("CREATE TABLE a (b)", "another program"),
        ("", "damaged"),
    ],
)
async def test_an_unusable_file_is_left_as_it_is(file: Path, statement: str, cause: str) -> None:
    file.write_text("" if statement else "no database" * 100)
    with closing(sqlite3.connect(file)) as other:
        other.execute(statement)
    content, warnings = file.read_bytes(), list[str]()
    writer = UsageWriter(file, run="run", warn=warnings.append)
    request(writer.pending)
    await writer.flush()
    assert cause in warnings[0]
    assert cause in usage(code=1)
    assert file.read_bytes() == content
    file.unlink()
    await writer.flush()
    assert counts("services") == {"chat": 1}


def test_a_reader_waits_for_the_first_write(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(database, "LOCK_TIMEOUT", 0.2)
    with database.transaction(file := tmp_path / "new", write=True):
        begun = time.monotonic()
        with pytest.raises(database.StoreError, match="locked"), database.transaction(file, write=False):
            pass
        assert time.monotonic() - begun > 0.1


@pytest.mark.slow
async def test_answers_count_that_end_after_a_removal_or_a_stop(run: Run, client: httpx.AsyncClient) -> None:
    run.add("one", idle="300s")
    run.add("two", idle="300s")
    one, two = await run.start()
    _, lines = await stream(client, two, tokens=50, model="two")
    await eventually(lambda: run.events("replica_ready"))  # the gateway may have probed first
    await run.edit(manifests_of("one", idle="300s"))
    assert "data: [DONE]" in [line async for line in lines]
    _, lines = await stream(client, one, tokens=10, model="one")
    assert await asyncio.to_thread(run.end, signal.SIGTERM) == 0
    assert "data: [DONE]" in [line async for line in lines]
    assert counts("services") == {"one": 1, "two": 1}
    assert [row["hours"]["starts"] for row in report()["services"]] == [1, 1]


@pytest.mark.slow
async def test_usage_survives_kills_and_follows_unnamed_keys(
    run: Run, client: httpx.AsyncClient, file: Path
) -> None:
    first, second = "sk-first-0123456789", "sk-second-0123456789"
    (keys := run.directory / "keys").write_text(first)
    run.add("one", idle="300s")
    (url,) = await run.start("--gateway-env", f"NOCTAYA_CLIENT_API_KEY_FILE={keys}")

    def saved_keys() -> int:
        saved, _ = read_saved(Query(), (), datetime.now(UTC))
        return len(saved.keys) if saved else 0

    async def answered(key: str) -> bool:
        try:
            return (await ask(client, url, authorization=f"Bearer {key}")).is_success
        except httpx.TransportError:
            return False

    assert await answered(first)
    await eventually(saved_keys)
    keys.write_text(f"{second}\n{first}\n")
    os.kill(run.events("gateway_started")[0]["pid"], signal.SIGKILL)
    await eventually(lambda: answered(first), every=0.2)
    await eventually(lambda: counts("keys") == {"key-1": 2})
    assert await answered(second)
    await eventually(lambda: saved_keys() == 2)  # a kill may lose the last second
    await asyncio.to_thread(run.end, signal.SIGKILL)
    assert counts("keys") == {"key-1": 2, "key-1 (2)": 1}
    hours = report()["services"][0]["hours"]
    assert hours["held"] > 0
    assert report()["services"][0]["hours"] == hours
    assert b"sk-" not in file.read_bytes()


@pytest.mark.slow
async def test_current_leaves_out_the_runs_that_have_ended(
    run: Run, client: httpx.AsyncClient, file: Path
) -> None:
    writer = UsageWriter(file, run="ended", warn=pytest.fail)
    request(writer.pending)
    await writer.flush()
    assert "no `noctaya run`" in usage("--current", code=1)
    run.add("chat", idle="300s")
    (url,) = await run.start()
    assert (await ask(client, url)).is_success
    await eventually(lambda: counts("services") == {"chat": 2})
    assert [row["traffic"]["requests"] for row in report("--current")["services"]] == [1]
