"""`deploy` waits for an operator as long as that works on other services."""

from collections.abc import Callable
from types import SimpleNamespace

import pytest
from noctaya_cli.cluster.access import SERVICES
from noctaya_cli.deploy import applying, steps
from noctaya_cli.deploy.following import OPERATOR_GRACE

from . import store
from .conftest import Deploy
from .samples import Object
from .store import OWN_SERVICES, READY, SERVICE, Store

ALL_SERVICES = f"{SERVICES}/llmservices"
STEP = 10


def on_each_pause(monkeypatch: pytest.MonkeyPatch, act: Callable[[int], None]) -> list[float]:
    """Let each pause last STEP seconds, and call `act` with its number. Returns the list of pauses."""
    pauses: list[float] = []

    def sleep(seconds: float) -> None:
        pauses.append(seconds)
        act(len(pauses))

    for module in (steps, applying):
        monkeypatch.setattr(
            module, "time", SimpleNamespace(monotonic=lambda: STEP * len(pauses), sleep=sleep)
        )
    return pauses


def answer_late(api: Store, monkeypatch: pytest.MonkeyPatch, status: Object) -> None:
    """Let the operator work on another namespace for 200 s, before it gives our service this status."""
    other: Object = {"metadata": {"uid": "other"}}
    api.collections[ALL_SERVICES] = [other]

    def work(step: int) -> None:
        other["status"] = {"observedGeneration": step}
        if step == 20:
            api.objects[SERVICE]["status"] = status

    on_each_pause(monkeypatch, work)


def test_a_tenants_models_get_their_turn(api: Store, apply: Deploy, monkeypatch: pytest.MonkeyPatch) -> None:
    api.forbidden.add(f"GET {ALL_SERVICES}")
    monkeypatch.setattr(store, "READY", {})
    pauses = on_each_pause(
        monkeypatch, lambda step: api.collections[OWN_SERVICES][-step].update(status=READY)
    )
    apply("models:\n" + "".join(f"  m{index}: hf://org/m{index}\n" for index in range(10)))
    assert len(pauses) == 10


def test_a_correction_does_not_fail_for_the_former_error(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    deploy()
    failed = {"observedGeneration": 1, "conditions": [{"type": "Degraded", "status": "True"}]}
    api.edit(SERVICE, {"metadata": {"generation": 2}, "status": failed})
    answer_late(api, monkeypatch, READY)
    done = deploy("--", "--seed", "1")
    assert done.exit_code == 0, done.output


def test_a_new_policy_waits_for_its_record(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    deploy("--update-policy=Replace")
    answer_late(api, monkeypatch, READY | {"update": {"state": "Verified"}})
    done = deploy("--update-policy=Rollback", "--", "--seed", "1")
    assert done.exit_code == 0, done.output


def test_new_services_are_no_sign_of_an_operator(
    api: Store, deploy: Deploy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store, "READY", {})
    others = api.collections.setdefault(ALL_SERVICES, [])
    pauses = on_each_pause(monkeypatch, lambda step: others.append({"metadata": {"uid": str(step)}}))
    assert "no operator has looked at this service yet" in deploy().stderr
    assert STEP * len(pauses) == OPERATOR_GRACE
