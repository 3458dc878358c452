"""The messages that a gateway exchanges with the operator, a run and the standby supervisor."""
