"""The rules by which services take turns when there are fewer accelerators than models in demand.

`decide` is a pure function from the facts about all services (`Contender`) to the replicas that must stop
and the services that wait (`Decision`). The operator carries a decision out through KEDA, and `noctaya run`
with processes.
"""

from noctaya_core.turns.facts import (
    Backoff,
    Contender,
    Decision,
    Obstacle,
    Option,
    Place,
    Replica,
    Turn,
    Wait,
)
from noctaya_core.turns.rules import decide

__all__ = [
    "Backoff",
    "Contender",
    "Decision",
    "Obstacle",
    "Option",
    "Place",
    "Replica",
    "Turn",
    "Wait",
    "decide",
]
