"""`noctaya run` prints what the real gateway logs about key files."""

import signal

import pytest
from noctaya_cli.local.directory.runs import read_run
from noctaya_kit import eventually

from .running import Run

GATEWAY = """
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMGateway
metadata: {name: all}
spec: {authentication: {secretRef: {name: keys, key: api-keys}}}
"""
KEY = "sk-0123456789abcdef"


@pytest.mark.slow
@pytest.mark.parametrize("services", [["one"], ["one", "two"]], ids=["one", "several"])
async def test_mistakes_in_a_key_file_reach_the_terminal(run: Run, services: list[str]) -> None:
    def write(content: str) -> None:
        (draft := run.directory / "draft").write_text(content)
        draft.replace(run.directory / "api-keys")

    def marked() -> set[tuple[bool, bool]]:
        """Whether other commands find each service's file malformed, and whether unreadable."""
        runs = filter(None, map(read_run, run.directory.glob("noctaya/run-*")))
        found = (service for each in runs for service in each.state.services)
        return {(each.malformed_keys, bool(each.unreadable_keys)) for each in found}

    for name in services:
        run.add(name)
    run.manifests += GATEWAY
    write("tiny\n")
    await run.start("--secret", f"keys={run.directory}")
    await eventually(lambda: "shorter than 16 characters" in run.output)
    for content, said, marks in (
        (f"{KEY} rmp=3", "mistake in", (True, False)),
        ("", "holds no key", (False, True)),
        (KEY, "can be read again", (False, False)),
    ):
        write(content)
        await eventually(lambda said=said, marks=marks: said in run.output and marked() == {marks})
    assert run.end(signal.SIGTERM) == 0
    assert [run.output.count(said) for said in ("shorter than", "mistake in", KEY)] == [1, 1, 0]
