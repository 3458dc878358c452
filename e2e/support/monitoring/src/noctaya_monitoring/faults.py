"""What goes wrong in the running system, each fault with the alert that it causes."""

from __future__ import annotations

import json
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import trustme
from noctaya_api import names
from noctaya_kit import Handler, LocalServer, Refused, path_of, until
from noctaya_wake import MODELS, PAIRS, Fleet

from .clients import PATH, clients
from .download import stalled_download

WITHIN = 240.0
"""Seconds that anything may take on a busy machine."""
CERTIFICATE_DAYS = 13
WEIGHTS = 4 << 20


@contextmanager
def all_faults(fleet: Fleet, folder: Path) -> Iterator[None]:
    """All of them at once; each is that of a service of its own."""
    with ExitStack() as stack:
        stack.enter_context(stalled_download(fleet, folder, service="heavy", size=WEIGHTS))
        fleet.node.extra["full"] = {"STUB_STARTUP_DELAY": "1h"}
        fleet.create("full", endpoint={"maxQueue": 1})
        fleet.create("late")
        fleet.create("broken", runtime={"name": "missing"})
        fleet.create("edited", updatePolicy="Rollback")
        fleet.create("pair", PAIRS)
        sealed(fleet)
        unreadable_document(fleet, folder / "services")
        stack.enter_context(fallback_traffic(fleet, folder / "services"))
        for name, count in (("full", 3), ("broken", 1), ("sealed", 5)):
            stack.enter_context(clients(fleet.gateways(name)[0], count, pause=1.0))
        first, _ = fleet.gateways("pair", PAIRS)
        scalers = until(lambda: list(fleet.node.containers(PAIRS, {names.LABEL_SCALER: "pair"})))
        scalers[0].child.signal(signal.SIGSTOP)  # it hangs
        stack.enter_context(clients(first, 1))
        bad_update(fleet, "edited")
        quota(fleet)
        for _ in range(2):
            cold_start(fleet, "late")
        slow_start(fleet, "15s")
        yield


def slow_start(fleet: Fleet, delay: str) -> None:
    """Let the service `late` take much longer to start than before."""
    fleet.node.extra["late"] = {"STUB_STARTUP_DELAY": delay}
    cold_start(fleet, "late")


def bad_update(fleet: Fleet, name: str) -> None:
    """Give a service that is in use a runtime whose image doesn't exist."""
    world = fleet.world()

    def await_state(state: str) -> None:
        world.await_status(lambda status: status.get("update", {}).get("state") == state, name, within=WITHIN)

    with clients(fleet.gateways(name)[0], 1, pause=1.0):
        await_state("Verified")
        world.change(name, runtime={"name": "missing"})
        await_state("RolledBack")


def sealed(fleet: Fleet) -> None:
    """A service whose certificate ends soon, and that KEDA can't talk to: it has none of its own."""
    authority = trustme.CA()
    leaf = authority.issue_cert("localhost", not_after=datetime.now(UTC) + timedelta(days=CERTIFICATE_DAYS))
    files = {
        "tls.crt": leaf.cert_chain_pems[0],
        "tls.key": leaf.private_key_pem,
        "ca.crt": authority.cert_pem,
    }
    secret(fleet, "server", **{name: blob.bytes().decode() for name, blob in files.items()})
    tls = {"serverSecretName": "server", "authenticationRef": {"name": "client"}}
    fleet.create("sealed", scaling={"activationTimeout": "6s", "externalScaler": {"tls": tls}})


def unreadable_document(fleet: Fleet, folder: Path) -> None:
    """An LLMGateway gets a document that a newer operator might write."""
    folder.mkdir()
    (folder / "new.json").write_text('{"name": "new", "fieldOfNextYear": true}')
    fleet.node.extra["shared"] = {names.ENV_SERVICES_DIR: str(folder)}
    gateway = {"apiVersion": names.API_VERSION, "kind": names.LLMGATEWAY_KIND}
    spec = {"serviceSelector": {"matchLabels": {"shared": "yes"}}}
    fleet.plane.client().create(
        {**gateway, "metadata": {"name": "shared", "namespace": MODELS}, "spec": spec}
    )


class Provider(Handler):
    """Answers each request with its usage."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        usage = {
            "choices": [{"delta": {"content": "Hi"}}],
            "usage": {"prompt_tokens": 3, "completion_tokens": 2},
        }
        body = f"data: {json.dumps(usage)}\n\ndata: [DONE]\n\n".encode()
        self.send_response(200)
        self.send_header("content-type", "text/event-stream")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def fallback_traffic(fleet: Fleet, folder: Path) -> Iterator[None]:
    """Let a remote model answer for a model that has no engine, at the LLMGateway that reads `folder`."""
    with LocalServer(Provider) as provider:
        documents: dict[str, dict[str, object]] = {
            "hosted": {"remoteUrl": f"{provider.url}/v1", "models": ["big"]},
            "stub": {"backendUrl": "http://stub-backend.models.svc", "fallback": "hosted"},
        }
        for name, settings in documents.items():
            (folder / f"{name}.json").write_text(json.dumps({"name": name, "namespace": MODELS, **settings}))

        def gateways() -> list[str]:
            found = fleet.node.containers(MODELS, {names.LABEL_LLMGATEWAY: "shared", names.LABEL_GATEWAY: ""})
            return [each.address(names.GATEWAY_PORT) for each in found]

        address, *_ = until(gateways, within=WITHIN, what="the shared gateway")
        with clients(f"http://{address}", 1, pause=1.0):
            yield


def secret(fleet: Fleet, name: str, **files: str) -> None:
    """Make a Secret."""
    metadata = {"name": name, "namespace": MODELS}
    found = {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": files}
    fleet.plane.client().create(found)


def quota(fleet: Fleet) -> None:
    """The operator may not make what a new service needs."""
    metadata = {"name": "no-more", "namespace": PAIRS}
    none = {"count/services": "0"}
    limit = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": none}}
    api = fleet.plane.client()
    api.create(limit)
    # No controller of Kubernetes counts here; without a status the limit is not in force.
    api.merge(f"{path_of(limit)}/status", {"status": {"hard": none, "used": none}})
    probe = {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": 80}]}}

    def is_in_force() -> bool:
        try:
            api.create(probe, dryRun="All")
        except Refused as error:
            return "exceeded quota" in error.message
        return False

    until(is_in_force, within=WITHIN, what="a quota in force")
    fleet.create("refused", PAIRS)


def cold_start(fleet: Fleet, name: str, *, key: str = "") -> None:
    """From no replica to an answer that the operator has recorded."""
    (url,) = fleet.gateways(name)

    def asleep() -> bool:
        """For the gateway and for the operator, whose record of the last activation is closed."""
        ready = httpx.get(f"{url}/readyz", trust_env=False, verify=False, timeout=WITHIN).json()[
            "backend_ready"
        ]
        last = fleet.world().status(name).get("lastActivation", {"ended": "never begun"})
        return not ready and not fleet.engines(name) and bool(last.get("ended"))

    until(asleep, within=WITHIN, what=f"{name} asleep", every=0.5)
    body = {"model": "stub", "messages": [{"role": "user", "content": "hi"}]}
    headers = {"x-api-key": key}
    earlier = last_success(fleet, name)

    def ask() -> httpx.Response:
        return httpx.post(
            f"{url}{PATH}", json=body, headers=headers, trust_env=False, verify=False, timeout=WITHIN
        )

    def is_recorded() -> bool:
        """Keep the replica meanwhile: this operator can't ask gateways about a start that it has missed."""
        if last_success(fleet, name) not in {"", earlier}:
            return True
        ask()
        return False

    assert ask().headers["x-noctaya-cold-start"] == "true"
    until(is_recorded, within=WITHIN, what=f"the record of a start of {name}")


def last_success(fleet: Fleet, name: str) -> str:
    """Return when the last activation was requested; empty unless it has succeeded."""
    last = fleet.world().status(name).get("lastActivation", {})
    return str(last["requested"]) if last.get("outcome") == "Succeeded" else ""
