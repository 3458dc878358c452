"""Chooses the effects for a judgment, and what waiting clients hear. Pure."""
