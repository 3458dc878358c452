"""Runs a Kubernetes API on loopback, prints `export KUBECONFIG=...` and stays until Ctrl-C or SIGTERM."""

import argparse
import signal
import sys
import tempfile
import time
from pathlib import Path

from noctaya_kit import ChildFailed
from noctaya_parts import ToolError

from .noctaya import noctaya_plane


def main() -> int:
    parser = argparse.ArgumentParser(prog="noctaya-apiserver", description=__doc__)
    parser.add_argument("command", nargs="?", choices=("up", "build"), help="build only fills the cache")
    parser.add_argument("--no-keda", dest="keda", action="store_false", help="leave KEDA's CRDs out")
    parser.add_argument("--keep", type=Path, metavar="FOLDER", help="keep data and logs in this new folder")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with (
            tempfile.TemporaryDirectory() as scratch,
            noctaya_plane(options.keep or Path(scratch), keda=options.keda, report=_say) as plane,
        ):
            if options.command == "build":
                return 0
            _say(f"ready: {plane.server}; logs in {plane.folder}; Ctrl-C ends it")
            print(f"export KUBECONFIG={plane.kubeconfig()}", flush=True)
            while True:
                plane.check()
                time.sleep(1.0)
    except (ToolError, ChildFailed) as error:
        _say(f"noctaya-apiserver: {error}")
        return 1
    except KeyboardInterrupt:
        return 0


def _say(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
