"""Standby: several engines share one device, and those that don't fit sleep in host memory."""

from pathlib import Path
from typing import Final

SUPERVISOR_FILE: Final = Path(__file__).parent / "program" / "noctaya_supervisor.py"
"""Alone in its folder, because that folder goes on the engine's PYTHONPATH."""
SUPERVISOR_PORT: Final = 8093
