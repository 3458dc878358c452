"""P17: a long chat to a variant with parameters, beside the same chat to its model."""

from __future__ import annotations

import json
from statistics import median
from typing import Final

from ..figures import Round, paired_ratio, written
from ..lab import Lab
from ..peers import start_gateway, start_nginx
from .json_requests import load

CHAT_BYTES: Final = 100_000
VARIANT: Final = {"name": "fast", "defaults": {"think": False, "top_p": 0.8}, "overrides": {"temperature": 0}}
NAMES: Final = {"fast": "the variant", "base": "its model", "plain": "a model without variants"}


def long_chat(model: str) -> bytes:
    text = 'A line of an earlier turn, with a "quotation" and some further words in it.\n' * 12
    turn = [{"role": role, "content": text} for role in ("user", "assistant")]
    messages = turn * round(CHAT_BYTES / len(json.dumps(turn)))
    return json.dumps({"messages": messages, "model": model, "temperature": 1}).encode()


def cost(lab: Lab) -> None:
    backend, folder = start_nginx(lab), lab.folder / "services"
    folder.mkdir()
    for name, table in (("base", {"engine": "vllm", "variants": [VARIANT]}), ("plain", None)):
        address = f"127.0.0.1:{backend.port}"
        document = {"name": name, "models": [name], "backendEndpoints": address, "variants": table}
        (folder / f"{name}.json").write_text(json.dumps(document))
    gateway = start_gateway(lab, backend, NOCTAYA_SERVICES_DIR=str(folder))
    results: dict[str, list[Round]] = {name: [] for name in NAMES}
    for name in NAMES:
        load(lab, gateway, connections=8, seconds=1, body=long_chat(name))
    for name in list(NAMES) * lab.pick(quick=3, full=9):
        results[name].append(load(lab, gateway, connections=8, seconds=1, body=long_chat(name)))
    lab.finding.columns = ("the request names", "CPU a request")
    for name, rounds in results.items():
        lab.finding.rows.append((NAMES[name], f"{written(median(each['cpu_us'] for each in rounds))} µs"))
    ratio = paired_ratio(results["fast"], results["base"], "cpu_us")
    lab.at_most("CPU for a chat of 100 kB to a variant <= 1.5 x its model", ratio, 1.5, "x")
    lab.expect_none(
        "no error", sum(each["errors"] for rounds in results.values() for each in rounds), "errors"
    )
