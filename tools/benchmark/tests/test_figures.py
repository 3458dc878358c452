"""The arithmetic of the measures, without what they measure."""

from __future__ import annotations

import sys
import time
from collections import Counter
from pathlib import Path
from typing import Any

import psutil
import pytest
from noctaya_apiserver import Request
from noctaya_bench.figures import paired_ratio, percentile, written
from noctaya_bench.lab import Peer
from noctaya_bench.measures.aggregate_scaler import push_delays
from noctaya_bench.measures.cold_starts import History
from noctaya_bench.measures.downloads import timed
from noctaya_bench.measures.operator_scale import by_kind, most
from noctaya_kit import ChildFailed


def test_a_slow_round_of_both_does_not_count() -> None:
    ours = [{"cpu": cpu} for cpu in (20.0, 200.0, 22.0)]
    theirs = [{"cpu": cpu} for cpu in (10.0, 100.0, 11.0)]
    assert paired_ratio(ours, theirs, "cpu") == 2.0


@pytest.mark.parametrize(("share", "expected"), [(0, 1), (1, 1), (50, 50), (99, 99), (100, 100)])
def test_a_percentile_is_the_nearest_rank(share: int, expected: int) -> None:
    assert percentile(range(100, 0, -1), share) == expected


def test_numbers_are_written_with_three_digits() -> None:
    assert [written(value) for value in (12345.6, 42.26, 4.256, 0.0421)] == [
        "12,346",
        "42.3",
        "4.26",
        "0.042",
    ]


def test_a_push_belongs_to_the_newest_change_of_its_kind_and_repeats_to_none() -> None:
    changes = [(1.0, True), (2.0, False), (3.0, True), (4.0, False)]
    assert push_delays(changes, [(0.5, False), (1.1, True), (1.5, True), (4.2, False)]) == pytest.approx(
        [100, 200]
    )


def test_the_start_of_a_pod_is_put_together_from_news_in_any_order() -> None:
    history = History()

    def news(at: float, kind: str, name: str, **rest: Any) -> None:
        metadata = {"name": name, "labels": {"app.kubernetes.io/name": "chat"}}
        history.changes[kind].append((at, {"metadata": metadata, "spec": {}, "status": {}, **rest}))

    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    news(1.4, "events", "e", reason="Started", involvedObject={"name": "chat-1"})
    news(0.5, "deployments", "chat", spec={"replicas": 1})
    news(1.1, "deployments", "chat", spec={"replicas": 1})
    news(1.2, "pods", "chat-1")
    news(1.3, "pods", "chat-1", spec={"nodeName": "node"})
    news(1.5, "pods", "chat-0", status=ready | {"podIP": "10.0.0.1"})
    news(1.55, "pods", "chat-1", status={"podIP": "10.0.0.2"})
    news(1.6, "pods", "chat-1", status=ready)
    moments = {"written": 1.1, "scheduled": 1.3, "started": 1.4, "address": 1.55, "ready": 1.6}
    assert history.pod_start("chat", after=1.0) == moments


def test_requests_of_the_operator_are_told_apart() -> None:
    def asked(verb: str, resource: str, subresource: str = "", user: str = "operator") -> Request:
        return Request(
            user=user,
            verb=verb,
            resource=resource,
            subresource=subresource,
            namespace="",
            name="",
            code=200,
            at="",
        )

    kinds = by_kind(
        [
            asked("patch", "deployments"),
            asked("update", "llmservices", "status"),
            asked("get", "secrets"),
            asked("watch", "pods"),
            asked("update", "leases"),
            asked("create", "pods", user="controllers"),
        ]
    )
    assert kinds == {
        "writes": {"patch deployments": 1, "update llmservices/status": 1},
        "reads": {"get secrets": 1},
        "watches": {"watch pods": 1},
        "lease": {"update leases": 1},
    }
    assert (
        most(Counter({"patch services": 400, "create x": 1, "get y": 0}), 100)
        == "patch services 4.00, create x 0.01"
    )


def test_cpu_time_is_as_exact_as_the_process_s_own_clock() -> None:
    peer = Peer("this test", 0, psutil.Process())
    assert time.process_time() <= peer.cpu_seconds() <= time.process_time()


def test_a_process_is_measured_from_its_start_to_its_end(tmp_path: Path) -> None:
    busy = "import time\nkept = bytearray(64 << 20)\nwhile time.process_time() < 0.3: pass"
    run = timed([sys.executable, "-c", busy], env={}, log=tmp_path / "log")
    assert run["cpu"] >= 0.3
    assert run["peak"] >= 64
    with pytest.raises(ChildFailed, match="ended with 1: no luck"):
        timed([sys.executable, "-c", "import sys; sys.exit('no luck')"], env={}, log=tmp_path / "log")
