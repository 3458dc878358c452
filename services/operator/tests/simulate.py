"""`./dev simulate`. world/README.md says what it does."""

import os
import sys

if __name__ == "__main__":
    # The order of sets reaches the operator's writes, so a seed repeats only with fixed hashes.
    if os.environ.get("PYTHONHASHSEED") != "0":
        os.execve(sys.executable, [sys.executable, *sys.argv], os.environ | {"PYTHONHASHSEED": "0"})

    from world.command import main

    sys.exit(main())
