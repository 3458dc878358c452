"""Readers of the vendors' tools, and the facts known about each product."""
