"""vLLM on CPUs: its makers' wheel, which has CUDA kernels only, on conda-forge's PyTorch with a plugin."""

import hashlib
import shlex
import shutil
from pathlib import Path
from typing import Final

from .commands import Report, run
from .packages import UV, conda_forge
from .program import Program, Source

VERSION: Final = "0.35.0"
"""The plugin replaces private functions of exactly this version."""
PYTHON: Final = "3.13"
PYTORCH: Final = conda_forge(f"python={PYTHON}", "pytorch=2.14.1=cpu*")
GPU_PACKAGES: Final = """
    torch torchaudio torchvision torchcodec triton PyNvVideoCodec flashinfer-python tilelang nvtx
    nvidia-cudnn-frontend nvidia-cutlass-dsl fastsafetensors instanttensor quack-kernels tokenspeed-mla
    humming-kernels
"""
"""Requirements of the wheel that are not installed from the package index."""
PACKAGES: Final = (f"vllm=={VERSION}", "loguru", "soundfile")
"""soundfile reads audio in place of torchcodec."""
PLUGIN: Final = Path(__file__).with_name("vllm_plugin")
PLUGIN_NAME: Final = "noctaya_vllm_plugin"
ENTRY_POINTS: Final = f"""\
[vllm.general_plugins]
{PLUGIN_NAME} = {PLUGIN_NAME}:register_kernels
[vllm.platform_plugins]
{PLUGIN_NAME} = {PLUGIN_NAME}:platform_class
"""
FEWER_COLLECTIONS: Final = "import gc; gc.set_threshold(100_000)\n"
"""Runs at each start of its Python. Imports leave little garbage, and many objects to search."""
LAUNCHER: Final = """\
#!/bin/sh
# No telemetry, loopback only, one thread.
export VLLM_NO_USAGE_STATS=1 DO_NOT_TRACK=1 VLLM_HOST_IP=127.0.0.1 GLOO_SOCKET_IFNAME=lo
export OMP_NUM_THREADS=1 MKL_NUM_THREADS=1 VLLM_CPU_OMP_THREADS_BIND=nobind TOKENIZERS_PARALLELISM=false
# The first start compiles what it imports. Without that bytecode each start takes twice as long.
unset PYTHONDONTWRITEBYTECODE PYTHONPYCACHEPREFIX
exec {program} "$@"
"""


def _install(folder: Path, report: Report) -> None:
    PYTORCH.fill(folder, report)
    excluded = folder / "excluded.txt"
    excluded.write_text("\n".join(GPU_PACKAGES.split()))
    options = (f"--python={folder}/bin/python", f"--excludes={excluded}", "--only-binary=:all:")
    run(*UV, "pip", "install", *options, *PACKAGES, cwd=folder)
    _install_plugin(folder / f"lib/python{PYTHON}/site-packages")
    launcher = folder / "launcher/vllm"
    launcher.parent.mkdir()
    launcher.write_text(LAUNCHER.format(program=shlex.quote(str(folder / "bin/vllm"))))
    launcher.chmod(0o755)


def _install_plugin(site_packages: Path) -> None:
    shutil.copytree(PLUGIN, site_packages / PLUGIN_NAME)
    (site_packages / f"{PLUGIN_NAME}.pth").write_text(FEWER_COLLECTIONS)
    metadata = site_packages / f"{PLUGIN_NAME}-1.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {PLUGIN_NAME}\nVersion: 1\n")
    (metadata / "entry_points.txt").write_text(ENTRY_POINTS)


def _cache_key() -> str:
    """A folder name that changes with the packages, the plugin and the launcher."""
    plugin = [file.read_text() for file in sorted(PLUGIN.glob("*.py"))]
    text = "".join((*PACKAGES, LAUNCHER, FEWER_COLLECTIONS, *plugin))
    return f"vllm-{VERSION}-{hashlib.sha256(text.encode()).hexdigest()[:8]}"


VLLM: Final = Program("vllm", Source(_cache_key(), _install), "launcher/vllm", use_path=False)
