"""The gateway in front of one model: always there, holds requests while the model starts, and tells KEDA
of the demand.
"""

__version__ = "0.13.0"
