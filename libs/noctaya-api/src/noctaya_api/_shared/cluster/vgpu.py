"""The node annotation in which HAMi and Volcano's vGPU plugin list the physical GPUs."""

import json


def registered_gpus(text: str, *, volcano: bool) -> list[dict[str, str]]:
    """Each GPU's fields, from JSON or from the comma-separated records of Volcano and of older HAMi.

    Raises ValueError and TypeError.
    """
    if text.startswith("["):
        return [dict(entry) for entry in json.loads(text)]
    fields = (
        ("id", "count", "devmem", "type", "health", "mode")
        if volcano
        else ("id", "count", "devmem", "devcore", "type", "numa", "health", "index", "mode")
    )
    return [dict(zip(fields, record.split(","), strict=False)) for record in text.split(":") if record]
