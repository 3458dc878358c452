"""Reads the cluster: caches, pollers, and the facts of a pass. It decides nothing."""
