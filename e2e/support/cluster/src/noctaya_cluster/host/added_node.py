"""A real node that joins a running cluster, and is later deleted with its disk."""

import shlex
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from subprocess import PIPE
from typing import Final

from noctaya_kit import ApiClient, Object, until
from noctaya_kit.kubernetes import conditions_of
from noctaya_parts.commands import ToolError, tail

from ..provider import NodePool
from .configuration import arguments, import_command, template_values, write_files
from .image import write_image
from .network import CONTROL, SPARE_NODES
from .requirements import PAUSE_IMAGE
from .volumes import erase_disk

SHELL: Final = Path(__file__).with_name("node.sh")
READY_SECONDS: Final = 120.0


@contextmanager
def added_node(
    pool: NodePool, state: Path, *, block: int, programs: Mapping[str, Path], enter: Sequence[str]
) -> Iterator[str]:
    """Yield the name of a ready node. `enter` is the command prefix for the control plane's namespaces."""
    name = _claim_name(state)
    folder, log, path = state / name, state / "logs" / f"{name}.log", f"/api/v1/nodes/{name}"
    values = template_values(name, state, block, programs["cni-bridge"])
    write_files("node", folder, values)
    pause = folder / "pause.tar"
    write_image({"pause": programs["catatonit"]}, pause, names=[PAUSE_IMAGE], entry=["/pause", "-P"])

    with ExitStack() as stack:
        api = stack.enter_context(closing(ApiClient.of_kubeconfig(state / "kubeconfig")))
        stack.callback(shutil.rmtree, folder)
        stack.callback(erase_disk, api, name, state / "volumes")
        stack.callback(api.delete, path)
        errors = stack.enter_context(log.open("ab"))
        shell = stack.enter_context(
            subprocess.Popen([*enter, "sh", SHELL, name], stdin=PIPE, stdout=PIPE, stderr=errors, text=True)
        )

        def execute(*command: object, redirect: str = ">&2") -> None:
            assert shell.stdin and shell.stdout
            print(
                shlex.join(map(str, command)), "</dev/null", redirect, "\necho", file=shell.stdin, flush=True
            )
            if not shell.stdout.readline():
                raise ToolError(f"{name} did not start: {tail(log.read_text())}")

        def start(program: str) -> None:
            own_log = shlex.quote(str(log.with_name(f"{name}.{program}.log")))
            execute(programs[program], *arguments(program, values), redirect=f">{own_log} 2>&1 &")

        execute("ip", "-batch", folder / "links.ip")
        execute("ip", "-netns", CONTROL, "route", "add", values["node_pods"], "via", values["node_address"])
        execute("iptables-restore", "--noflush", folder / "iptables.rules")
        start("containerd")
        execute(
            "timeout",
            READY_SECONDS,
            "sh",
            "-c",
            f"until [ -S /run/{name}/containerd.sock ]; do sleep 0.1; done",
        )
        execute(*import_command(name, state, pause, *pool.images))
        api.create(_node(name, pool, str(values["node_pods"])))
        for program in ("kubelet", "kube-proxy", "kube-router"):
            start(program)
        until(
            lambda: conditions_of(api.get(path)).get("Ready") == "True",
            within=READY_SECONDS,
            what=f"{name} is ready",
        )
        # A device plugin, too, reports its devices only after the kubelet has started.
        api.merge(
            f"{path}/status", {"status": {"capacity": pool.accelerators, "allocatable": pool.accelerators}}
        )
        yield name


def _claim_name(state: Path) -> str:
    """Take the first name that no node has had. Its log marks it as taken."""
    for name in SPARE_NODES:
        with suppress(FileExistsError):
            (state / "logs" / f"{name}.log").touch(exist_ok=False)
            return name
    raise ToolError(f"the cluster has had {len(SPARE_NODES)} added nodes: `./dev cluster down`")


def _node(name: str, pool: NodePool, pods: str) -> Object:
    """Describe the Node. Its kubelet could not register it, because a kubelet may not set every label."""
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name, **pool.labels}},
        "spec": {"taints": list(pool.taints), "podCIDR": pods, "podCIDRs": [pods]},
    }
