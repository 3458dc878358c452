"""The released names of moved modules give the modules themselves, and only other people's code uses them."""

import pkgutil
import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest
from noctaya_api._forwards import MOVED

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize(("old", "new"), MOVED.items())
def test_an_old_name_gives_the_same_module(old: str, new: str) -> None:
    inner = pkgutil.walk_packages(getattr(import_module(new), "__path__", []), f"{new}.")
    for name in (new, *(info.name for info in inner)):
        module = import_module(name.replace(new, old, 1))
        assert module is import_module(name)
        assert module.__spec__ is not None
        assert module.__spec__.name == name


@pytest.mark.parametrize(
    "statement",
    [
        "import noctaya_api.turns.rules; decide = noctaya_api.turns.rules.decide",
        "import noctaya_api.turns.rules as rules; decide = rules.decide",
        "from noctaya_api import turns; decide = turns.decide",
        "from noctaya_api.turns.rules import decide",
        "from noctaya_api.turns import *",
        "decide = noctaya_api.turns.decide",
    ],
)
def test_each_form_of_import_loads_the_module_on_first_use(statement: str) -> None:
    lines = [
        "import sys, noctaya_api",
        "assert not {'noctaya_core', 'noctaya_service'} & set(sys.modules)",
        statement,
        "assert decide is sys.modules['noctaya_core.turns.rules'].decide",
    ]
    subprocess.run([sys.executable, "-W", "error", "-c", "\n".join(lines)], check=True)


@pytest.mark.parametrize("name", ["noctaya_api.turnstile", "noctaya_api.turns.missing"])
def test_a_module_that_never_existed_is_missing_under_the_name_asked_for(name: str) -> None:
    with pytest.raises(ModuleNotFoundError, match=name):
        import_module(name)


def test_our_own_code_imports_the_new_names() -> None:
    """The import linter can't follow an old name, so such an import would escape its rules."""
    moved = "|".join(name.removeprefix("noctaya_api.") for name in MOVED)
    old_import = re.compile(rf"(from|import) noctaya_api(\.| import (\([^)]*|[\w, ]*))\b({moved})\b")
    files = [
        file for folder in ("libs", "services", "e2e", "tools") for file in (ROOT / folder).rglob("*.py")
    ]
    users = [file for file in files if old_import.search(file.read_text(encoding="utf-8"))]
    assert users == [Path(__file__)]
