"""What each condition reason means and what to do about it.

One table serves `noctaya explain`, `noctaya status` and the generated page on troubleshooting.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from noctaya_api import names
from noctaya_api.conditions import (
    FallbackReason,
    KeepReason,
    ObservationReason,
    ProtectionReason,
    Reason,
    SettingsReason,
    StepReason,
    WaitCause,
)

from noctaya_cli.text import scale_out


class CommandReason(StrEnum):
    """What `noctaya` finds itself, asking gateways, scalers and the cluster; no condition has these."""

    QUEUE_FULL = "QueueFull"
    KEDA_NOT_LISTENING = "KedaNotListening"
    CERTIFICATE = "CertificateUnusable"
    NOT_AT_GATEWAY = "NotAtGateway"
    NAME_LEADS_NOWHERE = "NameLeadsNowhere"
    KEY_FILE_MALFORMED = "KeyFileMalformed"
    TURN_STALLED = "TurnStalled"
    ENGINE_FAILED = "EngineFailed"
    RUNS_ON_CPU = "RunsOnCpu"
    NOT_RECONCILED = "NotReconciled"
    REMOTE_FAILED = "RemoteFailed"
    REMOTE_REFUSED = "RemoteRefused"
    FALLBACK_FAILED = "FallbackFailed"
    PART_DOWN = "PartDown"


QUEUE_FULL: Final = CommandReason.QUEUE_FULL
KEDA_NOT_LISTENING: Final = CommandReason.KEDA_NOT_LISTENING
CERTIFICATE: Final = CommandReason.CERTIFICATE
NOT_AT_GATEWAY: Final = CommandReason.NOT_AT_GATEWAY
NAME_LEADS_NOWHERE: Final = CommandReason.NAME_LEADS_NOWHERE


@dataclass(frozen=True, slots=True)
class Remedy:
    """Advice on one reason."""

    meaning: str
    action: str


_WRITE: Final = Remedy(
    "The API server rejected a request from the operator.",
    "Check the message for a missing permission (reinstall the chart's RBAC), an admission policy, a quota "
    "or a manual edit. The operator retries automatically. "
    "Set a required label with deploy's --label, or in spec.commonMetadata.",
)

_FALLBACK_FAILED: Final = "Requests wait for the model itself. The fallback's next answer ends this problem."

REMEDIES: Final[dict[str, Remedy]] = {
    Reason.PREWARMING: Remedy(
        "The weights are being downloaded; the service stays at zero until they are complete.",
        "Wait. Follow the progress in `status.prewarm` or with `kubectl logs job/SERVICE-prewarm`.",
    ),
    Reason.PENDING: Remedy(
        "No replica was started yet.",
        "Check the AutoscalingReady condition; no replica starts while it is False.",
    ),
    Reason.WAITING_FOR_DEVICE: Remedy(
        "Another model with standby is awake on this model's device; the message says which, and why.",
        "Wait: that model yields when it is idle, or after `spec.scaling.maxWait`. Unpin it if pinned.",
    ),
    Reason.SCALER_NOT_READY: Remedy(
        "No scaler Pod is ready, so the operator has not created the ScaledObject yet.",
        "Check the image, scheduling and TLS files of the Deployment named in the message "
        "(NAME-llmgateway-scaler for an LLMGateway).",
    ),
    Reason.SCALED_OBJECT_NOT_READY: Remedy(
        "KEDA can't use the ScaledObject.",
        "Usually KEDA can't reach SERVICE-scaler on port 9090. Check for a NetworkPolicy, mTLS on one side "
        "only, or an expired certificate.",
    ),
    Reason.KEDA_OPERATOR_DOWN: Remedy(
        "KEDA's operator is down, so no model starts or stops. Requests wait until `activationTimeout`.",
        "Run `noctaya doctor`, and look at the Deployment that the message names.",
    ),
    Reason.SCALED_OBJECT_PAUSED: Remedy(
        "The ScaledObject was paused outside Noctaya, so the service does not scale.",
        "Remove the annotation named in the message from the ScaledObject.",
    ),
    Reason.HPA_NOT_READY: Remedy(
        "KEDA's HorizontalPodAutoscaler can't scale by load. The model still wakes and sleeps.",
        f"The message has the autoscaler's error. {scale_out.WITHOUT_METRIC}",
    ),
    Reason.FALLBACK_METRIC: Remedy(
        "The autoscaler uses a metric other than the service's demand.",
        "Check for a fallback in the ScaledObject or a second HorizontalPodAutoscaler.",
    ),
    ProtectionReason.KEYS_PENDING: Remedy(
        "The service has API keys, but a gateway Pod still answers without them or accepts the former keys.",
        "Wait a minute. If the problem stays, check why the new gateway Pod is not ready.",
    ),
    ProtectionReason.RETAINED_KEYS: Remedy(
        "The service still requires the API keys that it once inherited from an LLMGateway.",
        "Keep that Secret, set `spec.endpoint.authentication`, or open the service with "
        "`spec.endpoint.public: true`.",
    ),
    SettingsReason.SCALER_TLS_IGNORED: Remedy(
        "The service asks for mTLS, but KEDA reaches the scaler of its LLMGateway without it.",
        "Set `spec.externalScaler.tls` of the LLMGateway, with a certificate for "
        "GATEWAY-llmgateway-scaler.NAMESPACE.svc.",
    ),
    SettingsReason.METADATA_NOT_ALLOWED: Remedy(
        "The operator leaves out labels or annotations that its administrator has not allowed.",
        "Remove them from `spec.commonMetadata`, or have them added to the chart value "
        "`commonMetadata.allowedKeys`.",
    ),
    FallbackReason.IGNORED: Remedy(
        "The service can't use its fallback, so requests wait for the service itself.",
        "Set `spec.endpoint.fallback` to another LLMService or a remote model behind the same LLMGateway. "
        "Remove the field from an embedder or reranker.",
    ),
    KeepReason.ASLEEP: Remedy(
        "The service was put to sleep and rejects requests.",
        "Run `noctaya unpin SERVICE` to resume autoscaling, or `noctaya wake SERVICE` to start it now.",
    ),
    KeepReason.FALLING_ASLEEP: Remedy(
        "The service was put to sleep, and its replicas are finishing their requests.",
        "Wait for up to `spec.scaling.drainTimeout`.",
    ),
    KeepReason.WAKING: Remedy(
        "The service is kept awake, but not all replicas are ready yet.",
        "Wait. If it takes too long, check the other conditions.",
    ),
    KeepReason.INVALID: Remedy(
        "The annotation `serving.noctaya.io/keep` is invalid and ignored.",
        "Remove it with `noctaya unpin SERVICE`.",
    ),
    ObservationReason.NODE_LOST: Remedy(
        "The node of a replica has stopped reporting, or is not ready.",
        "Check `kubectl get nodes`. The replica moves to another node by itself. If the message says that "
        "its weights are only on the lost node, bring that node back, set `cache.maxCopies`, or use "
        "`cache.strategy: SharedPVC`.",
    ),
    ObservationReason.CACHE_STRANDED: Remedy(
        "The cache is on the disk of a node that has left the cluster or has no accelerator.",
        "Set `spec.cache.replaceStranded: true`. The operator then replaces the claim SERVICE-cache at the "
        "next request, and the weights are downloaded again.",
    ),
    ObservationReason.ENGINE_UNRESPONSIVE: Remedy(
        "The engine has loaded its model and no longer answers health checks.",
        "The runtime's `health.liveness` probe restarts it. Without that probe, run `noctaya stop SERVICE`.",
    ),
    ObservationReason.ENGINE_UNREACHABLE: Remedy(
        "The engine's Pod is ready, but gateways can't reach it.",
        "Check NetworkPolicies and the network between the nodes of the gateways and the engine.",
    ),
    ObservationReason.PROGRESS_DEADLINE_EXCEEDED: Remedy(
        "The engine did not become ready within the time its startup probe allows.",
        "Read the engine's log. If it only needs more time, raise the runtime's "
        "`health.startup.failureThreshold`.",
    ),
    ObservationReason.IMAGE_PULL_FAILED: Remedy(
        "An image can't be pulled, or is for another kind of processor.",
        "Correct the runtime's `container.image`, or add a pull Secret to `spec.imagePullSecrets`. For "
        "Noctaya's own images, set the chart's `image.registry`.",
    ),
    ObservationReason.OOM_KILLED: Remedy(
        "The engine used more memory than `spec.resources.memory` and was killed.",
        "Raise `spec.resources.memory`, or lower the engine's context length or batch size.",
    ),
    ObservationReason.UPDATE_FAILED: Remedy(
        "A change of the service or of its InferenceRuntime did not start, or did not answer a test request.",
        "Correct the change or undo it, unless the cause will pass before the next try. "
        "If the engine crashed, read `noctaya logs SERVICE --failed`.",
    ),
    ObservationReason.CRASH_LOOP_BACK_OFF: Remedy(
        "The engine keeps crashing.",
        "Read `noctaya logs SERVICE --failed`. Look for a wrong argument, an unsupported model or a missing "
        "driver.",
    ),
    ObservationReason.CONTAINER_RESTARTING: Remedy(
        "The engine was restarted more than once.",
        "Read `noctaya logs SERVICE --failed`, and check whether the liveness probe is too strict.",
    ),
    ObservationReason.INIT_CONTAINER_FAILED: Remedy(
        "An init container failed.",
        "Read its log. `kubectl logs deployment/SERVICE -c wait-for-prewarm` shows whether the cached "
        "weights are missing or belong to another model. With `PerReplica`, `-c prewarm` shows the download.",
    ),
    ObservationReason.QUOTA_EXCEEDED: Remedy(
        "A ResourceQuota of the namespace leaves no room for the Pod.",
        "Raise the quota, or lower `spec.resources` or `spec.scaling.max`.",
    ),
    ObservationReason.POD_SECURITY_DENIED: Remedy(
        "The Pod violates the namespace's Pod Security level, or its image runs as root although the "
        "runtime forbids that.",
        "Set `podSecurity.level: restricted` in the InferenceRuntime, plus `runAsUser` for a root image, or "
        "enforce `baseline` in the namespace. HostPath caches and Ascend need `privileged`.",
    ),
    ObservationReason.ADMISSION_DENIED: Remedy(
        "An admission policy or a LimitRange refuses the Pod.",
        "Give the Pod the labels, image or resources that the message asks for, or change the rule. "
        "Set a required label with deploy's --label, or in spec.commonMetadata.",
    ),
    ObservationReason.STORAGE_CLASS_MISSING: Remedy(
        "The cache claim asks for a StorageClass that doesn't exist, or there is no default one.",
        "Set `spec.cache.storageClassName` to one of `kubectl get storageclass`. Then set "
        "`spec.cache.replace: true`, or delete the claim SERVICE-cache.",
    ),
    ObservationReason.POD_REJECTED: Remedy(
        "The kubelet rejects the Pods that the scheduler sends to its node.",
        "Check the node in the message and its device plugin, or cordon the node.",
    ),
    ObservationReason.QUEUE_REFUSED: Remedy(
        "Kueue or Volcano will not admit the Pod until its queue or the service is changed.",
        "Follow the message: repair the queue, raise its quota, or correct its name. Kueue reads the label "
        "`kueue.x-k8s.io/queue-name`, and Volcano the runtime's `accelerator.scheduler.queue`.",
    ),
    ObservationReason.REQUESTS_FAILING: Remedy(
        "The engine passes its health checks, but its last requests all ended with a server error.",
        "Read `noctaya logs SERVICE`; often memory is short. If Noctaya doesn't replace the engine, "
        "`noctaya stop SERVICE` does.",
    ),
    ObservationReason.ENGINE_SILENT: Remedy(
        "The engine passes its health checks, but requests get no output. It may be very slow, or stuck.",
        "Read `noctaya logs SERVICE`. With `spec.endpoint.stallTimeout`, Noctaya replaces a stuck engine. "
        "`noctaya stop SERVICE --now` ends it at once.",
    ),
    ObservationReason.STREAM_SILENT: Remedy(
        "The engine passes its health checks, but has sent nothing on a running stream for a long time.",
        "Read `noctaya logs SERVICE`. Set `spec.endpoint.stallTimeout` to end such streams with an error.",
    ),
    ObservationReason.START_FAILED: Remedy(
        "No replica became ready while requests waited for one.",
        "Fix the cause in the message. A longer `spec.scaling.activationTimeout` helps only if the Pod had a "
        "node and was still starting. The next request tries again.",
    ),
    ObservationReason.SCHEDULING_DELAYED: Remedy(
        "The Pod has no node yet.",
        "`noctaya explain SERVICE` shows the cause, and whether another service will yield.",
    ),
    ObservationReason.WAITING_FOR_ADMISSION: Remedy(
        "Kueue has not admitted the Pod yet.",
        "Wait, or see why with `kubectl describe workloads`.",
    ),
    ObservationReason.WAITING_FOR_NODE: Remedy(
        "An autoscaler is adding a node for the Pod.",
        "Wait.",
    ),
    ObservationReason.SLOW_LOAD: Remedy(
        "The load has taken five times as long as usual, and at least two minutes. Requests go on waiting.",
        "Read `noctaya logs SERVICE`. If the engine hangs, `noctaya stop SERVICE --now` ends it.",
    ),
    ObservationReason.MODEL_LOADING: Remedy(
        "The engine is loading the model.",
        "Wait. `noctaya explain SERVICE` shows how long earlier loads took.",
    ),
    ObservationReason.STARTING: Remedy(
        "The Pod is being started.",
        "Wait.",
    ),
    ObservationReason.ACTIVATING: Remedy(
        "The service was scaled up, but has no Pod yet.",
        "Wait.",
    ),
    WaitCause.NODE_COMING: Remedy(
        "An autoscaler is adding a node, or the new node's device plugin is starting.",
        "Wait. Requests are held meanwhile.",
    ),
    WaitCause.AWAITING_ADMISSION: Remedy(
        "Kueue holds the Pod back until its queue has free quota.",
        "Wait, or free quota in the ClusterQueue.",
    ),
    WaitCause.NODE_LIMIT_REACHED: Remedy(
        "The autoscaler adds no node, because the pool is at its limit.",
        "Raise `spec.limits` of the NodePool or the maximum size of the node group, or stop another "
        "workload of that pool.",
    ),
    WaitCause.NODE_LAUNCH_FAILED: Remedy(
        "The autoscaler asked for a node, and the cloud did not deliver it.",
        "Check your cloud's GPU quota. If the cloud has no capacity, deploy the model with a list of GPU "
        "kinds in `nodeSelector`, and with `--cache-copies 2` for another zone. The pool must allow them "
        "too. The autoscaler keeps trying.",
    ),
    WaitCause.NO_MATCHING_POOL: Remedy(
        "No pool of the autoscaler can make a node that suits the Pod.",
        "Compare the runtime's `accelerator.nodeSelector` and `tolerations`, and the zone of the cache, with "
        "the pool. `noctaya doctor` finds a selector that only a running node can match.",
    ),
    WaitCause.ACCELERATORS_IN_USE: Remedy(
        "Other Pods hold the accelerators, and Noctaya can't make them yield.",
        "Stop such a Pod, wait until it ends, or add a node.",
    ),
    WaitCause.TOO_LARGE: Remedy(
        "The Pod asks for more than any node has, so waiting doesn't help.",
        "Lower `spec.resources`, choose a smaller or quantised model, or add a pool of larger nodes.",
    ),
    WaitCause.DEVICE_PLUGIN_DOWN: Remedy(
        "A node has accelerators, but does not offer them to Pods.",
        "Repair the device plugin or the driver on that node. `noctaya doctor` names such nodes.",
    ),
    WaitCause.GPU_MEMORY_UNDECLARED: Remedy(
        f"The runtime shares a card by the node's resource `{names.RESOURCE_GPU_MEMORY}`, which is "
        "missing, 0, or a number without a unit.",
        "Run the command in the message, with the size that models may use of the card, such as 20Gi.",
    ),
    WaitCause.REJECTED_BY_KUBELET: Remedy(
        "The scheduler finds a node, and that node's kubelet rejects the Pod.",
        "Restart the device plugin on the node in the message, or cordon the node.",
    ),
    WaitCause.RESOURCE_QUOTA: Remedy(
        "A ResourceQuota, or the maximum of its queue in Kueue or Volcano, leaves no room for the Pod.",
        "Raise the quota in the message, or lower `spec.resources`.",
    ),
    WaitCause.QUEUE_IN_USE: Remedy(
        "Other Pods fill the Volcano queue, so a new node would not help.",
        "Wait for them, stop or unpin one of them, or raise the queue's `capability`.",
    ),
    WaitCause.QUEUE_UNUSABLE: Remedy(
        "The service's Kueue queue is missing or misconfigured.",
        "Compare the queue in the message with `kubectl get localqueues`, and check its settings with "
        "`kubectl describe clusterqueues`.",
    ),
    WaitCause.SCHEDULER_SILENT: Remedy(
        "The scheduler that the Pod names has neither placed nor refused it.",
        "Check that this scheduler runs, and check its name in `--scheduler` or in the runtime's "
        "`accelerator.scheduler`.",
    ),
    WaitCause.UNSCHEDULABLE: Remedy(
        "No node suits the Pod, and no autoscaler has announced a node.",
        "Follow the scheduler's message: add a node, lower `spec.resources`, or correct the runtime's "
        "`accelerator.nodeSelector` and `tolerations`. An autoscaler may take a minute to react.",
    ),
    StepReason.INVALID_SPEC: Remedy(
        "The stored object fails validation.",
        "Correct the field that the message names.",
    ),
    StepReason.NAME_CONFLICT: Remedy(
        "An object that this service does not own has a name that it needs.",
        "If the object in the message is being deleted, wait. Otherwise remove it, or rename the service.",
    ),
    StepReason.ACCESS_WITHDRAWN: Remedy(
        "The spec is refused, and it or its runtime takes access from the engine. So the engine is stopped.",
        "Correct the mistake that the message names, or undo the change of access.",
    ),
    StepReason.RUNTIME_RESOLUTION: Remedy(
        "No InferenceRuntime fits `spec.runtime`, or two fit equally well.",
        "Check `kubectl get inferenceruntimes`. Create one, or choose one with `spec.runtime.name`.",
    ),
    StepReason.UNSUPPORTED_VENDOR: Remedy(
        "The runtime's vendor is not known to this version.",
        "Correct `spec.vendor` of the runtime.",
    ),
    StepReason.MODEL_RESOLUTION: Remedy(
        "`spec.model` can't be resolved.",
        "Correct `spec.model.source.uri`. It is `hf://ORG/NAME`, `modelscope://ORG/NAME`, "
        "`s3://BUCKET/PREFIX`, `oci://REPOSITORY@DIGEST` or `pvc://CLAIM/PATH`.",
    ),
    StepReason.INVALID_SCHEDULE: Remedy(
        "A cron line or time zone in `spec.scaling.schedules` is invalid. Until it is corrected, that "
        "schedule keeps its former replicas and puts nothing to sleep, and the engine's Pod is not changed.",
        "Correct the field that the message names. `noctaya validate` checks it before you apply it.",
    ),
    StepReason.SCALED_OBJECT: Remedy(
        "A value in `spec.scaling` is invalid.",
        "Correct what the message names.",
    ),
    StepReason.RENDER: Remedy(
        "An argument template is invalid, or the runtime can't give the `resources.fraction`.",
        "Correct the argument or field that the message names, in the service or in the runtime.",
    ),
    StepReason.DEVICE_CLAIM: Remedy(
        "The ResourceClaimTemplate for the runtime's `deviceClassName` can't be written.",
        "Add what the message names: Kubernetes 1.34, the operator's rights, or for a fraction the feature "
        "gate `DRAConsumableCapacity`.",
    ),
    StepReason.POD_TEMPLATE: Remedy(
        "A Pod template is not allowed, has an unknown or invalid field, or changes what the operator sets. "
        "Running Pods were not touched.",
        "Correct the field that the message names, in `podTemplate` of the service or runtime, or in "
        "`podTemplates` of the operator's chart.",
    ),
    StepReason.STANDBY: Remedy(
        "The service, its runtime or its namespace rules out `scaling.standby`. No Pod was touched.",
        "Change the field or label that the message names, or remove `scaling.standby`. A new label of the "
        "namespace is noticed within a minute.",
    ),
    StepReason.GATEWAY_CONFIG: Remedy(
        "The operator's gateway settings are invalid.",
        "Correct `image.gateway` or `gateway.replicas` of the chart.",
    ),
    StepReason.CACHE: Remedy(
        "`spec.cache` is invalid, or it needs a new claim that could not be filled.",
        "Correct the setting or the source that the message names, or restore the previous value.",
    ),
    StepReason.PREWARM: Remedy(
        "The download can't run with these settings.",
        "Choose a `spec.cache.strategy` that has a volume.",
    ),
    StepReason.PREWARM_FAILED: Remedy(
        "The download failed. Running replicas keep serving.",
        "Fix the cause in the message, such as a missing token, a wrong revision or a full disk. A required "
        "download resumes automatically after 30 s to 1 h. To retry now, run `kubectl delete job "
        "SERVICE-prewarm`.",
    ),
    StepReason.AUTOSCALING_UNAVAILABLE: Remedy(
        "KEDA is not installed.",
        "Install KEDA; the operator detects it within seconds.",
    ),
    StepReason.INTERNAL_ERROR: Remedy(
        "The operator hit an unexpected error. Replicas keep serving, but changes to this service are not "
        "applied.",
        "Report it with the traceback from the operator's log. The operator retries automatically.",
    ),
    QUEUE_FULL: Remedy(
        "Further requests are refused with 429 `queue_full`.",
        "Raise `spec.scaling.max` if replicas are busy, `spec.endpoint.maxQueue` if they are only starting.",
    ),
    KEDA_NOT_LISTENING: Remedy(
        "KEDA is not connected to the scaler, so cold starts are delayed or never happen.",
        "Run `noctaya doctor`. If KEDA is running, check for a NetworkPolicy on port 9090 or mTLS on one "
        "side only.",
    ),
    CommandReason.PART_DOWN: Remedy(
        "A request waits while KEDA's operator, Noctaya's operator or the model's scaler is down.",
        "Run `noctaya doctor`, and look at the Deployment that the message names.",
    ),
    CERTIFICATE: Remedy(
        "KEDA rejects the scaler's certificate, so no replica starts.",
        "Renew the Secret in `externalScaler.tls.serverSecretName`. No restart is needed.",
    ),
    NOT_AT_GATEWAY: Remedy(
        "The shared gateway does not know this service yet and returns 404 `model_not_found`.",
        "Wait a few seconds. If it persists, check the operator with `noctaya doctor`.",
    ),
    CommandReason.REMOTE_FAILED: Remedy(
        "The server of a remote model gave no usable answer. The next answer ends this problem.",
        "Check `url`, `model` and the Secret of `keyRef` in the LLMGateway's `spec.remoteModels`, and the "
        "provider's status.",
    ),
    CommandReason.FALLBACK_FAILED: Remedy(
        _FALLBACK_FAILED,
        "For a remote model, check `url`, `model` and the Secret of `keyRef` in the LLMGateway's "
        "`spec.remoteModels`. For an LLMService, look at its own problems.",
    ),
    CommandReason.REMOTE_REFUSED: Remedy(
        "The LLMGateway does not serve this remote model.",
        "Correct its entry in `spec.remoteModels` of the LLMGateway, as the message says.",
    ),
    CommandReason.ENGINE_FAILED: Remedy(
        "This is how the engine last failed.",
        "Read `noctaya logs SERVICE --failed`.",
    ),
    CommandReason.RUNS_ON_CPU: Remedy(
        "The engine has a GPU but can't use it, so its answers are slow.",
        "Check the node's driver, and that the image is built for this GPU and finds the driver's libraries "
        "(`LD_LIBRARY_PATH`). Then run `noctaya stop SERVICE`.",
    ),
    CommandReason.NOT_RECONCILED: Remedy(
        "The operator has not written a status for this object yet.",
        "Wait a few seconds. If the problem stays, check with `noctaya doctor` that the operator runs and "
        "watches this namespace.",
    ),
    CommandReason.TURN_STALLED: Remedy(
        "The model waits for another model, whose engine is frozen or silent.",
        "The wait ends when that engine is replaced, or when its `endpoint.stallTimeout` or "
        "`scaling.yieldTimeout` is over. To end the wait at once, stop the other model with `--now`.",
    ),
    ObservationReason.KEY_FILE_UNREADABLE: Remedy(
        "A gateway can't read the service's API keys, the engine's key or a provider's key, and answers 503.",
        "Check that the Secret exists, has that `key`, and is not empty. It is named by `keyRef` of a remote "
        "model, by `engineKeyRef`, or by `authentication.secretRef` of the service or its LLMGateway.",
    ),
    CommandReason.KEY_FILE_MALFORMED: Remedy(
        "A line of the key file is invalid. Its key may be ignored or have other limits.",
        "Correct the line in the Secret; `noctaya keys list` with `--service` or `--gateway` shows it. "
        "Write a limited key as `name=NAME key=KEY models=A,B`, and a key for all models as `KEY name=NAME`. "
        "A key with `models=` needs gateways of 0.11.0 or newer.",
    ),
    NAME_LEADS_NOWHERE: Remedy(
        "An alias of an LLMGateway is invalid or names no service, or several services claim a model name.",
        "Correct `spec.aliases` of the LLMGateway, the service's labels, or the engine's served model name.",
    ),
    StepReason.DEMAND_AUTHENTICATION: Remedy(
        "The Secret for demand reports is invalid.",
        "Delete the Secret SERVICE-demand-auth; the operator recreates it.",
    ),
}
_TIED_TO_CACHE: Final = Remedy(
    "The model can run only where its cache is, so other nodes don't help it.",
    "Make room there, or bring that node back if it is cordoned or down. With `cache.maxCopies` above 1 on a "
    "prewarmed `NodeLocalPVC`, or `--cache-copies 2`, a copy is made on another node after a minute.",
)
_ABOVE_DECLARED_MEMORY: Final = Remedy(
    "The model asks for more of the shared card than its node gives to models, so waiting doesn't help.",
    "Lower `spec.resources.fraction.memory` and the model's context, or raise the node's "
    f"`{names.RESOURCE_GPU_MEMORY}`.",
)
_HELD_BY_VOLCANO: Final = Remedy(
    "Volcano has found no room for the Pod, in its queue or on the nodes.",
    "`kubectl describe podgroups` says which. If the queue is full, raise its `capability`, or stop one of "
    "its models.",
)


def remedy(
    reason: str, message: str = "", *, of_download: bool = False, is_tied_to_cache: bool = False
) -> Remedy | None:
    """Advice on a reason, which its message may narrow down; None when nothing has to be done."""
    if reason == WaitCause.UNSCHEDULABLE and "pod group is not ready" in message:
        return _HELD_BY_VOLCANO
    if reason == WaitCause.TOO_LARGE and names.RESOURCE_GPU_MEMORY in message:
        return _ABOVE_DECLARED_MEMORY
    if is_tied_to_cache and reason not in {WaitCause.DEVICE_PLUGIN_DOWN, WaitCause.TOO_LARGE}:
        return _TIED_TO_CACHE
    if reason == WaitCause.UNSCHEDULABLE and (shortage := _shortage(message, of_download=of_download)):
        return shortage
    found = REMEDIES.get(reason)
    if found is None and reason in _WRITING:
        return _WRITE
    return found


def _shortage(message: str, *, of_download: bool) -> Remedy | None:
    """Advise on a scheduler's message by which nodes suit the Pod, and only lack CPU or memory."""
    lacking = sorted(set(re.findall(r"Insufficient ([\w./-]*\w)", message)))
    if not lacking or not set(lacking) <= {"cpu", "memory"}:
        return None
    resources = " and ".join(lacking).replace("cpu", "CPU")
    action = "Stop other Pods, or add a node."
    if not of_download:
        fields = " and ".join(f"`spec.resources.{name}`" for name in lacking)
        action = f"Lower {fields} if the model can do with less, stop other Pods, or add a node."
    return Remedy(
        f"No suitable node has enough {resources} left for the Pod.",
        f"{action} `kubectl describe nodes` shows what each Pod requests.",
    )


_WRITING: Final = frozenset(
    str(step) for step in StepReason if step.value.startswith(("Apply", "Delete", "Observe"))
)
"""Steps that write or read objects: what went wrong is the API server's answer."""


INCOMPLETE_FILES: Final = "FilesIncomplete"
REPLICA_FAILED: Final = "ReplicaFailed"
RUN_UNRESPONSIVE: Final = "RunUnresponsive"
