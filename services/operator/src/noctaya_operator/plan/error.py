"""Why a step of a pass can't be done: the operator refuses it, or the API server does."""

from __future__ import annotations

from typing import Final

from noctaya_api.conditions import StepReason
from pydantic import ValidationError

from noctaya_operator.kube.errors import ApiError
from noctaya_operator.object_names import ObjectRef

MAX_PROBLEMS: Final = 5
"""Problems reported at once; the first few are enough to see what to do."""

BEING_RECREATED: Final = "is being deleted and will be recreated"
"""Follows an object's name in a status. `deploy` of releases up to 0.12 waits longer when it reads this."""


class PlanError(Exception):
    """A service can't be turned into objects; nothing is written for it.

    `reason` is the step of the status vocabulary, the message tells the user what to change. Trying again
    helps only after the service, a runtime or the operator's settings changed.
    """

    def __init__(self, reason: StepReason, message: str) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message


class BeingRecreated(PlanError):
    """An object has to go before it can be made again. No revision is at fault."""


class KedaAbsent(PlanError):
    """The cluster has no KEDA. The `ready` replicas of the `runtime` still serve."""

    def __init__(self, *, ready: int, runtime: str) -> None:
        remedy = "install KEDA, and the service recovers automatically"
        message = f"the cluster has no kind ScaledObject (keda.sh/v1alpha1): {remedy}"
        super().__init__(StepReason.AUTOSCALING_UNAVAILABLE, message)
        self.ready = ready
        self.runtime = runtime


class StepFailed(Exception):
    """The API server refused or failed a step of a pass."""

    def __init__(self, reason: StepReason, ref: ObjectRef, error: ApiError) -> None:
        super().__init__(f"{ref}: {error.message}")
        self.reason = reason
        self.error = error


def explain(error: ValidationError) -> str:
    """One sentence with the path and the fault of each problem. Values are not repeated."""
    problems = []
    for item in error.errors(include_url=False, include_input=False, include_context=False):
        path = ".".join(map(str, item["loc"]))
        fault = item["msg"].removeprefix("Value error, ")
        problems.append(f"{path}: {fault}" if path else fault)
    more = len(problems) - MAX_PROBLEMS
    return "; ".join(problems[:MAX_PROBLEMS]) + (f"; and {more} more" if more > 0 else "")
