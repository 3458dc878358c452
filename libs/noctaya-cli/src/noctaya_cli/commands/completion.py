"""Service names for shell completion. It never fails aloud, and does not wait long for a cluster."""

from __future__ import annotations

import contextlib
import os
import re
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import typer

from noctaya_cli.text.naming import NotAName, service_name
from noctaya_cli.views.objects import key_of

CLUSTER_TIMEOUT: Final = 2.0
_TAKE_VARIANTS: Final = ("chat", "explain")
_PLAIN_WORD: Final = re.compile(r"\w[\w.-]*", re.ASCII)


def service_names(context: typer.Context, incomplete: str) -> list[str]:
    """The names that begin with `incomplete`, in the places that the options so far allow."""
    from noctaya_cli.local.directory.runs import read_runs  # noqa: PLC0415 - `--help` does without pydantic
    from noctaya_cli.views.variants import variants_of  # noqa: PLC0415

    options, found = context.params, list[Mapping[str, Any]]()
    only_local = options.get("local") or options.get("run")
    if only_local or not any(options.get(each) for each in ("namespace", "kubeconfig", "context")):
        with contextlib.suppress(OSError):
            runs = [run for run in read_runs() if run.live or context.info_name == "logs"]
            found += [service.object for run in runs for service in run.state.services]
    if not only_local:
        # Credential plugins and the client's logger would write into the line that is being edited.
        with open(os.devnull, "w") as nowhere, contextlib.redirect_stderr(nowhere):  # noqa: PTH123
            asking = threading.Thread(target=_ask_cluster, args=(options, found), daemon=True)
            asking.start()
            asking.join(CLUSTER_TIMEOUT)
    services = list(found)
    names = set(filter(_is_name, (key_of(each)[1] for each in services)))
    if context.info_name in _TAKE_VARIANTS:
        variants = (variant.name for each in services for variant in variants_of(each))
        names.update(filter(_PLAIN_WORD.fullmatch, variants))
    return sorted(name for name in names if name.startswith(incomplete))


def _ask_cluster(options: Mapping[str, Any], found: list[Mapping[str, Any]]) -> None:
    from noctaya_cli.cluster.access import connect, services_path  # noqa: PLC0415

    with contextlib.suppress(Exception):
        file = options.get("kubeconfig")
        cluster = connect(Path(file).expanduser() if file else None, options.get("context"))
        found += cluster.items(services_path(options.get("namespace") or cluster.namespace))


def _is_name(text: str) -> bool:
    """A shell evaluates what it is given, so only valid names are passed on."""
    try:
        return service_name(text) == text
    except NotAName:
        return False
