"""Which scenarios `--only` and `--phase` select."""

from collections.abc import Sequence
from typing import Final

FAULTS: Final = {
    "gateway-killed": "test_one_gateway.py",
    "scaler-killed": "test_scaler_killed.py",
    **dict.fromkeys(("operator-killed", "operators-killed"), "test_operator.py"),
    **dict.fromkeys(("backend-killed", "backend-gone"), "a_killed_replica"),
    **dict.fromkeys(("keda-killed", "keda-metrics-killed", "kubelet-restarted"), "test_keda.py"),
    **dict.fromkeys(("supervisor-killed", "engine-killed"), "test_standby_kills.py"),
    **dict.fromkeys(("gateways-parted", "keda-parted", "scaler-silent"), "scaler_that_nobody_reaches"),
    "node-lost": "when_a_node_dies",
    **dict.fromkeys(("api-server-paused", "dns-silent", "dns-slow"), "test_outages.py"),
    "rotation": "all_certificates_rotate",
    **dict.fromkeys(("gateway-clock", "scaler-clock"), "with_wrong_clocks"),
    **dict.fromkeys(("operator-clock", "standby-clock"), "operator_with_a_wrong_clock"),
    "cache-full": "a_full_disk",
}
"""For each fault, a part of the id of the scenarios that inject it."""
PHASE_FILES: Final = {"first": "test_installation.py", "one-gateway": "test_one_gateway.py"}
PHASES: Final = ("together", "last", *PHASE_FILES)


def is_selected(test: str, *, alone: bool, faults: Sequence[str], phases: Sequence[str]) -> bool:
    """Whether the scenario with this id runs. An empty list selects all."""
    by_file = (phase for phase, file in PHASE_FILES.items() if file in test)
    in_phase = not phases or next(by_file, "last" if alone else "together") in phases
    return in_phase and (not faults or any(FAULTS[fault] in test for fault in faults))
