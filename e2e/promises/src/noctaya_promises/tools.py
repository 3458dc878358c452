"""The commands of developers: `./dev` and the modules below tools and e2e."""

import runpy
from collections.abc import Iterator
from pathlib import Path
from typing import Final
from unittest.mock import Mock

from noctaya_scenarios.plugin import pytest_addoption

from .commands import options_of_main

DEV: Final = Path(__file__).parents[4] / "dev"
PACKAGES: Final = ("apiserver", "charts", "cluster", "docs", "engine", "model_hub", "parts")
MAINS: Final = {
    "./dev bench": "noctaya_bench.__main__",
    "./dev demo": "noctaya_demo.__main__",
    "./dev soak": "noctaya_scenarios.soak",
    "noctaya-llamacpp": "noctaya_llamacpp.main",
    **{f"python -m noctaya_{name}": f"noctaya_{name}.__main__" for name in PACKAGES},
}


def offered() -> Iterator[str]:
    dev = runpy.run_path(str(DEV))
    yield from (f"./dev {name}" for name in (*dev["commands"](), *dev["FORMER_NAMES"]))
    for program, module in MAINS.items():
        yield from map(str.strip, options_of_main(program, module))
    parser = Mock()
    pytest_addoption(parser)
    for command in ("./dev e2e", "./dev chaos"):
        for option in parser.getgroup.return_value.addoption.call_args_list:
            for choice in ("", *option.kwargs.get("choices", ())):
                yield f"{command} {option.args[0]} {choice}".strip()
