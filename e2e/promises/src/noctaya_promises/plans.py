"""Records what `noctaya run --dry-run` plans for the corpus, and compares two such records.

It reads only what the command prints, so it works with every release that is first on PYTHONPATH.
"""

import json
import os
import re
import shlex
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import chdir
from itertools import pairwise
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final
from unittest.mock import patch

import yaml
from noctaya_cli.main import app
from typer.testing import CliRunner

from noctaya_promises.corpus import Case, read_cases, write_files, write_programs

Record = dict[str, dict[str, Any]]
"""What each name of a case means. It is empty if the case is refused."""
_PLANNED_FLAGS: Final = frozenset(
    {
        *("--model", "--ctx-size", "--parallel", "--kv-unified", "--cache-ram", "--jinja"),
        *("--fit-ctx", "--fit-target", "--n-gpu-layers", "--max-model-len", "--gpu-memory-utilization"),
        *("--kv-cache-memory-bytes", "--slot-prompt-similarity", "PARAMETER num_ctx"),
        *("--kv-unified-per-slot", "--no-cache-idle-slots"),
        *("--scheduling-policy", "--enable-priority-scheduling"),
        *("--default-priority-value", "--disable-priority-preemption"),
    }
)
"""Noctaya may choose these anew in each release, unless the user has written them."""
_TOO_LARGE: Final = re.compile("may not fit|which exceeds|stay in host memory")


def record(case: Case, home: Path) -> Record:
    """Plan a case in an empty folder, which stands for the user's home."""
    folder = home / "noctaya"
    write_files(case, folder)
    write_programs(case, home / "bin")
    variables = {"HOME": str(home), "PATH": str(home / "bin"), "NOCTAYA_HOST_MEMORY": case.ram}
    given = folder / ("models.yaml" if case.text else "models")
    with patch.dict(os.environ, variables, clear=True), chdir(home):
        result = CliRunner().invoke(app, ["run", "--dry-run", str(given)], catch_exceptions=False)
    if result.exit_code:
        return {}
    summary = result.stderr.replace(str(home), "/home/user")
    objects = list(yaml.safe_load_all(result.stdout.replace(str(home), "/home/user")))
    runtimes = {each["metadata"]["name"]: each for each in objects if each["kind"] == "InferenceRuntime"}
    names = {
        each["metadata"]["name"]: _meaning(each, runtimes[each["spec"]["runtime"]["name"]], summary, case)
        for each in objects
        if each["kind"] == "LLMService"
    }
    if case.names_one_card and _exceed_one_card(summary, case):
        names = {name: meaning | {"fits": False} for name, meaning in names.items()}
    return names | {
        alias: names[targets[0]] | {"weights": " or ".join(names[each]["weights"] for each in targets)}
        for alias, targets in _aliases(summary)
    }


def differences(before: Record, now: Record) -> list[str]:
    """List what a release offered and `now` doesn't. A new name, more context or a better fit is no loss."""
    if before and not now:
        return ["it is refused"]
    found = []
    for name, old in before.items():
        if name not in now:
            found.append(f"{name} is gone")
            continue
        new = now[name]
        for aspect, value in old.items():
            is_kept = new[aspect] >= value if aspect in {"fits", "context"} else new[aspect] == value
            if not is_kept:
                found.append(f"{name} has {aspect} {new[aspect]}, not {value}")
    return found


def _meaning(
    service: Mapping[str, Any], runtime: Mapping[str, Any], summary: str, case: Case
) -> dict[str, Any]:
    (weights, notes), *_ = re.findall(rf"(?m)^{service['metadata']['name']}: (.*)\n((?:  .*\n)*)", summary)
    context = re.search(r"context: \D*([\d,]+)", notes)
    variables = runtime["spec"]["container"].get("env", [])
    return {
        "weights": weights.removeprefix("/home/user/noctaya/"),
        "engine": runtime["spec"]["family"],
        "arguments": shlex.join(
            _own_arguments(service["spec"]["runtime"].get("argsOverride", []), case.text)
        ),
        "variables": {each["name"]: each.get("value", "") for each in variables if each["name"] in case.text},
        "context": int(context[1].replace(",", "")) if context else 0,
        "fits": not _TOO_LARGE.search(notes),
    }


def _exceed_one_card(summary: str, case: Case) -> bool:
    """Tell whether the models are to run together in more memory than one card has."""
    together = re.search(r"fit together, in about ([\d.]+) GiB", summary)
    return together is not None and float(together[1]) > case.card


def _own_arguments(words: Sequence[str], text: str) -> Iterator[str]:
    """Leave out the planner's flags with their values. A projector stays, as it is part of the model."""
    planned, is_planned = tuple(flag for flag in _PLANNED_FLAGS if flag not in text), False
    for word in words:
        if word.startswith(("-", "PARAMETER", "SYSTEM", "TEMPLATE", "MESSAGE", "#")):
            is_planned = word in planned or word.rpartition(" ")[0] in planned
        if not is_planned:
            yield word


def _aliases(summary: str) -> Iterator[tuple[str, list[str]]]:
    options = summary.partition("To run these manifests, add ")[2].partition("\n")[0]
    if options.endswith("\N{HORIZONTAL ELLIPSIS}"):
        raise ValueError("this release cuts a long line of options; give the case shorter names")
    for option, value in pairwise(shlex.split(options)):
        if option == "--alias":
            alias, _, targets = value.rpartition("=")
            yield alias, targets.split(",")


def main(path: Path) -> None:
    """Add the cases that the file lacks. Those that it has stay as they were recorded."""
    records = json.loads(path.read_text(encoding="utf-8")) if path.exists() else {}
    for name, case in read_cases().items():
        if name not in records:
            with TemporaryDirectory() as home:
                records[name] = record(case, Path(home).resolve())
    lines = (f"{json.dumps(name)}: {json.dumps(each, ensure_ascii=False)}" for name, each in records.items())
    path.write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]).absolute())
