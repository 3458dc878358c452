"""Which attempts to pull an OCI artifact bypass the proxy."""

import pytest
from noctaya_api import names
from noctaya_operator.decide.pull_route import route_pulls
from noctaya_operator.kube.objects import Object
from noctaya_operator.observe.pruning import keep_pod

FAILED = {"terminated": {"exitCode": 1}}


def pod(phase: str, job: str = "", **pull: object) -> Object:
    labels = {"batch.kubernetes.io/controller-uid": job} if job else {}
    step = {"name": names.CONTAINER_PULL_OCI_MODEL, **pull}
    return {
        "metadata": {"name": "chat", "namespace": "team", "labels": labels, "annotations": {}},
        "status": {"phase": phase, "initContainerStatuses": [step]},
    }


def patched(*pods: Object) -> list[str | None]:
    writes = route_pulls([keep_pod(each) for each in pods])
    return [write.body["metadata"]["annotations"][names.ANNOTATION_NO_PROXY] for write in writes]


def test_a_job_tries_without_the_proxy_and_returns_to_it() -> None:
    failed = pod("Failed", "ours", state=FAILED)
    others = [pod("Pending", "ours"), pod("Failed", "former", state=FAILED)]
    assert [patched(*others, *[failed] * count) for count in range(5)] == [[], ["*"], ["*"], [], []]


@pytest.mark.parametrize("state", [FAILED, {"waiting": {"reason": "CrashLoopBackOff"}}])
def test_a_replica_tries_without_the_proxy_and_returns_to_it(state: Object) -> None:
    replica = pod("Pending", state=state, lastState=FAILED, restartCount=0)
    assert patched(replica, pod("Pending")) == ["*"]
    replica["metadata"]["annotations"][names.ANNOTATION_NO_PROXY] = "*"
    assert patched(replica) == []
    replica["status"]["initContainerStatuses"][0]["restartCount"] = 2
    assert patched(replica) == [None]
