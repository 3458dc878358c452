"""Makes two residents of a run swap although they fit together."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Final

from noctaya_api._shared.standby.messages import Policy

from noctaya_cli.cluster.access import ClusterError
from noctaya_cli.control.interface import Control
from noctaya_cli.control.local import INTERVAL, LocalControl
from noctaya_cli.local.request_files import RequestFiles
from noctaya_cli.local.runs import RunState
from noctaya_cli.local.supervision import CHECK_SLEEP_AFTER, POLICY_DELAY, policy_file

TIMEOUT: Final = 30.0
"""Seconds in which a run follows the request."""


@contextmanager
def swapping(control: Control, pair: Sequence[str]) -> Iterator[dict[str, float]]:
    """Let each of the pair take its device whole. Raises ClusterError.

    Gives the idle seconds until each one's standby; nothing where devices are whole anyway.
    """
    state = control.state() if isinstance(control, LocalControl) else None
    if not isinstance(control, LocalControl) or state is None or not state.memory:
        yield {}
        return
    if names := in_the_way(state, pair):
        stops = " and ".join(
            control.target.hint(f"`noctaya stop {name} -n {namespace}`") for namespace, name in names
        )
        raise ClusterError(
            f"the check needs the device alone, and a model without standby is on it; {stops} frees it"
        )
    with ExitStack() as stack:
        try:
            for name in pair:
                stack.enter_context(RequestFiles(control.run.directory, name).ask_whole_device())
            idle = {name: _policy_without_size(control, name).sleep_after for name in pair}
        except OSError as error:
            raise ClusterError(f"can't use {control.run.directory}: {error.strerror or error}") from error
        time.sleep(POLICY_DELAY)
        yield idle


def in_the_way(state: RunState, pair: Sequence[str]) -> list[tuple[str, str]]:
    """Namespace and name of the services without standby on a device which the pair has, or can't avoid."""
    plain = {each.name for each in state.services if not each.view.standby_period}
    devices = [{each.service for each in device.holders} for device in state.memory[:-1] or state.memory]
    needed = [names for names in devices if names & {*pair}]
    if not needed and all(names & plain for names in devices):
        needed = devices[:1]
    blockers = plain & set[str]().union(*needed)
    return [(each.namespace, each.name) for each in state.services if each.name in blockers]


def _policy_without_size(control: LocalControl, name: str) -> Policy:
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        policy = Policy.model_validate_json(policy_file(control.run.directory, name).read_bytes())
        if not policy.size and policy.sleep_after <= CHECK_SLEEP_AFTER:
            return policy
        time.sleep(INTERVAL)
    raise ClusterError(f"the run did not give {name} a whole device within {TIMEOUT:g} s")
