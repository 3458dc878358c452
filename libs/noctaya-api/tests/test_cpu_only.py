"""The lines by which llama.cpp and Ollama show that they serve from the CPU."""

import pytest
from noctaya_core.engine.cpu_only import cpu_only_line
from noctaya_core.engine.errors import MAX_LOG

NO_CUDA = "ggml_cuda_init: failed to initialize CUDA: unknown error"
NO_ROCM = "ggml_cuda_init: failed to initialize ROCm: no ROCm-capable device is detected"
NO_VULKAN = "ggml_vulkan: No devices found."
IGNORED = "warning: no usable GPU found, --gpu-layers option will be ignored"
CPU = "- CPU : Some Processor (24102 MiB, 24102 MiB free)"
LISTS_CPU = (
    "0.00.009.794 I device_info:\n0.00.009.852 I   - CPU     : Some Processor (24102 MiB, 24102 MiB free)"
)
LISTS_CARD = "0.00.009.800 I   - Vulkan0 : Some Card (8192 MiB, 8000 MiB free)"
IN_RAM = "load_tensors:   CPU_Mapped model buffer size =   136.40 MiB"
PINNED = "load_tensors:    CUDA_Host model buffer size =    28.69 MiB"
ON_CARD = "load_tensors:        CUDA0 model buffer size =  4403.49 MiB"
NO_LAYERS = "load_tensors: offloaded 0/33 layers to GPU"
ALL_LAYERS = "llm_load_tensors: offloaded 33/33 layers to GPU"
OLLAMA = "time=2026-02-26T04:45:48.892-05:00 level=INFO source=types.go:60 "
COMPUTES_ON_CPU = 'msg="inference compute" id=cpu library=cpu compute="" name=cpu'
COMPUTES_ON_CARD = OLLAMA + 'msg="inference compute" id=GPU-1a filter_id="" library=CUDA compute=8.9'
WEIGHTS = OLLAMA + 'msg="model weights" device={} size="1.9 GiB"'


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ([f"0.00.001.000 E {NO_CUDA}", IGNORED, LISTS_CPU], NO_CUDA),
        ([NO_CUDA], NO_CUDA),
        ([IGNORED, NO_ROCM, IN_RAM], NO_ROCM),
        ([NO_VULKAN, LISTS_CPU], NO_VULKAN),
        ([IGNORED, IN_RAM], IGNORED),
        pytest.param([LISTS_CPU], CPU, id="a library that can't be loaded causes no error"),
        ([IN_RAM], "load_tensors: CPU_Mapped model buffer size = 136.40 MiB"),
        ([LISTS_CARD, NO_LAYERS, PINNED, IN_RAM], NO_LAYERS),
        pytest.param([COMPUTES_ON_CARD, NO_CUDA, ALL_LAYERS, IN_RAM], NO_CUDA, id="layers on no GPU"),
        ([OLLAMA + COMPUTES_ON_CPU], COMPUTES_ON_CPU),
        ([COMPUTES_ON_CARD, WEIGHTS.format("CPU")], 'msg="model weights" device=CPU size="1.9 GiB"'),
    ],
)
def test_the_line_with_the_cause_is_found(lines: list[str], expected: str) -> None:
    assert cpu_only_line("\n".join(lines)) == expected


@pytest.mark.parametrize(
    "lines",
    [
        [],
        ["INFO 01-01 00:00:00 [api_server.py:1] Starting vLLM"],
        [IN_RAM, ON_CARD],
        pytest.param([NO_CUDA, LISTS_CARD, LISTS_CPU], id="Vulkan after CUDA"),
        pytest.param([ON_CARD, NO_LAYERS, IN_RAM], id="only a draft model on the CPU"),
        [COMPUTES_ON_CARD],
        [WEIGHTS.format("CUDA0"), WEIGHTS.format("CPU")],
        pytest.param(["x\n" * MAX_LOG, NO_CUDA], id="long after the start"),
    ],
)
def test_a_card_in_use_or_silence_gives_no_line(lines: list[str]) -> None:
    assert cpu_only_line("\n".join(lines)) == ""
