"""Replicas and options of contenders that are described by accelerators per node."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from noctaya_api.turns.facts import Contender, Option, Replica


def spelled_out(contenders: Sequence[Contender]) -> list[Contender]:
    """The contenders, each with `replicas`, and each waiting one with `options`."""
    placed = [each if each.replicas is not None else _with_replicas(each) for each in contenders]
    if all(each.options is not None or each.waiting_since is None for each in placed):
        return placed
    nodes: defaultdict[str, set[str]] = defaultdict(set)
    for contender in placed:
        for resource, node in (place for replica in contender.replicas or () for place in replica.uses):
            nodes[resource].add(node)
        if contender.turn is not None:
            nodes[contender.turn.resource].add(contender.turn.node)
    shared: dict[tuple[object, ...], Sequence[Option]] = {}

    def with_options(contender: Contender) -> Contender:
        if contender.options is not None or contender.waiting_since is None:
            return contender
        resource, request = contender.resource, (contender.resource, contender.amount, contender.nodes)
        if request not in shared:
            suitable = nodes[resource] if contender.nodes is None else nodes[resource] & contender.nodes
            shared[request] = [
                Option(node=node, needs={(resource, node): contender.amount}, short_of=(resource, node))
                for node in sorted(suitable)
            ]
        return replace(contender, options=shared[request])

    return [with_options(contender) for contender in placed]


def _with_replicas(contender: Contender) -> Contender:
    """`holds` doesn't tell replicas apart, so the service counts as one that stops as a whole."""
    replicas = [
        Replica(
            name="",
            node=min(amounts),
            uses={(contender.resource, node): amount for node, amount in amounts.items()},
            gone_by=gone_by,
        )
        for amounts, gone_by in ((contender.holds, None), (contender.frees, contender.frees_until))
        if amounts
    ]
    return replace(contender, replicas=replicas)
