"""A model's files and configuration, as the prewarm agent lists them."""

import atexit
import json
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from typing import Any, Final

from noctaya_service.weights.listing import ModelListing
from pydantic import ValidationError

from noctaya_cli.errors import ModelUnavailable

AGENT_COMMAND: Final = (sys.executable, "-P", "-m", "noctaya_prewarm")
"""Runs the agent. `-P` keeps modules in the current directory, such as a model's own code, off the path."""
_TIMEOUT: Final = 180.0
_DEFAULTS: Final = {"NOCTAYA_PREWARM_RETRY_LIMIT": "10s"}
"""Someone waits at a terminal."""


def inspect_model(
    uri: str,
    *,
    include: Sequence[str] = (),
    exclude: Sequence[str] = (),
    environment: Mapping[str, str] | None = None,
    arguments: Sequence[str] = (),
) -> ModelListing:
    """List an hf://, modelscope:// or s3:// model without downloading its weights. Raises ModelUnavailable.

    `environment` is added to this process's variables: HF_TOKEN or NOCTAYA_PREWARM_ENDPOINT, for example.
    `arguments` go to the agent.
    """
    command = [*AGENT_COMMAND, "inspect", f"--source={uri}", *arguments]
    command += [f"--include={pattern}" for pattern in include]
    command += [f"--exclude={pattern}" for pattern in exclude]
    variables = {**_DEFAULTS, **os.environ, **(environment or {})}
    variables["NOCTAYA_PREWARM_TERMINATION_LOG"] = os.devnull
    variables["NOCTAYA_PREWARM_LOG_LEVEL"] = "error"
    try:
        done = _run(command, variables)
    except subprocess.TimeoutExpired:
        raise ModelUnavailable("DeadlineExceeded", f"{uri} was not listed within {_TIMEOUT:g} s") from None
    except (OSError, ValueError) as error:
        raise ModelUnavailable("Failed", f"the prewarm agent can't be started: {error}") from error
    if done.returncode:
        raise agent_failure(done.stderr.decode(errors="replace"), code=done.returncode)
    try:
        return ModelListing.model_validate_json(done.stdout)
    except ValidationError as error:
        raise ModelUnavailable("Failed", f"the prewarm agent printed no listing of {uri}") from error


def _run(command: Sequence[str], variables: Mapping[str, str]) -> subprocess.CompletedProcess[bytes]:
    """Like `subprocess.run`, but the agent also ends if this process does while a thread waits here."""
    with subprocess.Popen(  # noqa: S603  our own module, without a shell
        command, env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE
    ) as agent:
        atexit.register(agent.kill)
        try:
            output, log = agent.communicate(timeout=_TIMEOUT)
        finally:
            agent.kill()
            atexit.unregister(agent.kill)
    return subprocess.CompletedProcess(command, agent.returncode, output, log)


def agent_failure(log: str, *, code: int) -> ModelUnavailable:
    """The failure in the log of an agent that exited with `code`."""
    if conclusion := _conclusion(log):
        return ModelUnavailable(str(conclusion["reason"]), str(conclusion["msg"]))
    last_line = log.strip().rpartition("\n")[2].strip()
    said = f": {last_line[:500]}" if last_line else ""
    return ModelUnavailable("Failed", f"the prewarm agent exited with code {code}{said}")


def agent_notes(log: str) -> list[str]:
    """List what the user should know besides, from the log of an agent that has ended well."""
    return list(_conclusion(log).get("notes", ()))


def _conclusion(log: str) -> dict[str, Any]:
    """Find the record with which the agent has ended; empty if it has logged none."""
    for line in reversed(log.split("\n")):
        try:
            record = json.loads(line)
        except ValueError:
            continue
        if isinstance(record, dict) and "reason" in record and "msg" in record:
            return record
    return {}
