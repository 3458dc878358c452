"""The plan of an engine's container, shared by the operator, `noctaya run` and `noctaya validate`."""
