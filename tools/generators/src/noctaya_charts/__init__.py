"""Generates the derived files of the Helm charts, and runs helm for their tests."""
