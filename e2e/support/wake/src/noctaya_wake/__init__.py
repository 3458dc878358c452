"""A running system without nodes, containers or rights: `Fleet`."""

from .fleet import MODELS, PAIRS, Fleet, have_programs
from .programs import program_path
from .service_proxy import ServiceProxy

__all__ = ["MODELS", "PAIRS", "Fleet", "ServiceProxy", "have_programs", "program_path"]
