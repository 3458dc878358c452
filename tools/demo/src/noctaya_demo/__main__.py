"""`./dev demo`: exit code 0 only if every step held."""

import argparse
import signal
import sys
import time
from pathlib import Path

from noctaya_kit import ChildFailed
from noctaya_small_models.weights import WeightsUnavailable

from noctaya_demo import local
from noctaya_demo.failure import describe

QUICKSTART = Path("examples/quickstart")
LOCAL = (QUICKSTART, Path("examples/second-model"))
PROVIDERS = ("kind", "host", "existing")


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev demo", description="Language models woken from zero.")
    parser.add_argument(
        "--keep", action="store_true", help="stay up; print a curl line and the page's address"
    )
    parser.add_argument("--port", type=int, default=0, help="port of the endpoint; default: any free one")
    parser.add_argument("--manifests", type=Path, nargs="+", metavar="PATH", help="instead of the examples")
    place = parser.add_mutually_exclusive_group()
    place.add_argument("--picture", type=Path, metavar="FILE", help="write the cold start for docs/pictures")
    place.add_argument(
        "--cluster",
        nargs="?",
        const="",
        choices=("", *PROVIDERS),
        metavar="|".join(PROVIDERS),
        help="on a Kubernetes with KEDA instead of this machine alone; made here, and removed again",
    )
    parser.add_argument("--yes-use-this-cluster", action="store_true", help="confirms --cluster existing")
    options = parser.parse_args()
    if options.picture and not options.picture.parent.is_dir():
        parser.error(f"--picture: there is no folder {options.picture.parent}")
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    began = time.monotonic()
    print("\n  Noctaya: language models asleep, woken by a request, gone when idle\n", flush=True)
    failures: tuple[type[Exception], ...] = (AssertionError, ChildFailed, WeightsUnavailable)
    try:
        if options.cluster is None:
            local.show(
                options.manifests or LOCAL, port=options.port, keep=options.keep, picture=options.picture
            )
        else:
            from noctaya_demo import cluster  # noqa: PLC0415 - 1 s of imports

            failures += cluster.FAILURES
            cluster.show(options.manifests[0] if options.manifests else QUICKSTART, options)
    except failures as error:
        print(f"\n\n  ✗ The demo stopped here and is shut down: {describe(error)}\n", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        print("\n\n  Interrupted; everything is stopped.\n")
        return 130
    print(f"\n  All of it held, in {time.monotonic() - began:.0f} s.\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
