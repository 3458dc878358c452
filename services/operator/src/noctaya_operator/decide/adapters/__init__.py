"""Decides about the adapters of variants. See docs/decisions/0088."""
