"""The advice for a service that can't scale out, as `deploy`, `doctor` and `explain` give it."""

from typing import Final

WITHOUT_METRIC: Final = (
    "Only scaling by load needs KEDA's metrics server; `noctaya doctor` checks it. "
    "To do without that server, set `spec.scaling.max` (`maxReplicas`) to 1, "
    "or to the same number as the minimum."
)
