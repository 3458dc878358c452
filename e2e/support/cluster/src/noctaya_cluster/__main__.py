"""Manages a Kubernetes cluster with KEDA for tests. Exit 1: there is none, or it does not work."""

import argparse
import os
import signal
import sys
from pathlib import Path

from noctaya_parts.commands import exit_code, say

from .choice import ENVIRONMENT, PROVIDERS, choose_provider
from .existing import FLAG


def main() -> int:
    signal.signal(signal.SIGTERM, _interrupt)
    return exit_code("noctaya-cluster", lambda: execute(parse_arguments()))


def parse_arguments() -> argparse.Namespace:
    common = argparse.ArgumentParser(add_help=False)
    common.add_argument("--cluster", choices=PROVIDERS, help=f"default: {ENVIRONMENT}, or what works here")
    common.add_argument(FLAG, dest="confirmed", action="store_true", help="confirms `--cluster existing`")
    parser = argparse.ArgumentParser(prog="noctaya-cluster", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("up", parents=[common], help="create the cluster, or check the running one")
    commands.add_parser("down", parents=[common], help="remove the cluster")
    commands.add_parser("status", parents=[common], help="show health and nodes")
    load = commands.add_parser("load", parents=[common], help="bring images to every node")
    load.add_argument("archives", nargs="+", type=Path, metavar="IMAGE.tar", help="of `docker save`")
    report = commands.add_parser("diagnostics", parents=[common], help="save objects, events and logs")
    report.add_argument("folder", type=Path)
    report.add_argument("--namespace", action="append", default=[], help="limits the logs; default: all")
    kubectl = commands.add_parser("kubectl", parents=[common], help="kubectl with the cluster's kubeconfig")
    kubectl.add_argument("arguments", nargs=argparse.REMAINDER, metavar="...", help="from the first verb on")
    return parser.parse_args()


def execute(options: argparse.Namespace) -> None:
    cluster = choose_provider(options.cluster, confirmed=options.confirmed, report=say)
    match options.command:
        case "up":
            cluster.start()
            print(f"export KUBECONFIG={cluster.kubeconfig}", flush=True)
        case "down":
            cluster.stop()
        case "status":
            print(cluster.status(), flush=True)
        case "load":
            cluster.load_image(*options.archives)
        case "diagnostics":
            cluster.diagnostics(options.folder, namespaces=tuple(options.namespace))
            print(options.folder, flush=True)
        case "kubectl":
            command = [*cluster.kubectl.prefix, *options.arguments]
            os.execvp(command[0], command)


def _interrupt(number: int, frame: object) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # let the cleanup finish
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
