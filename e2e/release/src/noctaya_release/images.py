"""`./dev images push` and `./dev images load`: the images of this checkout for a cluster of yours."""

import argparse
import hashlib
import shutil
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from noctaya_cluster import choose_provider
from noctaya_cluster.loading import CONTEXTS, image_loader
from noctaya_engine import images
from noctaya_engine.catalogue import VERSION
from noctaya_parts import ensure
from noctaya_parts.commands import ToolError, exit_code, probe, say

from noctaya_release.destination import EXAMPLE, OURS, Destination
from noctaya_release.layout import Layout
from noctaya_release.registry import Registry


def main(arguments: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="./dev images", description=__doc__)
    commands = parser.add_subparsers(required=True, dest="command", metavar="COMMAND")
    pushing = commands.add_parser("push", help="build the images and push them to a registry")
    pushing.add_argument("registry", metavar="REGISTRY", help=f"with its path: {EXAMPLE}")
    pushing.add_argument("--plain-http", action="store_true", help="the registry speaks HTTP without TLS")
    loading = commands.add_parser("load", help="build the images and load them into kind, k3d or minikube")
    loading.add_argument(
        "cluster", metavar="CLUSTER", nargs="?", help=f"{CONTEXTS}; default: what the kubeconfig names"
    )
    options = parser.parse_args(arguments)
    if options.command == "load":
        return exit_code(parser.prog, lambda: load(options.cluster or current_context()))
    return exit_code(
        parser.prog, lambda: push(Destination.parse(options.registry), plain_http=options.plain_http)
    )


def push(destination: Destination, *, plain_http: bool = False) -> None:
    built = images.ensure(*OURS, report=say)
    registry = Registry(destination, plain_http=plain_http)
    with tempfile.TemporaryDirectory(prefix="push-", dir=built[OURS[0]].tar.parent) as folder:
        layout = Layout(Path(folder))
        digests = " ".join(layout.add(name, [built[name].tar]) for name in OURS)
        # Nodes don't pull a tag again that they have, so an upgrade within a version needs another one.
        tag = f"{VERSION}-{hashlib.sha256(digests.encode()).hexdigest()[:12]}"
        for name in OURS:
            print(registry.push_image(layout, name), flush=True)
            registry.push_image(layout, name, tag)
    print(
        f"\nThe charts take them from there with\n  --set image.registry={destination}\n"
        "and, if the registry asks for a login, with the name of a pull Secret\n"
        "  --set 'global.imagePullSecrets={NAME}'\n"
        f"For an upgrade, add the tag of this build, so that nodes pull it\n  --set image.tag={tag}"
    )


def load(context: str) -> None:
    # Before the build, so that an unknown cluster is refused at once.
    load_archive = choose_provider("host").load_image if context == "noctaya" else image_loader(context)
    built = images.ensure(*OURS, report=say).values()
    for image in built:
        load_archive(image.tar)
    print(f"{context} has {', '.join(image.reference for image in built)}")


def current_context() -> str:
    context = probe(shutil.which("kubectl") or ensure("kubectl")["kubectl"], "config", "current-context")
    if not context:
        raise ToolError(f"the kubeconfig names no cluster: set KUBECONFIG, or name one: {CONTEXTS}")
    return context


if __name__ == "__main__":
    sys.exit(main())
