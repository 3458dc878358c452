"""Chooses the remedies for a judgment, and the writes that carry them out. Pure."""
