"""A node image for kind, made from packages, for a Docker that reaches no registry.

It holds Debian, kind's base files, Kubernetes, and the images and manifests of everything that a cluster with
KEDA runs. The images have their official names, so kind and kubeadm find them.
"""

import hashlib
import re
import shutil
import tarfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from noctaya_parts import Report, ensure, go_source
from noctaya_parts.catalogue import PROGRAMS
from noctaya_parts.commands import probe, run
from noctaya_parts.program import Program, Source, provide
from noctaya_parts.versions import KIND, KIND_MODULE

from .host import keda
from .host.image import write_image
from .host.requirements import IN_IMAGE

FILES: Final = Path(__file__).with_name("kind_files")
KEDA_MANIFESTS: Final = "kind/manifests/keda.json"
ROUTES_IMAGE: Final = "noctaya.invalid/noctaya/pod-routes:1"
ON_NODE: Final = ("kubeadm", "kubelet", "kubectl")
IN_PODS: Final = {
    "etcd": "usr/bin",
    "coredns": "usr/bin",
    "kube-apiserver": "usr/bin",
    "kube-controller-manager": "usr/bin",
    "kube-scheduler": "usr/bin",
    "kube-proxy": "usr/local/bin",  # kubeadm names this path
    "kube-router": "usr/bin",
    "local-path-provisioner": "usr/bin",
}
PARTS: Final = ("node-debian", *ON_NODE, *IN_IMAGE, *IN_PODS)
ENABLED_UNITS: Final = ("containerd.service", "kubelet.service", "undo-mount-hacks.service")
MASKED_UNITS: Final = (
    "console-getty.service",
    "getty-static.service",
    "getty.target",
    "getty@.service",
    "proc-sys-fs-binfmt_misc.automount",
    "systemd-binfmt.service",
    "systemd-logind.service",
    "systemd-modules-load.service",
    "systemd-pstore.service",
    "systemd-random-seed.service",
    "timers.target",
)
"""In a privileged container, these would act on the machine's consoles, kernel and disks."""
SETTINGS: Final = (
    "ENV container=docker PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
    "STOPSIGNAL SIGRTMIN+3",
    'ENTRYPOINT ["/usr/local/bin/protect-machine", "/usr/local/bin/entrypoint", "/sbin/init"]',
)


def ensure_node_image(report: Report = print) -> str:
    """Put the image into Docker, and return its name."""
    name = f"localhost/noctaya-kind-node:{_digest()}"
    if not probe("docker", "image", "inspect", name):
        root = node_root(report)
        report(f"kind: importing {name}")
        run("docker", "import", *(f"--change={setting}" for setting in SETTINGS), root, name)
    return name


def node_root(report: Report = print) -> Path:
    """Return the cached archive of the node's files. Making it needs mmdebstrap, but no Docker."""
    source = Source(f"kind-node-{_digest()}", _assemble)
    return provide(Program("kind-node", source, "root.tar", use_path=False), report)


def _digest() -> str:
    digest = hashlib.sha256()
    for name in ("kind", *PARTS):
        digest.update(PROGRAMS[name].source.key.encode())
    recipe = [Path(__file__), Path(keda.__file__)]
    for file in (*recipe, *_files_in(FILES / "node").values(), *_files_in(FILES / "pods").values()):
        digest.update(file.read_bytes())
    return digest.hexdigest()[:12]


def _assemble(folder: Path, report: Report) -> None:
    programs = ensure(*PARTS, report=report)
    kind = go_source(KIND_MODULE, KIND, report=report)
    added = folder / "added"
    files = _files_in(kind / "images/base/files") | _files_in(FILES / "node")
    files |= {f"usr/bin/{name}": programs[name] for name in ON_NODE}
    files[KEDA_MANIFESTS] = keda.render(programs["kubectl"], folder)
    for path, file in files.items():
        target = added / path
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target)
        target.chmod(0o755 if target.parent.name == "bin" else 0o644)  # a Go module keeps no modes
    version = run(programs["kubeadm"], "version", "--output=short").strip()
    (added / "kind/version").write_text(version)
    (added / "etc/kubernetes/manifests").mkdir(parents=True)
    storage = storage_manifest((kind / "pkg/build/nodeimage/const_storage.go").read_text())
    (added / "kind/manifests/default-storage.yaml").write_text(storage)

    names = run(programs["kubeadm"], "config", "images", "list", f"--kubernetes-version={version}").split()
    (pause,) = (name for name in names if "/pause:" in name)
    names.remove(pause)
    names += re.findall(r"image: (\S+)", storage)
    _write_images(added / "kind/images", programs, pause=pause, others=[*names, ROUTES_IMAGE])
    _configure_containerd(added, pause)
    _choose_units(added / "etc/systemd/system")

    _merge(programs["node-debian"], added, folder / "root.tar")
    shutil.rmtree(added)


def _merge(base: Path, added: Path, target: Path) -> None:
    """Write the files of a folder and the rest of an archive. Docker refuses a path that comes twice."""

    def owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
        entry.uid = entry.gid = 0
        entry.mode |= 0o555 if entry.isdir() else 0o444
        return entry

    with tarfile.open(base) as old, tarfile.open(target, "w") as new:
        new.add(added, ".", filter=owned_by_root)
        replaced = set(new.getnames())
        for entry in old:
            if entry.name not in replaced:
                new.addfile(entry, old.extractfile(entry) if entry.isfile() else None)


def storage_manifest(source: str) -> str:
    """Read kind's storage manifest from the Go file that joins it from constants."""
    constants = dict(re.findall(r'const (\w+) = "(.+)"', source))
    joined = re.sub(r"` \+ (\w+) \+ `", lambda found: constants[found[1]], source)
    return joined.split("`")[1]


def _write_images(folder: Path, programs: Mapping[str, Path], *, pause: str, others: list[str]) -> None:
    """Two images serve under all names, since only pause and CoreDNS are started by their entrypoint."""
    folder.mkdir()
    static = {path: programs[name] for name, path in IN_IMAGE.items()}
    write_image(static, folder / "keda.tar", names=[pause, *keda.IMAGES.values()], entry=["/pause", "-P"])
    files = {f"{parent}/{name}": programs[name] for name, parent in IN_PODS.items()}
    write_image(
        files | _files_in(FILES / "pods"),
        folder / "kubernetes.tar",
        names=others,
        entry=["sh", "-c", "exec coredns -conf /etc/Corefile"],  # the shell drops kubeadm's arguments
        base=programs["node-debian"],
        user=0,
    )


def _configure_containerd(root: Path, pause: str) -> None:
    (root / "usr/local/bin/containerd").symlink_to("/usr/bin/containerd")
    file = root / "etc/containerd/config.toml"
    text = re.sub(r"sandbox_image = .*", f'sandbox_image = "{pause}"', file.read_text())
    # kind's build generates this file, only to show Pods a made-up product name.
    text = re.sub(r"base_runtime_spec = .*", "", text)
    # A Docker that itself runs in a sandbox may not lower a process's OOM score.
    text = text.replace("restrict_oom_score_adj = false", "restrict_oom_score_adj = true")
    file.write_text(text + '\n[plugins."io.containerd.grpc.v1.cri".cni]\nbin_dir = "/usr/lib/cni"\n')


def _choose_units(folder: Path) -> None:
    wanted = folder / "multi-user.target.wants"
    wanted.mkdir()
    for unit in ENABLED_UNITS:
        (wanted / unit).symlink_to(f"/etc/systemd/system/{unit}")
    for unit in MASKED_UNITS:
        (folder / unit).symlink_to("/dev/null")


def _files_in(folder: Path) -> dict[str, Path]:
    return {str(file.relative_to(folder)): file for file in sorted(folder.rglob("*")) if file.is_file()}
