"""`./dev images push` and `./dev images load`: the images of this checkout for a cluster of yours."""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from noctaya_cluster import ClusterError
from noctaya_engine import images

from noctaya_release.destination import EXAMPLE, OURS, Destination
from noctaya_release.errors import ReleaseError, exit_code
from noctaya_release.layout import Layout
from noctaya_release.local_cluster import KINDS, current_context, loader
from noctaya_release.registry import Registry


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="./dev images", description=__doc__)
    commands = parser.add_subparsers(required=True, dest="command", metavar="COMMAND")
    pushing = commands.add_parser("push", help="build the images and push them to a registry")
    pushing.add_argument("registry", metavar="REGISTRY", help=f"with its path: {EXAMPLE}")
    pushing.add_argument("--plain-http", action="store_true", help="the registry speaks HTTP without TLS")
    loading = commands.add_parser("load", help="build the images and load them into kind, k3d or minikube")
    loading.add_argument(
        "cluster", metavar="CLUSTER", nargs="?", help=f"{KINDS}; default: what the kubeconfig names"
    )
    options = parser.parse_args(arguments)
    if options.command == "load":
        return exit_code(parser.prog, lambda: load(options.cluster or current_context()))
    return exit_code(
        parser.prog, lambda: push(Destination.parse(options.registry), plain_http=options.plain_http)
    )


def push(destination: Destination, *, plain_http: bool = False) -> None:
    built = images.ensure(*OURS, report=_report)
    registry = Registry(destination, plain_http=plain_http)
    with tempfile.TemporaryDirectory(prefix="push-", dir=built[OURS[0]].tar.parent) as folder:
        layout = Layout(Path(folder))
        for name in OURS:
            layout.add(name, [built[name].tar])
            print(registry.push_image(layout, name), flush=True)
    print(
        f"\nThe charts take them from there with\n  --set image.registry={destination}\n"
        "and, if the registry asks for a login, with the name of a pull Secret\n"
        "  --set 'global.imagePullSecrets={NAME}'"
    )


def load(context: str) -> None:
    load_archive = loader(context)  # refuses an unknown cluster before anything is built
    built = images.ensure(*OURS, report=_report).values()
    for image in built:
        try:
            load_archive(image.tar)
        except ClusterError as error:
            raise ReleaseError(f"{context} does not take {image.tar.name}: {error}") from error
    print(f"{context} has {', '.join(image.reference for image in built)}")


def _report(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
