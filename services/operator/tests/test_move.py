"""The ways of a service into a shared gateway and out of it, step by step, each from the facts alone."""

from __future__ import annotations

from dataclasses import replace
from itertools import product

import pytest
from noctaya_operator.intent.move import GatewayState, next_step
from noctaya_operator.plan.move import ALONE, Step, Way

ALONE_THERE = GatewayState(
    selected=True,
    way=Way.OWN,
    own_made=True,
    own_ready=True,
    own_gone=False,
    known=False,
    asked=False,
)
"""A service with a gateway of its own that has just been selected."""
NEW = replace(ALONE_THERE, way=Way.NOWHERE, own_made=False, own_ready=False, own_gone=True)
THERE = replace(NEW, way=Way.SHARED, asked=True)
"""A service that an LLMGateway serves."""


@pytest.mark.parametrize(
    ("facts", "step"),
    [
        # In, with a gateway of its own
        (ALONE_THERE, Step(document=True)),
        (replace(ALONE_THERE, known=True), Step(document=True, shared_scaler=True)),
        (
            replace(ALONE_THERE, known=True, asked=True),
            Step(document=True, shared_scaler=True, way=Way.SHARED),
        ),
        (
            replace(ALONE_THERE, way=Way.SHARED, asked=True),
            Step(document=True, own_gateway=False, shared_scaler=True, way=Way.SHARED),
        ),
        (
            THERE,
            Step(document=True, own_gateway=False, own_scaler=False, shared_scaler=True, way=Way.SHARED),
        ),
        # In, from the beginning
        (NEW, Step(document=True, own_gateway=False, own_scaler=False, way=Way.NOWHERE)),
        (
            replace(NEW, known=True),
            Step(document=True, own_gateway=False, own_scaler=False, shared_scaler=True, way=Way.SHARED),
        ),
        # Out
        (replace(THERE, selected=False), Step(document=True, shared_scaler=True, way=Way.SHARED)),
        (
            replace(THERE, selected=False, own_made=True, own_ready=True),
            Step(document=True, shared_scaler=True),
        ),
        (
            replace(THERE, selected=False, way=Way.OWN, own_made=True, own_ready=True),
            Step(document=True, leaving=True, shared_scaler=True),
        ),
        (replace(THERE, selected=False, way=Way.OWN, own_made=True, own_ready=True, drained=True), ALONE),
        (replace(THERE, selected=False, exists=False), ALONE),
        (replace(NEW, selected=False), ALONE),
    ],
)
def test_each_step_follows_from_what_is_there(facts: GatewayState, step: Step) -> None:
    assert next_step(facts) == step


def test_clients_are_never_led_to_a_gateway_that_can_not_serve_them() -> None:
    """Whatever the facts, also such as no way leads to."""
    flags = (
        "selected",
        "exists",
        "own_made",
        "own_ready",
        "own_open",
        "own_gone",
        "known",
        "asked",
        "drained",
    )
    for way, *values in product(Way, *([(False, True)] * len(flags))):
        facts = GatewayState(way=way, **dict(zip(flags, values, strict=True)))
        step = next_step(facts)
        if step.way is Way.SHARED and way is not Way.SHARED:
            assert facts.known, facts
        if step.way is Way.SHARED:
            assert step.document, facts
            assert step.shared_scaler, facts
        if step.way is Way.OWN:
            assert step.own_gateway, facts
            assert step.own_scaler, facts
        if way is Way.SHARED and facts.exists and step.way is Way.OWN:
            assert facts.own_ready, facts
        if step.way is Way.OWN and way is not Way.OWN:
            assert not facts.own_open, facts
        if way is Way.SHARED and facts.exists:
            assert step.document, facts
