"""A client's request, and what came of it."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass

from noctaya_operator.kube.objects import Object

from world.kubernetes.state import Pod
from world.outside import Adapter


@dataclass(frozen=True)
class Answer:
    status: int
    """0 if the connection failed, or the client gave up."""
    text: str
    seconds: float
    pod: Pod | None = None
    """The replica that answered."""
    source: str = ""
    """Where the weights that answered are from."""
    commit: str = ""
    adapters: tuple[Adapter, ...] = ()
    """Those that were applied."""

    @property
    def ok(self) -> bool:
        return self.pod is not None

    @property
    def code(self) -> str:
        """That of a gateway's error; empty for any other answer."""
        found = re.search(r'"code":"(\w+)"', self.text)
        return found[1] if found else ""

    @property
    def image(self) -> str:
        return self.pod.image if self.pod else ""

    def __repr__(self) -> str:
        applied = "".join(f" with training {each.training} of {each.source}" for each in self.adapters)
        what = f"{self.source}{applied} on {self.image}" if self.ok else self.text.strip()[:300]
        return f"{self.status} after {self.seconds:.0f} s: {what}"


def origin_in(body: bytes) -> Object | None:
    """Read who has given a whole answer. A stream says so in its last event."""
    events = re.findall(rb"^data: ({.*})$", body, re.MULTILINE)
    if not (events or body.startswith(b"{")):
        return None
    return json.loads(events[-1] if events else body).get("origin")
