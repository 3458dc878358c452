"""The verdict of `noctaya check` on an H100 in a Pod, where only the log shows the model's place.

The card's line is from a published log of RamaLama, and Llama 3 70B on an H100 from ollama/ollama#5494.
The sizes of the buffers and plans are made up, and so is the rest of SGLang's line.
"""

import pytest
from noctaya_api import names

from ..test_check_verdicts import ON_CPU, loaded
from .test_check import Check, Rented, check, cluster, said  # noqa: F401 - fixtures

# ruff: noqa: F811 - the fixtures are imported
H100 = "llama_model_load_from_file_impl: using device CUDA0 (NVIDIA H100 80GB HBM3) - 80565 MiB free\n"
HALF_IN_RAM = '{"size": 140000000000, "memory": 150000000000, "deviceMemory": 80000000000}'


@pytest.mark.parametrize(
    ("log", "plan", "expected"),
    [
        (H100 + loaded("81/81", "CUDA0", 37547), "", "✔ accelerator"),
        (H100 + loaded("40/81", "CUDA0", 66000), HALF_IN_RAM, "✔ accelerator"),
        (H100 + loaded("1/81", "CUDA0", 822), HALF_IN_RAM, "accelerator failed: only 1 of 81 layers"),
        (H100 + loaded("40/81", "CUDA0", 66000), "no JSON", "accelerator failed: only 40 of 81 layers"),
        (ON_CPU, "", "accelerator failed: the engine runs on the CPU"),
        (H100, "", "accelerator not checked"),
        ("server_args={'device': 'cuda', 'tp_size': 1}", "", "✔ accelerator"),
    ],
)
def test_an_h100_in_a_pod(cluster: Rented, check: Check, log: str, plan: str, expected: str) -> None:
    cluster.said = log
    cluster.service["metadata"].setdefault("annotations", {})[names.ANNOTATION_DESCRIPTION] = plan
    assert expected in said(check("--yes"))
