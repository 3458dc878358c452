"""Decides which copy of a cache is mounted, filled or deleted. Begin at `steps.py`."""
