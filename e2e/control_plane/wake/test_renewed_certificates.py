"""The real KEDA gets its push stream back after the certificate with which it opened the stream has ended."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import httpx
import pytest
import trustme
from noctaya_api import names
from noctaya_kit import Object, load_objects, until
from noctaya_scenarios.mtls import AUTHENTICATION, CLIENT, SERVER
from noctaya_wake import Fleet, container

pytestmark = [pytest.mark.slow, pytest.mark.release, pytest.mark.xdist_group("restarts")]

HOURLY_POLLS = """
import runpy, sys
from unittest.mock import patch
patch("noctaya_operator.plan.autoscaling.POLLING_SECONDS", 3600).start()
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
"""
"""Runs the operator so that only a push can wake a model within the test."""
LIFETIME = timedelta(minutes=2)
SCALERS = {
    "own": {names.LABEL_GATEWAY: "own"},
    "member": {names.LABEL_SCALER: "", names.LABEL_LLMGATEWAY: "all"},
}
"""By service: the labels of the Pod that answers KEDA."""


@pytest.fixture
def fleet(one_gateway: Fleet) -> Iterator[Fleet]:
    operator = one_gateway.operators["models"]
    operator.kill()
    operator.launcher = [sys.executable, "-P", "-c", HOURLY_POLLS]
    operator.start()
    yield one_gateway
    for secret in (SERVER, CLIENT):
        one_gateway.api.delete(f"/api/v1/namespaces/models/secrets/{secret}")


def issue(fleet: Fleet, authority: trustme.CA, secret: str, *, ends: datetime | None = None) -> None:
    hosts = ("own-scaler.models.svc", f"{names.shared_scaler_name('all')}.models.svc")
    leaf = authority.issue_cert(*hosts, not_after=ends)
    files = {
        "tls.crt": leaf.cert_chain_pems[0],
        "tls.key": leaf.private_key_pem,
        "ca.crt": authority.cert_pem,
    }
    data = {name: pem.bytes().decode() for name, pem in files.items()}
    metadata = {"name": secret, "namespace": "models"}
    fleet.api.apply({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": data})


def create_services(fleet: Fleet) -> None:
    (authentication,) = load_objects(AUTHENTICATION)
    authentication["metadata"]["namespace"] = "models"
    fleet.api.apply(authentication)
    reference = {"name": authentication["metadata"]["name"]}
    secured = {"externalScaler": {"tls": {"serverSecretName": SERVER, "authenticationRef": reference}}}
    fleet.create("own", scaling=secured)
    own = f"/apis/{names.API_VERSION}/namespaces/models/llmservices/own"
    fleet.api.merge(own, {"metadata": {"labels": {"alone": "true"}}})
    others = {"matchExpressions": [{"key": "alone", "operator": "DoesNotExist"}]}
    gateway: Object = {
        "apiVersion": names.API_VERSION,
        "kind": names.LLMGATEWAY_KIND,
        "metadata": {"name": "all", "namespace": "models"},
        "spec": {"serviceSelector": others, **secured},
    }
    fleet.api.create(gateway)
    fleet.world().await_object("apps/v1/deployments", "all-llmgateway", within=240)
    fleet.create("member")


def has_stream(fleet: Fleet, service: str) -> bool:
    port = names.GATEWAY_PORT if service == "own" else names.AGGREGATOR_PORT
    for pod in fleet.node.containers("models", SCALERS[service]):
        lines = httpx.get(
            f"http://{pod.address(port)}/metrics", trust_env=False, timeout=60
        ).text.splitlines()
        gauges = (line for line in lines if line.startswith("noctaya_gateway_scaler_streams"))
        return any(float(line.split()[-1]) for line in gauges)
    return False


def replace_scaler(fleet: Fleet, service: str, monkeypatch: pytest.MonkeyPatch) -> None:
    (old,) = fleet.node.containers("models", SCALERS[service])
    with monkeypatch.context() as patch:
        # Gateways keep the scaler's address, as they would keep that of its Service.
        patch.setattr(container, "free_ports", lambda count: list(old.ports.values()))
        fleet.api.request("DELETE", f"/api/v1/namespaces/models/pods/{old.pod}", {"gracePeriodSeconds": 0})

        def is_replaced() -> bool:
            pods = {each.pod for each in fleet.node.containers("models", SCALERS[service])}
            return bool(pods) and old.pod not in pods

        until(is_replaced, within=240, what=f"a new scaler of {service}")


@pytest.mark.timeout(900)
def test_a_model_wakes_by_push_after_a_renewal_and_a_restart(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch
) -> None:
    authority = trustme.CA()
    ends = datetime.now(UTC) + LIFETIME
    issue(fleet, authority, SERVER)
    issue(fleet, authority, CLIENT, ends=ends)
    create_services(fleet)

    def without_stream() -> list[str]:
        return [service for service in SCALERS if not has_stream(fleet, service)]

    until(lambda: not without_stream(), within=LIFETIME.total_seconds(), what="the first streams", every=1)
    issue(fleet, authority, CLIENT)
    until(lambda: datetime.now(UTC) > ends, within=240, what="the first certificate's end", every=1)
    for service in SCALERS:
        replace_scaler(fleet, service, monkeypatch)
    until(lambda: not without_stream(), within=90, what="new streams", seen=without_stream, every=1)

    for service, host in (("own", "own.models.svc"), ("member", "all.models.svc")):
        assert fleet.replicas(service) == 0
        url = f"http://{fleet.node.resolve(host, names.SERVICE_PORT)}/v1/chat/completions"
        question = {"model": service, "messages": [{"role": "user", "content": "Hi"}]}
        httpx.post(url, json=question, trust_env=False, timeout=240).raise_for_status()
