"""Which services need KEDA's metrics server.

KEDA's operator starts the first replica and stops the last one. Its HorizontalPodAutoscaler keeps the count
between the minimum and the maximum even without a metric. Only a choice between those two needs the metric.
"""


def scales_by_load(*, minimum: int, maximum: int) -> bool:
    """Tell whether the load decides how many replicas an awake service has."""
    return maximum > max(minimum, 1)
