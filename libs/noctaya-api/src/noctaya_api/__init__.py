"""The contracts of Noctaya: its resources, names and messages."""

from noctaya_api import _forwards

__version__ = "0.13.0"

_forwards.install()
