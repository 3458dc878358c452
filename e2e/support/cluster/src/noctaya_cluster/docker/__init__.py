"""A Docker engine from packages, for machines that have none, or that reach no image registry."""

from .engine import Docker, own_docker

__all__ = ["Docker", "own_docker"]
