"""Chooses the revision that should run, and its plan, from what the watches show. Pure."""
