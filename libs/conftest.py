"""Settings of all tests below."""

from noctaya_kit.examples import pytest_collection_finish, pytest_configure

__all__ = ["pytest_collection_finish", "pytest_configure"]
