"""The error for something that a test needs and this machine lacks."""

import os


class Unavailable(Exception):
    """The message says what is missing and how to get it. The test is skipped, or fails in CI."""


def in_ci() -> bool:
    """Whether every test has to run here."""
    return os.environ.get("CI", "").lower() in {"true", "1"}
