"""`hurried.py PROGRAM ARGUMENT...`: run the operator with two of its waits cut from a minute to a quarter.

The operator's own tests have the real durations, in virtual time.
"""

import runpy
import sys
from unittest.mock import patch

SECONDS = 15.0
WAITS = (
    "noctaya_operator.observe.documents.DELIVERY_TIMEOUT",
    "noctaya_operator.decide.autoscaling.QUIET_PERIOD",
)

if __name__ == "__main__":
    for wait in WAITS:
        patch(wait, SECONDS).start()
    del sys.argv[0]
    runpy.run_path(sys.argv[0], run_name="__main__")
