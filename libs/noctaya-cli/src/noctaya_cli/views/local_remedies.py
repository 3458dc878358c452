"""Advice on the reasons that a service of `noctaya run` can have, where a cluster's would not fit."""

from typing import Final

from noctaya_api.conditions import ObservationReason, StepReason

from noctaya_cli.views.remedies import CommandReason, Remedy

REPLICA_FAILED: Final = "ReplicaFailed"
RUN_UNRESPONSIVE: Final = "RunUnresponsive"

LOCAL_REMEDIES: Final[dict[str, Remedy]] = {
    REPLICA_FAILED: Remedy(
        "The engine keeps exiting, or can't be started.",
        "Correct the engine's error. An edited file takes effect when you save it, and "
        "`noctaya stop SERVICE` ends the pause between two starts.",
    ),
    RUN_UNRESPONSIVE: Remedy(
        "No request reaches a model. The process that takes requests is frozen, or the machine is "
        "overloaded.",
        "Wait: the run restarts that process after about a minute. The engines keep running.",
    ),
    ObservationReason.START_FAILED: Remedy(
        "The last start failed. The next request tries again.",
        "Correct the engine's error. An edited file takes effect when you save it.",
    ),
    ObservationReason.ENGINE_UNRESPONSIVE: Remedy(
        "The engine runs, but does not answer.",
        "The run replaces the engine after about a minute, unless its manifest lacks `health.liveness`. "
        "`noctaya stop SERVICE --now` ends it at once.",
    ),
    ObservationReason.STREAM_SILENT: Remedy(
        "The engine passes its health checks, but sends nothing. It may be very slow, or stuck.",
        "Read `noctaya logs SERVICE`. `endpoint.stallTimeout` ends such answers, and "
        "`noctaya stop SERVICE --now` ends them at once.",
    ),
    StepReason.PREWARM_FAILED: Remedy(
        "The download failed, so the model can't start.",
        "Fix the cause in the message, such as a missing HF_TOKEN or a full disk. A download resumes where "
        "it stopped.",
    ),
    CommandReason.QUEUE_FULL: Remedy(
        "Too many requests are waiting or running, so further requests get 429 `queue_full`.",
        "Send fewer requests at once, or start the run with `--gateway-env NOCTAYA_MAX_QUEUE=N`. A manifest "
        "sets that limit in `endpoint.maxQueue`.",
    ),
    CommandReason.KEY_FILE_UNREADABLE: Remedy(
        "The model's API keys or the engine's key can't be read, so requests get 503.",
        "Check that the key file exists and has a key. It takes effect when you save it.",
    ),
    CommandReason.KEY_FILE_MALFORMED: Remedy(
        "A line of the key file is invalid. Its key may be ignored or have other limits.",
        "Correct the line and save the file; `noctaya run` has printed its number.",
    ),
}
