"""Helm for tests, the values that they render the charts with, and the charts of releases."""
