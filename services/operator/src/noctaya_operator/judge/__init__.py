"""Judges what the facts mean. The decision and the report of a pass read the same judgment. Pure."""
