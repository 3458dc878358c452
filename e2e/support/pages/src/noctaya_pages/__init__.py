"""Finds the commands in the pages of the manual, runs them, and compares their output."""
