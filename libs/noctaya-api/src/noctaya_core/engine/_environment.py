"""The variables that Noctaya gives an engine, besides those of its runtime."""

import hashlib
from collections.abc import Mapping
from typing import Final
from urllib.parse import urlsplit

from noctaya_api import names
from noctaya_api.model_source import ModelSource, Scheme
from noctaya_api.v1alpha1 import InferenceRuntime
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_core.engine.families import FAMILIES
from noctaya_core.engine.probes import startup_budget
from noctaya_core.engine.storage import Storage

_MODULES_CACHE: Final = "/tmp/hf-modules"  # noqa: S108  in the engine's own file system
_OFFLINE: Final = (names.ENV_HF_OFFLINE, names.ENV_TRANSFORMERS_OFFLINE, names.ENV_MODELSCOPE_OFFLINE)
_HUB_CACHES: Final = {
    names.ENV_HF_HOME: names.HF_CACHE_DIR,
    names.ENV_MODELSCOPE_CACHE: names.MODELSCOPE_CACHE_DIR,
}
_DEFAULT_LOAD_TIMEOUT: Final = 600
_MAX_LOAD_TIMEOUT: Final = 2_000_000
"""Seconds that fit a 32-bit count of milliseconds."""

# The variables by which `cache.kernels` moves the caches of compilers and drivers to the cache volume.
#
# vLLM and SGLang put DeepGEMM's below their own directory. Left out on purpose: AITER_JIT_DIR and
# FLASHINFER_CUBIN_DIR would hide kernels that come with the image, and in TORCH_EXTENSIONS_DIR older versions
# of PyTorch wait for ever for the lock file of a build that was killed.
#
# `{}` is the directory. Its layout is SGLang's, so that what SGLang has compiled is still found.
_DRIVERS: Final[Mapping[Vendor, Mapping[str, str]]] = {
    Vendor.NVIDIA: {"CUDA_CACHE_PATH": "{}/nv"},
    Vendor.AMD: {"AMD_COMGR_CACHE_DIR": "{}/comgr", "MIOPEN_CUSTOM_CACHE_DIR": "{}/miopen"},
}
_PYTORCH: Final = {
    "TRITON_CACHE_DIR": "{}/triton",
    "TORCHINDUCTOR_CACHE_DIR": "{}/inductor",
    "TILELANG_CACHE_DIR": "{}/tilelang",
    "TVM_FFI_CACHE_DIR": "{}/tvm-ffi",
}
_PYTORCH_ON_NVIDIA: Final = {
    "FLASHINFER_WORKSPACE_BASE": "{}",
    "CUTE_DSL_CACHE_DIR": "{}/cute_dsl",
    "FLASH_ATTENTION_CUTE_DSL_CACHE_ENABLED": "1",
    "FLASH_ATTENTION_CUTE_DSL_CACHE_DIR": "{}/flash-attention",
}
_PYTORCH_FAMILIES: Final[Mapping[Family, Mapping[str, str]]] = {
    Family.VLLM: {"MINFER_FMHA_CACHE_DIR": "{}/fmha"},
    Family.SGLANG: {"SGLANG_JIT_CACHE_DIR": "{}/jit"},
    Family.TGI: {},
    Family.CUSTOM: {"DG_JIT_CACHE_DIR": "{}/deep_gemm"},
}
_KEYED_BY_GPU: Final = frozenset(
    {"TRITON_CACHE_DIR", "TORCHINDUCTOR_CACHE_DIR", "FLASHINFER_WORKSPACE_BASE", "SGLANG_JIT_CACHE_DIR"}
)
"""The caches that are known to keep each kind of GPU apart, as those of vLLM and the drivers do."""


def generic_env(source: ModelSource, storage: Storage) -> dict[str, str]:
    """What an engine of unknown family gets: the settings of the hubs' client libraries."""
    env = dict(source.env)
    if not storage.directory:
        env |= _endpoint_env(source)
    elif source.is_hub:
        env |= {names.ENV_HF_OFFLINE: "1", names.ENV_TRANSFORMERS_OFFLINE: "1"}
        # Code that comes with a model can't be unpacked into a read-only cache.
        env[names.ENV_HF_MODULES_CACHE] = _MODULES_CACHE
        if source.scheme is Scheme.MODELSCOPE:
            env[names.ENV_MODELSCOPE_OFFLINE] = "1"
    if storage.token_file:
        env[names.ENV_HF_TOKEN_PATH] = storage.token_file
    return env | (_HUB_CACHES if storage.cached else {})


def family_env(
    runtime: InferenceRuntime, source: ModelSource, storage: Storage, *, address: str, online: bool
) -> dict[str, str]:
    """What an engine of a known family gets. `online` says that it downloads more than its model."""
    traits = FAMILIES[runtime.spec.family]
    writable = storage.permitted and not storage.read_only
    env = _without(generic_env(source, storage), names.ENV_USE_MODELSCOPE)
    if online and storage.directory:
        env = _without(env, *_OFFLINE, *(() if writable else _HUB_CACHES)) | _endpoint_env(source)
    if (
        source.scheme is Scheme.MODELSCOPE
        and traits.modelscope_variable
        and (online or not storage.directory)
    ):
        env[traits.modelscope_variable] = "true"
    env |= {name: value.format(address=address) for name, value in traits.env.items()}
    if runtime.spec.vendor is not Vendor.CPU:
        env |= traits.accelerator_env
    if writable:
        env |= traits.cache_env
    if traits.load_timeout_variable and (budget := startup_budget(runtime)) > _DEFAULT_LOAD_TIMEOUT:
        env[traits.load_timeout_variable] = str(min(budget, _MAX_LOAD_TIMEOUT))
    return env


def compile_directory(runtime: InferenceRuntime) -> str:
    """Where compiled code is kept. It fits one image and one runtime."""
    key = hashlib.sha256(runtime.spec.container.image.encode(errors="replace")).hexdigest()[:12]
    return f"{names.COMPILE_CACHE_DIR}/{runtime.name}-{key}"


def _endpoint_env(source: ModelSource) -> dict[str, str]:
    if not source.endpoint or not source.is_hub:
        return {}
    if source.scheme is Scheme.HF:
        return {names.ENV_HF_ENDPOINT: source.endpoint}
    url = urlsplit(source.endpoint)
    return {
        names.ENV_MODELSCOPE_ENDPOINT: source.endpoint,
        # Older clients know only this variable, and put https:// before it.
        names.ENV_MODELSCOPE_DOMAIN: url.netloc + url.path.rstrip("/"),
    }


def _without(env: Mapping[str, str], *dropped: str) -> dict[str, str]:
    return {name: value for name, value in env.items() if name not in dropped}


def kernel_env(runtime: InferenceRuntime, directory: str) -> dict[str, str]:
    """The variables for a runtime's engine and vendor; empty if they compile nothing."""
    family, vendor = runtime.spec.family, runtime.spec.vendor
    env: dict[str, str] = {}
    if family in _PYTORCH_FAMILIES:
        env |= {**_PYTORCH, **_PYTORCH_FAMILIES[family]}
        if vendor is Vendor.NVIDIA:
            env |= _PYTORCH_ON_NVIDIA
    if runtime.spec.accelerator.node_selector_in:
        # A Pod can't read its node's labels, so all listed kinds get the same directory.
        env = {name: value for name, value in env.items() if name in _KEYED_BY_GPU}
    env = {**_DRIVERS.get(vendor, {}), **env}
    return {name: value.format(directory) for name, value in env.items()}
