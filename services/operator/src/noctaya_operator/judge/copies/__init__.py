"""Judges what the copies of a cache hold, and where another would help. Begin at `judgment.py`."""
