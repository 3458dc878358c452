"""`python -m noctaya_cluster.docker COMMAND...` runs a command, such as a shell, beside a new engine."""

import argparse
import os
import subprocess
import sys
from pathlib import Path

from noctaya_parts.commands import ToolError, say

from .engine import own_docker


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m noctaya_cluster.docker")
    parser.add_argument("--containerd-store", action="store_true", help="keep images in containerd's store")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="default: a shell")
    options = parser.parse_args()
    try:
        with own_docker(containerd_store=options.containerd_store, report=say) as docker:
            command = [*docker.enter, "env", f"--chdir={Path.cwd()}", *(options.command or ["bash"])]
            return subprocess.call(command, env=os.environ | docker.env)
    except ToolError as error:
        say(str(error))
        return 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
