"""No release before 0.11.0 accepts a limited key, or rewrites its line. Each release's own code is run."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from noctaya_cli.models.file.key_file import new_key, with_key
from noctaya_engine import released
from noctaya_kit import Unavailable
from noctaya_parts.commands import ToolMissing
from noctaya_service.keys.key_file import KeyLine

pytestmark = pytest.mark.slow

KEY, OTHER = new_key(), new_key()
LINE = with_key(b"", KEY, KeyLine("app", 60, None, admin=False, models=("qwen3-8b-sql", "chat"))).decode()
PLAIN = f"{OTHER} name=ann\n"
WITH_COMMANDS = ("a277aef9", "b89481d3", "3134a243", "7b2340cf", "dd57bbe9")
REJECT_THE_FILE = ("51f8bdf", "70e6642a")

GATEWAY = """
from importlib import import_module
from pathlib import Path
from noctaya_gateway.errors import GatewayError

module = import_module(given["module"])
File = getattr(module, "KeyFile", None) or module.TokenFile

def accepts(key):
    try:
        module.Authenticator(File(Path("keys"))).check(((b"x-api-key", key.encode()),) if key else ())
    except GatewayError:
        return False
    return True

result = []
for content in given["files"]:
    Path("keys").write_text(content)
    result.append(list(filter(accepts, given["keys"])))
"""
COMMANDS = """
from noctaya_cli.models.file import key_file as module

plain, both = given["plain"].encode(), given["both"].encode()
deployed = {module.digest_of(key.encode()) for key in given["keys"]}
contents = [
    module.merged(b"", set(), both).content,
    module.merged(both, deployed, both).content,
    module.merged(both, deployed, plain).content,
    module.with_key(both, "sk-new", module.KeyLine("bob", None, None, False)),
    module.without_key(both, "ann"),
]
result = [content.decode() for content in contents]
"""


def run_in(commit: str, code: str, folder: Path, **given: object) -> Any:
    try:
        source = released.source(commit)
    except ToolMissing as error:
        raise Unavailable(str(error)) from error
    script = f"import json\ngiven = {given!r}\n{code}\nprint(json.dumps([module.__file__, result]))"
    paths = os.pathsep.join(map(str, (*source.glob("libs/*/src"), source / "services/gateway/src")))
    output = subprocess.check_output(
        [sys.executable, "-c", script], cwd=folder, env=os.environ | {"PYTHONPATH": paths}
    )
    file, result = json.loads(output)
    assert Path(file).is_relative_to(source)
    return result


@pytest.mark.parametrize("commit", [*REJECT_THE_FILE, "5886975e", *WITH_COMMANDS])
def test_its_gateway_accepts_no_part_of_the_line(commit: str, tmp_path: Path) -> None:
    module = "noctaya_gateway.auth" if commit == "51f8bdf" else "noctaya_gateway.keys.authenticator"
    keys = ["", KEY, OTHER, LINE.strip(), *LINE.split()]
    files = [PLAIN, LINE, LINE + PLAIN]
    without, alone, together = run_in(commit, GATEWAY, tmp_path, module=module, keys=keys, files=files)
    assert (without, alone) == ([OTHER], [])
    assert together == ([] if commit in REJECT_THE_FILE else [OTHER])


@pytest.mark.parametrize("commit", WITH_COMMANDS)
def test_its_commands_leave_the_line_out_or_unchanged(commit: str, tmp_path: Path) -> None:
    first, *edited = run_in(commit, COMMANDS, tmp_path, plain=PLAIN, both=PLAIN + LINE, keys=[KEY, OTHER])
    assert first == PLAIN
    for content in edited:
        assert [line for line in content.splitlines(keepends=True) if KEY in line] == [LINE]
