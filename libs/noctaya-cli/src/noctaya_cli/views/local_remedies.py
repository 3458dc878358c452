"""The remedies that differ on one machine, or exist only there."""

from typing import Final

from noctaya_api.conditions import FallbackReason, ObservationReason, StepReason

from noctaya_cli.views.remedies import (
    INCOMPLETE_FILES,
    REMEDIES,
    REPLICA_FAILED,
    RUN_UNRESPONSIVE,
    CommandReason,
    Remedy,
)

_REMOTE_FIELDS: Final = "`url`, `model` and the key in `keyFile` (`keyRef` in a manifest)"

LOCAL_REMEDIES: Final[dict[str, Remedy]] = {
    ObservationReason.UPDATE_FAILED: Remedy(
        "The edited model did not start or did not answer, so its previous settings are running.",
        "Correct the edit or undo it, since the next run has no previous settings. "
        "`noctaya logs SERVICE --failed` shows the output of an engine that crashed.",
    ),
    INCOMPLETE_FILES: Remedy(
        "A file of the model is missing or incomplete, so no engine is started.",
        "Finish the copy, put the file back, or name another `source`. The run notices it by itself.",
    ),
    REPLICA_FAILED: Remedy(
        "The engine keeps exiting, or can't be started.",
        "Correct the engine's error. An edited file takes effect when you save it, and "
        "`noctaya stop SERVICE` ends the pause between two starts.",
    ),
    FallbackReason.IGNORED: Remedy(
        "The model's fallback is not served, so requests wait for the model itself.",
        "Correct the fallback's entry, or name another model. `noctaya list` says why a model is left out.",
    ),
    CommandReason.RUNS_ON_CPU: Remedy(
        "The engine could not use the GPU when it started, so its answers are slow.",
        "Check the GPU's driver. After a suspend, NVIDIA's may need `sudo rmmod nvidia_uvm && sudo modprobe "
        "nvidia_uvm`, or a reboot. Then run `noctaya stop SERVICE`, so that the next request starts the "
        "engine again.",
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
    ObservationReason.ENGINE_SILENT: Remedy(
        REMEDIES[ObservationReason.ENGINE_SILENT].meaning,
        "Read `noctaya logs SERVICE`. The run replaces a stuck engine, unless it is a `command` or its "
        "manifest lacks `endpoint.stallTimeout`. `noctaya stop SERVICE --now` ends it at once.",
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
    ObservationReason.KEY_FILE_UNREADABLE: Remedy(
        "The model's API keys, the engine's key or a provider's key can't be read, so requests get 503.",
        "Check that the key file exists and has a key. It takes effect when you save it. A remote model "
        "names its file in `keyFile` (`keyRef` in a manifest).",
    ),
    CommandReason.REMOTE_FAILED: Remedy(
        REMEDIES[CommandReason.REMOTE_FAILED].meaning, f"Check {_REMOTE_FIELDS}, and the provider's status."
    ),
    CommandReason.FALLBACK_FAILED: Remedy(
        REMEDIES[CommandReason.FALLBACK_FAILED].meaning,
        f"For a remote model, check {_REMOTE_FIELDS}. For a model of your own, look at its own problems.",
    ),
    CommandReason.KEY_FILE_MALFORMED: Remedy(
        "A line of the key file is invalid. Its key may be ignored or have other limits.",
        "Correct the line and save the file; `noctaya run` has printed its number.",
    ),
}
