"""The memory that llama-server reports in its log, at verbosity 4."""

import re
from collections import Counter

_BUFFER = re.compile(r"(\w+) buffer size = +([\d.]+) MiB")


def logged_buffers(log: str, model: str) -> Counter[str]:
    """Bytes by kind (model, KV, RS, output, compute) of the last start; empty until that is complete.

    `log` is the output of `noctaya run --logs`.
    """
    lines = "\n".join(re.findall(rf"^\S+ {re.escape(model)}-\d+: (.*)", log, re.MULTILINE))
    start = lines.rpartition("loaded meta data")[2]  # the load before it only measures
    loading, loaded, _ = start.partition("new slot")
    sizes: Counter[str] = Counter()
    for kind, mebibytes in _BUFFER.findall(loading) if loaded else ():
        sizes[kind] += int(float(mebibytes) * 2**20)
    return sizes
