"""The cluster's side of `noctaya logs` and `noctaya stop`."""

from collections.abc import Iterator
from contextlib import closing
from datetime import timedelta
from typing import Any

import pytest
from noctaya_api import names
from noctaya_cli.cluster import logs
from noctaya_cli.cluster.access import Cluster
from noctaya_cli.control.cluster import ClusterControl
from noctaya_cli.errors import ClusterError, NotAllowed
from noctaya_core.scaling.stop import StopRequest, parse_stop

from . import objects
from .fake_api import FakeApi, Object

SERVICE = f"{objects.OWN_SERVICES}/chat"
PODS = "/api/v1/namespaces/models/pods"
FAILURE = {"time": "2026-11-30T09:00:00Z", "pod": "chat-1", "message": "no", "log": "kept\nexcerpt"}


def add_pod(api: FakeApi, name: str, *, state: str = "running", container: str = "serving") -> Object:
    """Returns the status of its container."""
    labels = {names.LABEL_LLMSERVICE: "chat"} | ({names.LABEL_RUNTIME: "v"} if container == "serving" else {})
    entry = {"name": container, "restartCount": 0, "state": {state: {}}}
    pod = {"metadata": {"name": name, "labels": labels}, "status": {"containerStatuses": [entry]}}
    api.collections[PODS].append(pod)
    return entry


@pytest.fixture(autouse=True)
def _logs_repeat_their_query(api: FakeApi, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(logs, "POLL_INTERVAL", 0.02)
    api.log = lambda _pod, query: (200, " ".join(f"{name}={text}" for name, text in query.items()) + "\n")


def read(cluster: Cluster, remarks: list[str] | None = None, **options: Any) -> Iterator[logs.Line]:
    options = {"follow": False, "tail": None, "failed": False} | options
    return logs.read_logs(
        cluster, "models", "chat", remark=([] if remarks is None else remarks).append, **options
    )


def test_a_replica_that_downloads_shows_its_download(api: FakeApi, cluster: Cluster) -> None:
    add_pod(api, "chat-1", state="waiting")
    sidecar = {"name": "prewarm", "state": {"running": {}}}
    api.collections[PODS][-1]["status"] |= {"phase": "Pending", "initContainerStatuses": [sidecar]}
    assert list(read(cluster)) == [("chat-1", "container=prewarm")]


@pytest.mark.parametrize(("state", "pods"), [("Filling", ["chat-copy-1"]), ("Complete", [])])
def test_the_download_of_a_copy_is_shown(api: FakeApi, cluster: Cluster, state: str, pods: list[str]) -> None:
    copies = [{"claim": "chat-cache-2", "state": state}]
    api.objects[SERVICE]["status"] |= {"prewarm": {"state": "Complete"}, "cache": {"copies": copies}}
    add_pod(api, "chat-prewarm-1", state="terminated", container="prewarm")
    add_pod(api, "chat-copy-1", container="prewarm")
    assert [pod for pod, _ in read(cluster)] == pods


def test_each_engine_that_has_started_is_read(api: FakeApi, cluster: Cluster) -> None:
    add_pod(api, "chat-1")
    add_pod(api, "chat-2", state="waiting")["lastState"] = {"terminated": {}}
    add_pod(api, "chat-3", state="waiting")
    add_pod(api, "chat-prewarm-1", state="terminated", container="prewarm")
    line = "container=serving tailLines=5"
    assert list(read(cluster, tail=5)) == [("chat-1", line), ("chat-2", line)]


def test_a_line_without_end_comes_in_pieces(api: FakeApi, cluster: Cluster) -> None:
    add_pod(api, "chat-1")
    api.log = lambda _pod, _query: (200, "a\n\n" + "é" * 500_000)
    first, second, *rest = (line for _, line in read(cluster))
    assert (first, second) == ("a", "")
    assert max(map(len, rest)) < 100_000
    assert sum(map(len, rest)) >= 500_000


@pytest.mark.parametrize(("state", "lines"), [("Running", 1), ("Failed", 1), ("Complete", 0)])
def test_an_unfinished_download_is_shown(api: FakeApi, cluster: Cluster, state: str, lines: int) -> None:
    api.objects[SERVICE]["status"]["prewarm"] = {"state": state}
    add_pod(api, "chat-prewarm-1", container="prewarm")
    remarks: list[str] = []
    assert list(read(cluster, remarks)) == [("chat-prewarm-1", "container=prewarm")] * lines
    assert ("download" in remarks[0]) is bool(lines)


@pytest.mark.parametrize("failed", [False, True])
def test_the_status_has_the_log_of_a_pod_that_is_gone(api: FakeApi, cluster: Cluster, failed: bool) -> None:
    api.objects[SERVICE]["status"]["lastFailure"] = FAILURE
    assert list(read(cluster, failed=failed)) == [("chat-1", "kept"), ("chat-1", "excerpt")]
    assert list(read(cluster, failed=failed, tail=1)) == [("chat-1", "excerpt")]
    assert not list(read(cluster, failed=failed, tail=0))


def test_a_failure_is_read_from_its_pod_if_that_is_possible(api: FakeApi, cluster: Cluster) -> None:
    with pytest.raises(ClusterError, match="no failed start"):
        list(read(cluster, failed=True))
    api.objects[SERVICE]["status"]["lastFailure"] = FAILURE
    add_pod(api, "chat-1")
    add_pod(api, "chat-2")
    assert list(read(cluster, failed=True)) == [("chat-1", "container=serving previous=true")]
    api.forbidden.add("/log")
    assert next(read(cluster, failed=True)) == ("chat-1", "kept")
    for follow in (False, True):
        with pytest.raises(NotAllowed):
            list(read(cluster, follow=follow))


def test_following_takes_in_new_pods_and_restarts_once_each(api: FakeApi, cluster: Cluster) -> None:
    add_pod(api, "chat-prewarm-1", state="terminated", container="prewarm")
    first = add_pod(api, "chat-1", state="terminated")
    with closing(read(cluster, follow=True, tail=3)) as lines:
        assert next(lines) == ("chat-1", "container=serving tailLines=3 follow=true")
        first["restartCount"] = 1
        assert next(lines) == ("chat-1", "container=serving follow=true")
        add_pod(api, "chat-2")
        assert next(lines) == ("chat-2", "container=serving follow=true")
        pod, line = next(lines)
        assert pod == "chat-2"
        assert "sinceTime=" in line, "a stream that was closed goes on while its container runs"


def test_a_stop_is_one_annotation_and_its_progress_is_the_operators(api: FakeApi, cluster: Cluster) -> None:
    api.date = "Mon, 30 Nov 2026 10:00:00 GMT"
    status = api.objects[SERVICE]["status"]
    status["lastStop"] = {"request": "earlier", "state": "Stopped", "message": "stopped"}
    control = ClusterControl(cluster, "models")
    token = control.request_stop("chat", drain=False)
    assert api.patches == [{"metadata": {"annotations": {names.ANNOTATION_STOP: token}}}]
    assert (parse_stop(token).drain, token[:16]) == (False, "2026-11-30T10:00")
    assert control.stop_progress("chat", token) == ("waiting for the operator", False)
    for state in ("Draining", "Stopping", "Stopped"):
        status["lastStop"] = {"request": token, "state": state, "message": "words"}
        assert control.stop_progress("chat", token) == ("words", state == "Stopped")
    status["lastStop"]["state"] = "Failed"
    with pytest.raises(ClusterError, match="was not stopped: words"):
        control.stop_progress("chat", token)


def test_a_stop_that_can_not_be_made_says_why(api: FakeApi, cluster: Cluster) -> None:
    control = ClusterControl(cluster, "models")
    with pytest.raises(ClusterError, match="there is no LLMService chad"):
        control.request_stop("chad", drain=True)
    old = StopRequest(cluster.now() - timedelta(minutes=6)).text
    with pytest.raises(ClusterError, match="withdrawn"):
        control.stop_progress("chat", old)
    api.objects[SERVICE]["metadata"]["annotations"] = {names.ANNOTATION_STOP: old}
    with pytest.raises(ClusterError, match="no operator"):
        control.stop_progress("chat", old)
    api.forbidden.add("PATCH")
    with pytest.raises(NotAllowed, match="get and patch llmservices"):
        control.request_stop("chat", drain=True)


@pytest.mark.parametrize(("resource", "is_told"), [("nvidia.com/gpu", True), ("cpu", False)])
def test_explain_reads_whether_an_engine_uses_its_gpu(
    api: FakeApi, cluster: Cluster, resource: str, is_told: bool
) -> None:
    def reasons() -> set[str]:
        return {each.reason for each in ClusterControl(cluster, "models").explain("chat").service.problems}

    api.objects[SERVICE]["status"]["replicas"] = 1
    add_pod(api, "chat-1")
    pod = api.collections[PODS][-1]
    pod["spec"] = {"containers": [{"name": "serving", "resources": {"limits": {resource: "1"}}}]}
    pod["status"] |= {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    api.log = lambda _pod, _query: (200, "ggml_cuda_init: failed to initialize CUDA: unknown error\n")
    assert ("RunsOnCpu" in reasons()) is is_told
    pod["spec"]["containers"][0]["args"] = ["-ngl", "0"]
    assert "RunsOnCpu" not in reasons(), "the user has asked for the CPU"
    del pod["spec"]["containers"][0]["args"]
    pod["metadata"]["deletionTimestamp"] = "soon"
    assert "RunsOnCpu" not in reasons(), "this engine is being replaced"
    del pod["metadata"]["deletionTimestamp"]
    api.forbidden.add("/log")
    assert "RunsOnCpu" not in reasons()
