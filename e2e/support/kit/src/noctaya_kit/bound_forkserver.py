"""Makes the fork server die with the test process. By default it lives as long as any of its forks."""

import os

from .bound_exec import die_with

SERVER = os.getpid()
die_with(os.getppid())
