"""Cards whose memory a node declares: whether the declaration can be used, and who isn't counted there."""

from collections.abc import Iterator, Sequence
from typing import Final

from noctaya_api.v1alpha1 import InferenceRuntime, LLMService
from noctaya_core.cluster.cards import GPU_MEMORY, declaring_command
from noctaya_core.cluster.sharing import fraction_bytes

from noctaya_cli.cluster.access import Reader
from noctaya_cli.doctor.device_checks import AREA, read_runtimes, with_runtimes
from noctaya_cli.nodes.offers import Pool, read_nodes
from noctaya_cli.nodes.shared_card import (
    HOW_TO_MOVE,
    declaration_problem,
    declared_card,
    fraction_problem,
    is_counted,
    shared_nodes,
)
from noctaya_cli.text.sizes import size_text
from noctaya_cli.text.words import listed
from noctaya_cli.views.finding import Finding, good, problem, warning
from noctaya_cli.views.objects import Object

_UNDECLARED: Final = f"Declare the memory of the node's card: `{declaring_command('NODE')}`."
Served = tuple[LLMService, InferenceRuntime]


def check_shared_cards(
    cluster: Reader, services: Sequence[Object], nodes: Sequence[Object]
) -> Iterator[Finding]:
    """Check each node that declares its card's memory, and each service that requests that memory."""
    # A cordon ends, and the card is then as it was.
    uncordoned = ({**node, "spec": {**node.get("spec", {}), "unschedulable": False}} for node in nodes)
    declaring = [pool for pool in read_nodes(uncordoned) if pool.gpu_memory is not None]
    served = list(with_runtimes(services, read_runtimes(cluster))) if services else []
    for pool in declaring:
        yield from _check_node(pool, served)
    for service, runtime in (each for each in served if is_counted(each[1])):
        name = f"{service.namespace}/{service.name}"
        reached = shared_nodes(runtime, declaring)
        if not reached:
            what = f"{name} requests {GPU_MEMORY}, which no node of the runtime {runtime.name} offers"
            yield problem(AREA, what, remedy=_UNDECLARED)
        elif fault := fraction_problem(fraction_bytes(service), reached):
            yield problem(AREA, f"{name} can't start: {fault.what}", remedy=_sentence(fault.remedy))


def _sentence(clause: str) -> str:
    return f"{clause[0].upper()}{clause[1:]}."


def _check_node(pool: Pool, served: Sequence[Served]) -> Iterator[Finding]:
    if fault := declaration_problem(pool):
        yield problem(AREA, fault.what, remedy=_sentence(fault.remedy))
        return
    declared, card = pool.gpu_memory or 0, declared_card(pool)
    offer = f"node {pool.name} gives models {size_text(declared)} of its shared card"
    if card and 0 < card.memory < declared:
        remedy = f"Lower its {GPU_MEMORY}, or models may start that don't fit together."
        yield warning(AREA, f"{offer}, which has only {size_text(card.memory)}", remedy=remedy)
    else:
        yield good(AREA, offer)
    uncounted = [
        f"{service.namespace}/{service.name}"
        for service, runtime in served
        if service.spec.resources.accelerators and not is_counted(runtime) and shared_nodes(runtime, [pool])
    ]
    if uncounted:
        yield warning(
            AREA,
            f"the card of node {pool.name} is used without a request for {GPU_MEMORY} by {listed(uncounted)}",
            remedy=f"To have a service counted, {HOW_TO_MOVE}.",
        )
