"""Models and nodes for the tests of `noctaya deploy`."""

from typing import Any

from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_cli.manifests.runtimes import runtime_manifest
from noctaya_service.weights.listing import ListedFile, ModelListing

Object = dict[str, Any]
GIB = 1 << 30
TEMPLATE = '{% if tools %}<tool_call>{"name": ..., "arguments": ...}</tool_call>{% endif %}'
TOOLS = ["--enable-auto-tool-choice", "--tool-call-parser", "hermes"]
"""What vLLM needs for that template."""
POLICY = ["--scheduling-policy", "priority"]
NAMES = ["--served-model-name", "qwen3-8b", "Qwen/Qwen3-8B"]


def config(layers: int, heads: int, kv_heads: int, width: int, context: int, **more: Any) -> Object:
    return {
        "architectures": ["SomeForCausalLM"],
        "num_hidden_layers": layers,
        "num_attention_heads": heads,
        "num_key_value_heads": kv_heads,
        "hidden_size": width,
        "max_position_embeddings": context,
        "torch_dtype": "bfloat16",
        **more,
    }


QWEN3_8B = config(36, 32, 8, 4096, 40_960, head_dim=128, sliding_window=None, use_sliding_window=False)
QWEN3_8B_BYTES = 16_381_470_720
LLAMA_8B = config(32, 32, 8, 4096, 131_072)
LLAMA_8B_BYTES = 16_060_522_496
LLAMA_70B = config(80, 64, 8, 8192, 131_072)
LLAMA_70B_BYTES = 141_107_412_992
QWEN3_GGUF: Object = {
    "general.architecture": "qwen3",
    "qwen3.block_count": 36,
    "qwen3.context_length": 40_960,
    "qwen3.embedding_length": 4096,
    "qwen3.attention.head_count": 32,
    "qwen3.attention.head_count_kv": 8,
}


def files(sizes: dict[str, int]) -> tuple[ListedFile, ...]:
    return tuple(ListedFile(path=path, size=size) for path, size in sizes.items())


def checkpoint(settings: Object = QWEN3_8B, size: int = QWEN3_8B_BYTES) -> ModelListing:
    listed = files({"config.json": 700, "tokenizer.json": 11_000_000, "model.safetensors": size})
    return ModelListing(
        source="hf://org/model", revision="0" * 40, files=listed, config=settings, chat_template=TEMPLATE
    )


def gguf(size: int = 5 * GIB, name: str = "model-Q4_K_M.gguf", **more: Any) -> ModelListing:
    fields = {
        "files": files({name: size}),
        "model_file": name,
        "gguf": QWEN3_GGUF,
        "gguf_chat_template": TEMPLATE,
        **more,
    }
    return ModelListing(source="hf://org/model", revision="0" * 40, **fields)


def node(name: str = "cpu", *, ram: str = "64Gi", labels: Object | None = None, **more: Any) -> Object:
    allocatable = {"cpu": "16", "memory": ram, **more.pop("resources", {})}
    return {
        "metadata": {"name": name, "labels": labels or {}},
        "spec": more,
        "status": {"allocatable": allocatable},
    }


def gpu_node(
    product: str = "NVIDIA-A10", mib: int = 23_028, count: int = 1, *, driver: str = "580", **more: Any
) -> Object:
    labels = {"nvidia.com/gpu.product": product, "nvidia.com/gpu.memory": str(mib)}
    labels |= {"nvidia.com/cuda.driver-version.major": driver} if driver else {}
    labels |= more.pop("labels", {})
    return node(product.lower(), labels=labels, resources={"nvidia.com/gpu": str(count)}, **more)


def runtime(
    name: str, family: Family = Family.VLLM, *, args: tuple[str, ...] = (), **container: Any
) -> Object:
    """The family's example, without a context length of its own."""
    manifest = runtime_manifest(family)
    manifest["metadata"]["name"] = name
    own = manifest["spec"]["container"]
    own["args"] = [*(word for word in own["args"] if word not in {"--max-model-len", "auto"}), *args]
    own.update(container)
    return manifest
