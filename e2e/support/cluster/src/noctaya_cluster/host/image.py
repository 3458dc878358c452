"""Images of static programs, written without Docker, as `docker save` would."""

import hashlib
import io
import json
import platform
import tarfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

TRUSTED: Final = Path("/etc/ssl/certs/ca-certificates.crt")
PATH: Final = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
ARCHITECTURES: Final = {"x86_64": "amd64", "aarch64": "arm64"}


def write_image(
    files: Mapping[str, Path],
    target: Path,
    *,
    names: Sequence[str],
    entry: Sequence[str],
    base: Path | None = None,
    user: int = 1000,
) -> None:
    """`files` maps paths in the image to programs. `base` is an archive of the files below them."""
    layer = io.BytesIO()
    with tarfile.open(fileobj=layer, mode="w") as tar:
        for path, file in files.items():
            _add(tar, path, file.read_bytes(), mode=0o755)
        if TRUSTED.exists():
            _add(tar, str(TRUSTED).lstrip("/"), TRUSTED.read_bytes())
    contents = [base.read_bytes(), layer.getvalue()] if base else [layer.getvalue()]
    layers = {hashlib.sha256(content).hexdigest(): content for content in contents}
    config = {
        "architecture": ARCHITECTURES.get(platform.machine(), platform.machine()),
        "os": "linux",
        # A number: without /etc/passwd there are no names, and `runAsNonRoot` wants to be sure.
        "config": {"Entrypoint": entry, "User": str(user), "Env": [PATH], "WorkingDir": "/"},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}" for digest in layers]},
    }
    manifest = [
        {"Config": "config.json", "RepoTags": names, "Layers": [f"{digest}.tar" for digest in layers]}
    ]
    partial = target.with_suffix(".new")
    with tarfile.open(partial, "w") as tar:
        _add(tar, "config.json", json.dumps(config).encode())
        _add(tar, "manifest.json", json.dumps(manifest).encode())
        for digest, content in layers.items():
            _add(tar, f"{digest}.tar", content)
    partial.replace(target)


def _add(tar: tarfile.TarFile, name: str, content: bytes, *, mode: int = 0o644) -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.mode = len(content), mode
    tar.addfile(entry, io.BytesIO(content))
