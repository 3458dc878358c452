"""Fixed names of the Noctaya contract: API group, labels, annotations, ports, paths, environment.

The names are public: manifests, dashboards, alerts and mixed-version installs depend on them, so a component
never writes one of them as a literal of its own.
"""

from typing import Final

GROUP: Final = "serving.noctaya.io"
VERSION: Final = "v1alpha1"
API_VERSION: Final = f"{GROUP}/{VERSION}"
LLMSERVICE_KIND: Final = "LLMService"
INFERENCE_RUNTIME_KIND: Final = "InferenceRuntime"
LLMGATEWAY_KIND: Final = "LLMGateway"

FIELD_MANAGER: Final = "noctaya-operator"
CREATE_FIELD_MANAGER: Final = "noctaya-operator-create"
FINALIZER_LLMGATEWAY: Final = f"{GROUP}/llmgateway"
RESOURCE_GPU_MEMORY: Final = "noctaya.io/gpu-memory"
"""The extended resource by which a node's owner gives models a part of one shared card, in bytes."""
LEADER_LEASE: Final = "6d7012cb.noctaya.io"
EVENT_CONTROLLER: Final = "llmservice-controller"

# Labels
LABEL_NAME: Final = "app.kubernetes.io/name"
LABEL_MANAGED_BY: Final = "app.kubernetes.io/managed-by"
MANAGED_BY: Final = "noctaya"
LABEL_LLMSERVICE: Final = f"{GROUP}/llmservice"
LABEL_REPLICA_CACHE: Final = f"{GROUP}/replica-cache"
LABEL_RUNTIME: Final = f"{GROUP}/runtime"
LABEL_GATEWAY: Final = f"{GROUP}/gateway"
LABEL_SCALER: Final = f"{GROUP}/scaler"
# On everything that belongs to an LLMGateway
LABEL_LLMGATEWAY: Final = f"{GROUP}/llmgateway"
# On the Pods of an engine with a supervisor, and of a service's own gateway that asks it
LABEL_STANDBY: Final = f"{GROUP}/standby"
LABEL_PER_REPLICA: Final = f"{GROUP}/per-replica"
# On Pods that use a further copy of the cache: its number
LABEL_CACHE_COPY: Final = f"{GROUP}/cache-copy"
LABEL_CLIENT_ACCESS: Final = f"{GROUP}/client-access"
LABEL_MONITORING_ACCESS: Final = f"{GROUP}/monitoring-access"
LABEL_ASCEND_PRODUCT: Final = f"{GROUP}/ascend-product"
# KEDA's own, on each ScaledObject and on the HorizontalPodAutoscaler it makes for it
LABEL_KEDA_SCALED_OBJECT: Final = "scaledobject.keda.sh/name"

# Annotations
ANNOTATION_CREATE_ONCE_HASH: Final = f"{GROUP}/create-once-hash"
ANNOTATION_POD_DELETION_COST: Final = "controller.kubernetes.io/pod-deletion-cost"
ANNOTATION_PROTECTED_BY: Final = f"{GROUP}/protected-by"
"""On a working Pod: the annotations for node autoscalers that the operator has set, and will remove."""
ANNOTATION_VOLCANO_QUEUE: Final = "scheduling.volcano.sh/queue-name"
ANNOTATION_MODEL_SOURCE: Final = f"{GROUP}/model-source"
# On a Deployment or Job: the Pod templates that were merged into it, and the hash of its Pod as last written.
ANNOTATION_POD_TEMPLATES: Final = f"{GROUP}/pod-templates"
ANNOTATION_REVISION: Final = f"{GROUP}/revision"
"""On an engine's Pod under an update policy: the revision for which its template was made."""
ANNOTATION_RETRY_UPDATE: Final = f"{GROUP}/retry-update"
"""On an LLMService: each new value has a failed update tried again."""
ANNOTATION_POD_HASH: Final = f"{GROUP}/pod-hash"
# On a prewarm Job: the nodes that it may run on. Empty if it asks for the engine's resources instead.
ANNOTATION_DOWNLOAD_NODES: Final = f"{GROUP}/download-nodes"
# On a Pod that pulls an OCI artifact: what the next attempt adds to NO_PROXY.
ANNOTATION_NO_PROXY: Final = f"{GROUP}/no-proxy"
# On an engine's Pod that has further devices: the resource name of its accelerator.
ANNOTATION_ACCELERATOR: Final = f"{GROUP}/accelerator"
ANNOTATION_RETAIN: Final = f"{GROUP}/retain"
ANNOTATION_ACTIVATION_FAILURE: Final = f"{GROUP}/activation-failure"
# The activation of that gateway that the failure was told for last, by its id
ANNOTATION_ACTIVATION_FAILURE_OF: Final = f"{GROUP}/activation-failure-of"
ANNOTATION_PREWARMING: Final = f"{GROUP}/prewarming"
# On a backend's Service: the record of a repair. On the Job of its check: when the check began
ANNOTATION_REPAIR: Final = f"{GROUP}/repair"
# On the backend's Service: the revision and the ReplicaSet of the last custom engine that answered the probe
ANNOTATION_ANSWERED_PROBE: Final = f"{GROUP}/answered-probe"
# On ScaledObjects: the scaler on a lost node for which the form of the address was changed last
ANNOTATION_LOST_SCALER: Final = f"{GROUP}/lost-scaler"
# On Pods of an LLMGateway: which documents of services they are to have, and which Secrets they mount
ANNOTATION_SERVICE_DOCUMENTS: Final = f"{GROUP}/service-documents"
ANNOTATION_KEY_FILES: Final = f"{GROUP}/key-files"
# On replicas with a supervisor: a digest of its policy, whose change makes the kubelet refresh the volume
ANNOTATION_STANDBY_POLICY: Final = f"{GROUP}/standby-policy"
# The keys that a service inherited from an LLMGateway, on the Deployment of its own gateway
ANNOTATION_INHERITED_KEYS: Final = f"{GROUP}/inherited-keys"
# On Pods of gateways with an operations port: its number, for Prometheus
ANNOTATION_OPERATIONS_PORT: Final = f"{GROUP}/operations-port"
# Addresses of the backend's Pods that are going away, on Pods of gateways
ANNOTATION_LEAVING_REPLICAS: Final = f"{GROUP}/leaving-replicas"
ANNOTATION_RUNNING_REPLICAS: Final = f"{GROUP}/running-replicas"
# On Pods of a gateway for one service: the names and settings of the revision that runs
ANNOTATION_RUNNING_ENGINE: Final = f"{GROUP}/running-engine"
# On the same Pods: which replicas get a test request before any client's
ANNOTATION_VARIANTS: Final = f"{GROUP}/variants"
ANNOTATION_READS_VARIANTS: Final = f"{GROUP}/reads-variants"
ANNOTATION_ADAPTERS: Final = f"{GROUP}/adapters"
ANNOTATION_FILE_PREFIX: Final = f"{GROUP}/file-"
ANNOTATION_PROBE: Final = f"{GROUP}/probe"
# On ScaledObjects: the service that gets the accelerators of this one
ANNOTATION_TURN: Final = f"{GROUP}/turn"
ANNOTATION_DESCRIPTION: Final = f"{GROUP}/description"
ANNOTATION_KEEP: Final = f"{GROUP}/keep"
ANNOTATION_STOP: Final = f"{GROUP}/stop"
ANNOTATION_KEDA_PAUSED_REPLICAS: Final = "autoscaling.keda.sh/paused-replicas"
ANNOTATION_KEDA_PAUSED: Final = "autoscaling.keda.sh/paused"
ANNOTATION_KEDA_PAUSED_SCALE_IN: Final = "autoscaling.keda.sh/paused-scale-in"
ANNOTATION_KEDA_PAUSED_SCALE_OUT: Final = "autoscaling.keda.sh/paused-scale-out"
ANNOTATION_KEDA_FORCE_ACTIVATION: Final = "autoscaling.keda.sh/force-activation"

# Ports
GATEWAY_PORT: Final = 8080
PREWARM_PORT: Final = 8080
PULL_PROGRESS_PORT: Final = 8081
REPLICA_DOWNLOAD_PORT: Final = 8094
SCALER_GRPC_PORT: Final = 9090
AGGREGATOR_PORT: Final = 9091
SERVICE_PORT: Final = 80
HTTP_PORT_NAME: Final = "http"
GRPC_PORT_NAME: Final = "grpc"
OPERATIONS_PORT_NAME: Final = "operations"

# HTTP paths
PATH_HEALTHZ: Final = "/healthz"
PATH_READYZ: Final = "/readyz"
PATH_METRICS: Final = "/metrics"
PATH_QUEUE: Final = "/noctaya/queue"
PATH_OPENAPI: Final = "/noctaya/openapi.json"
PATH_ACTIVATIONS: Final = "/noctaya/activations"
PATH_SERVICES: Final = "/noctaya/services"
PATH_ACTIVITY: Final = "/noctaya/activity"
PATH_USAGE: Final = "/noctaya/usage"
PATH_DEMAND: Final = "/v1/demand"
PATH_BACKEND_HEALTH: Final = "/health"
PATH_PROGRESS: Final = "/progress"

# Headers
HEADER_COLD_START: Final = "x-noctaya-cold-start"
HEADER_WAIT_SECONDS: Final = "x-noctaya-wait-seconds"
HEADER_ACTIVATION_ID: Final = "x-noctaya-activation-id"
# Form of its value: that of a W3C trace id
ACTIVATION_ID: Final = "^[0-9a-f]{32}$"
HEADER_HEARTBEATS: Final = "x-noctaya-heartbeats"
HEADER_PROGRESS: Final = "x-noctaya-progress"
HEADER_REQUEST_ID: Final = "x-request-id"

# Containers and the paths inside them
CONTAINER_SERVING: Final = "serving"
CONTAINER_GATEWAY: Final = "gateway"
CONTAINER_SCALER: Final = "scaler"
CONTAINER_PREWARM: Final = "prewarm"
CONTAINER_ADAPTERS: Final = "prepare-adapters"
CONTAINER_WAIT_FOR_PREWARM: Final = "wait-for-prewarm"
CONTAINER_INSTALL_EXIT: Final = "install-exit"
CONTAINER_HUB_TRUST: Final = "hub-trust"
CONTAINER_PULL_ENGINE: Final = "pull-engine-image"
CONTAINER_RESERVE: Final = "reserve"
CONTAINER_FETCH_OCI_MANIFEST: Final = "fetch-oci-manifest"
CONTAINER_PULL_PROGRESS: Final = "pull-progress"
CONTAINER_PULL_OCI_MODEL: Final = "pull-oci-model"
CONTAINER_REGISTRY_AUTH: Final = "registry-auth"
CACHE_MOUNT: Final = "/cache"
MODELS_MOUNT: Final = "/models"
OCI_CACHE_DIR: Final = "/cache/oci"
PREWARMED_DIR: Final = "/cache/models"
READY_MARKER: Final = ".noctaya-ready"
HOST_PATH_CACHE_ROOT: Final = "/var/lib/noctaya/cache"
CLIENT_AUTH_DIR: Final = "/var/run/noctaya/client-auth"
ENGINE_AUTH_DIR: Final = "/var/run/noctaya/engine-auth"
ENGINE_FILES_DIR: Final = "/var/run/noctaya/files"
DEMAND_AUTH_DIR: Final = "/var/run/noctaya/demand-auth"
SCALER_TLS_DIR: Final = "/var/run/noctaya/scaler-tls"
TRACES_DIR: Final = "/var/run/noctaya/traces"
TRACES_HEADERS_KEY: Final = "headers"
TRACES_CA_KEY: Final = "ca.crt"
REGISTRY_AUTH_DIR: Final = "/var/run/noctaya/registry-auth"
REGISTRY_LOGIN_DIR: Final = "/var/run/noctaya/registry-login"
MODEL_SECRET_DIR: Final = "/var/run/noctaya/model-secret"  # noqa: S105  a directory
MODEL_TOKEN_KEY: Final = "token"  # noqa: S105  the name of a Secret key, not a secret
MODEL_CA_KEY: Final = "ca.crt"
ACTIVATION_FAILURE_DIR: Final = "/var/run/noctaya/activation"
ACTIVATION_FAILURE_FILE_NAME: Final = "failure"
PREWARMING_FILE_NAME: Final = "prewarming"
SERVICE_DOCUMENTS_DIR: Final = "/var/run/noctaya/services"
SERVICE_KEYS_DIR: Final = "/var/run/noctaya/keys"
LEAVING_REPLICAS_FILE_NAME: Final = "leaving-replicas"
RUNNING_REPLICAS_FILE_NAME: Final = "running-replicas"
# States of a notice in that file that is not about a download: the service is put to sleep, and there are no
# weights because their download failed; it yields its accelerators or waits for some
NOTICE_ASLEEP: Final = "asleep"
NOTICE_FAILED: Final = "failed"
NOTICE_TURN: Final = "turn"
NOTICE_STUCK: Final = "stuck"
"""A member of a notice, and of a gateway's `/readyz`: nothing is under way for the model."""
FINDING_DAMAGED: Final = "damaged"
FINDING_PATCHED: Final = "patched"
FINDING_SET_ASIDE: Final = "set-aside"
FINDING_KERNELS: Final = "kernels"
# What the message of a download that has succeeded is about.
REMARK_LEFT_OUT: Final = "LeftOut"
REMARK_NOTE: Final = "Note"
STAGING_MOUNT: Final = "/staging/model"
COMPILE_CACHE_DIR: Final = f"{CACHE_MOUNT}/compiled"
HF_CACHE_DIR: Final = "/cache/hf"
MODELSCOPE_CACHE_DIR: Final = "/cache/modelscope"
CLIENT_API_KEY_FILE_NAME: Final = "api-key"
DEMAND_TOKEN_KEY: Final = "token"  # noqa: S105  the name of a Secret key, not a secret

# ExternalScaler
SCALER_METRIC: Final = "pending"
SCALER_METADATA_METRIC_NAME: Final = "metricName"
SCALER_METADATA_TARGET_VALUE: Final = "targetValue"
SCALER_METADATA_SLOW_POLLING: Final = "slowPollingSeconds"
SCALER_METADATA_READY_SINCE: Final = "scalerReadySince"
SCALER_METADATA_LINGER: Final = "lingerSeconds"
SCALER_METADATA_SCALE_ON: Final = "scaleOn"
SCALER_METADATA_SCALE_UP: Final = "scaleUpSeconds"

# Environment of the gateway
ENV_BACKEND_URL: Final = "NOCTAYA_BACKEND_URL"
ENV_LISTEN_ADDR: Final = "NOCTAYA_LISTEN_ADDR"
ENV_OPERATIONS_LISTEN_ADDR: Final = "NOCTAYA_OPERATIONS_LISTEN_ADDR"
ENV_MAX_QUEUE: Final = "NOCTAYA_MAX_QUEUE"
ENV_CONCURRENCY: Final = "NOCTAYA_CONCURRENCY"
ENV_ENGINE_ROOM: Final = "NOCTAYA_ENGINE_ROOM"
ENV_PROMPT_CACHE_DIR: Final = "NOCTAYA_PROMPT_CACHE_DIR"
ENV_ENGINE_PRIORITIES: Final = "NOCTAYA_ENGINE_PRIORITIES"
ENV_ACTIVATION_TIMEOUT: Final = "NOCTAYA_ACTIVATION_TIMEOUT"
ENV_COLDSTART_MODE: Final = "NOCTAYA_COLDSTART_MODE"
ENV_HEARTBEAT_INTERVAL: Final = "NOCTAYA_HEARTBEAT_INTERVAL"
ENV_HEARTBEATS: Final = "NOCTAYA_HEARTBEATS"
ENV_PROGRESS: Final = "NOCTAYA_PROGRESS"
ENV_STREAM_USAGE: Final = "NOCTAYA_STREAM_USAGE"
ENV_STALL_TIMEOUT: Final = "NOCTAYA_STALL_TIMEOUT"
ENV_CLIENT_API_KEY_FILE: Final = "NOCTAYA_CLIENT_API_KEY_FILE"
ENV_WAIT_FOR_KEYS: Final = "NOCTAYA_WAIT_FOR_KEYS"
ENV_REMOTE_URL: Final = "NOCTAYA_REMOTE_URL"
ENV_REMOTE_CA_FILE: Final = "NOCTAYA_REMOTE_CA_FILE"
ENV_FALLBACK: Final = "NOCTAYA_FALLBACK"
ENV_FALLBACK_AFTER: Final = "NOCTAYA_FALLBACK_AFTER"
ENV_OVERFLOW_AFTER: Final = "NOCTAYA_OVERFLOW_AFTER"
ENV_REQUESTS_TO_WAKE: Final = "NOCTAYA_REQUESTS_TO_WAKE"
ENV_ENGINE_API_KEY_FILE: Final = "NOCTAYA_ENGINE_API_KEY_FILE"
ENV_KEY_REQUESTS_PER_MINUTE: Final = "NOCTAYA_KEY_REQUESTS_PER_MINUTE"
ENV_KEY_CONCURRENT_REQUESTS: Final = "NOCTAYA_KEY_CONCURRENT_REQUESTS"
ENV_ACCESS_LOG: Final = "NOCTAYA_ACCESS_LOG"
ENV_DEMAND_AGGREGATOR_URL: Final = "NOCTAYA_DEMAND_AGGREGATOR_URL"
ENV_GATEWAY_ID: Final = "NOCTAYA_GATEWAY_ID"
ENV_SERVICE_NAME: Final = "NOCTAYA_SERVICE_NAME"
ENV_SERVICES_DIR: Final = "NOCTAYA_SERVICES_DIR"
ENV_MODEL_IDS: Final = "NOCTAYA_MODEL_IDS"
ENV_HEALTH_PATH: Final = "NOCTAYA_HEALTH_PATH"
ENV_BACKEND_ENDPOINTS: Final = "NOCTAYA_BACKEND_ENDPOINTS"
ENV_PROBE_INTERVAL: Final = "NOCTAYA_PROBE_INTERVAL"
ENV_PROBE_FAST_INTERVAL: Final = "NOCTAYA_PROBE_FAST_INTERVAL"
ENV_PROBE_TIMEOUT: Final = "NOCTAYA_PROBE_TIMEOUT"
ENV_PROBE_RISE: Final = "NOCTAYA_PROBE_RISE"
ENV_PROBE_FALL: Final = "NOCTAYA_PROBE_FALL"
ENV_MAX_BODY_BYTES: Final = "NOCTAYA_MAX_BODY_BYTES"
ENV_MAX_BUFFERED_BYTES: Final = "NOCTAYA_MAX_BUFFERED_BYTES"
ENV_BODY_TIMEOUT: Final = "NOCTAYA_BODY_TIMEOUT"
ENV_LAME_DUCK: Final = "NOCTAYA_LAME_DUCK"
ENV_BACKLOG_TIMEOUT: Final = "NOCTAYA_BACKLOG_TIMEOUT"
ENV_PUBLIC_SERVICE: Final = "NOCTAYA_PUBLIC_SERVICE"
ENV_DRAIN_TIMEOUT: Final = "NOCTAYA_DRAIN_TIMEOUT"
ENV_PREDECESSOR_DRAIN: Final = "NOCTAYA_PREDECESSOR_DRAIN"
ENV_IDLE_TIMEOUT: Final = "NOCTAYA_IDLE_TIMEOUT"
ENV_RELEASE_RATE: Final = "NOCTAYA_RELEASE_RATE"
ENV_READY_GRACE: Final = "NOCTAYA_READY_GRACE"
ENV_CORS_ORIGINS: Final = "NOCTAYA_CORS_ORIGINS"
ENV_USAGE_DATABASE: Final = "NOCTAYA_USAGE_DATABASE"
ENV_REFUSE_WEB_PAGES: Final = "NOCTAYA_REFUSE_WEB_PAGES"
ENV_WAKE_PATHS: Final = "NOCTAYA_WAKE_PATHS"
ENV_ALLOWED_ADMIN_PATHS: Final = "NOCTAYA_ALLOWED_ADMIN_PATHS"
ENV_TASKS: Final = "NOCTAYA_TASKS"
ENV_MODEL_DESCRIPTION: Final = "NOCTAYA_MODEL_DESCRIPTION"
ENV_STOP_FILE: Final = "NOCTAYA_STOP_FILE"
ENV_VARIANTS_FILE: Final = "NOCTAYA_VARIANTS_FILE"
ENV_FIXED_MODEL: Final = "NOCTAYA_FIXED_MODEL"
ENV_ADAPTER_SEPARATOR: Final = "NOCTAYA_ADAPTER_SEPARATOR"
ENV_ACTIVATION_FAILURE_FILE: Final = "NOCTAYA_ACTIVATION_FAILURE_FILE"
ENV_PREWARMING_FILE: Final = "NOCTAYA_PREWARMING_FILE"
ENV_LEAVING_REPLICAS_FILE: Final = "NOCTAYA_LEAVING_REPLICAS_FILE"
ENV_ENGINE_FILE: Final = "NOCTAYA_ENGINE_FILE"
ENV_RUNNING_REPLICAS_FILE: Final = "NOCTAYA_RUNNING_REPLICAS_FILE"
ENV_STANDBY_PORT: Final = "NOCTAYA_STANDBY_PORT"
ENV_STANDBY_TOKEN_FILE: Final = "NOCTAYA_STANDBY_TOKEN_FILE"  # noqa: S105  a variable's name
ENV_HTTP_ENGINE: Final = "NOCTAYA_HTTP_ENGINE"
ENV_LOG_LEVEL: Final = "NOCTAYA_LOG_LEVEL"

# Environment that the gateway and the aggregate scaler share
ENV_SCALER_LISTEN_ADDR: Final = "NOCTAYA_SCALER_LISTEN_ADDR"
ENV_DEMAND_AUTH_TOKEN_FILE: Final = "NOCTAYA_DEMAND_AUTH_TOKEN_FILE"  # noqa: S105  a variable's name
ENV_SCALER_TLS_CERT_FILE: Final = "NOCTAYA_SCALER_TLS_CERT_FILE"
ENV_SCALER_TLS_KEY_FILE: Final = "NOCTAYA_SCALER_TLS_KEY_FILE"
ENV_SCALER_TLS_CLIENT_CA_FILE: Final = "NOCTAYA_SCALER_TLS_CLIENT_CA_FILE"

# Environment of everything that sends traces, beside the OTEL variables
ENV_TRACES_HEADERS_FILE: Final = "NOCTAYA_TRACES_HEADERS_FILE"

# Environment of the aggregate scaler
ENV_AGGREGATOR_LISTEN_ADDR: Final = "NOCTAYA_AGGREGATOR_LISTEN_ADDR"
ENV_MAX_GATEWAY_MEMBERS: Final = "NOCTAYA_MAX_GATEWAY_MEMBERS"
ENV_MAX_GATEWAY_DEMAND: Final = "NOCTAYA_MAX_GATEWAY_DEMAND"
ENV_EXPECTED_GATEWAY_MEMBERS: Final = "NOCTAYA_EXPECTED_GATEWAY_MEMBERS"

# Environment of serving and prewarm containers
ENV_PYTHON_CACHE: Final = "PYTHONPYCACHEPREFIX"
ENV_HF_HOME: Final = "HF_HOME"
ENV_MODELSCOPE_CACHE: Final = "MODELSCOPE_CACHE"
ENV_USE_MODELSCOPE: Final = "VLLM_USE_MODELSCOPE"
ENV_HF_ENDPOINT: Final = "HF_ENDPOINT"
ENV_HF_TOKEN_PATH: Final = "HF_TOKEN_PATH"  # noqa: S105  a variable's name
ENV_HF_MODULES_CACHE: Final = "HF_MODULES_CACHE"
ENV_HF_OFFLINE: Final = "HF_HUB_OFFLINE"
ENV_TRANSFORMERS_OFFLINE: Final = "TRANSFORMERS_OFFLINE"
ENV_MODELSCOPE_OFFLINE: Final = "MODELSCOPE_OFFLINE"
ENV_MODELSCOPE_ENDPOINT: Final = "MODELSCOPE_ENDPOINT"
ENV_MODELSCOPE_DOMAIN: Final = "MODELSCOPE_DOMAIN"

# Environment of the prewarm agent
ENV_PREWARM_SECRET_DIR: Final = "NOCTAYA_PREWARM_SECRET_DIR"  # noqa: S105  a variable's name
ENV_PREWARM_ENDPOINT: Final = "NOCTAYA_PREWARM_ENDPOINT"
ENV_PREWARM_REGION: Final = "NOCTAYA_PREWARM_REGION"
ENV_PREWARM_DEADLINE: Final = "NOCTAYA_PREWARM_DEADLINE"
ENV_PREWARM_PRUNE: Final = "NOCTAYA_PREWARM_PRUNE"
ENV_PREWARM_IN_USE: Final = "NOCTAYA_PREWARM_IN_USE"
ENV_PREWARM_REPAIR: Final = "NOCTAYA_PREWARM_REPAIR"
ENV_PREWARM_SERVED_REVISION: Final = "NOCTAYA_PREWARM_SERVED_REVISION"
ENV_PREWARM_KEEP_ONLY: Final = "NOCTAYA_PREWARM_KEEP_ONLY"
ENV_PREWARM_SPARE: Final = "NOCTAYA_PREWARM_SPARE"
ENV_PREWARM_RETRY_LIMIT: Final = "NOCTAYA_PREWARM_RETRY_LIMIT"
ENV_PREWARM_CA_FILE: Final = "NOCTAYA_PREWARM_CA_FILE"
ENV_PREWARM_LISTEN_ADDR: Final = "NOCTAYA_PREWARM_LISTEN_ADDR"

# A Service name is a DNS label of at most 63 characters; the longest suffix is `-backend` or `-gateway`. KEDA
# puts the name of its autoscaler, which has a longer prefix, into a label of as many.
MAX_SERVICE_NAME_LENGTH: Final = 63
MAX_LLMSERVICE_NAME_LENGTH: Final = MAX_SERVICE_NAME_LENGTH - len("keda-hpa-")
MAX_STORED_LLMSERVICE_NAME_LENGTH: Final = MAX_SERVICE_NAME_LENGTH - len("-backend")
MAX_LLMGATEWAY_NAME_LENGTH: Final = MAX_SERVICE_NAME_LENGTH - len("-llmgateway-scaler")


def backend_service_name(service: str) -> str:
    """Name of the Service in front of the backend Pods."""
    return f"{service}-backend"


def backend_pods_service_name(service: str) -> str:
    """Name of the headless Service whose addresses are the backend Pods."""
    return f"{service}-pods"


def gateway_name(service: str) -> str:
    """Name of the gateway Deployment and its PodDisruptionBudget; the public Service has no suffix."""
    return f"{service}-gateway"


def scaler_name(service: str) -> str:
    """Name of the Service, and with several gateways of the Deployment, that answers KEDA."""
    return f"{service}-scaler"


def cache_claim_name(service: str) -> str:
    """Name of the PersistentVolumeClaim that holds the model cache."""
    return f"{service}-cache"


MAX_COPIES: Final = 8
"""The largest `cache.maxCopies`."""
MAX_LISTED_LABELS: Final = 8
"""The most labels of a node selector that have a list of values."""
MAX_LISTED_VALUES: Final = 32
"""The most values in such a list."""


def copy_claim_name(service: str, number: int) -> str:
    """Name of the claim of one copy of the cache. The first copy has the number 1."""
    first = cache_claim_name(service)
    return first if number == 1 else f"{first}-{number}"


def copy_job_name(service: str) -> str:
    """Name of the Job that fills a copy of the cache."""
    return f"{service}-copy"


def prewarm_job_name(service: str) -> str:
    """Name of the one-time download Job."""
    return f"{service}-prewarm"


def image_pull_job_name(service: str) -> str:
    """Name of the Job that pulls the engine's image during the download."""
    return f"{service}-image"


def update_job_name(service: str) -> str:
    """Name of the Job that downloads new weights beside those of the last good revision."""
    return f"{service}-update"


def repair_job_name(service: str) -> str:
    """Name of the Job that checks the cache after a failed start."""
    return f"{service}-repair"


def adapter_job_name(service: str) -> str:
    """Name of the Job that fetches and checks adapters."""
    return f"{service}-lora"


def source_check_job_name(service: str) -> str:
    """Name of the Job that checks the model's source before the cache's claim is replaced."""
    return f"{service}-check"


def demand_auth_secret_name(service: str) -> str:
    """Name of the Secret that holds the demand report token."""
    return f"{service}-demand-auth"


def shared_gateway_name(llmgateway: str) -> str:
    """Name of an LLMGateway's Deployment and PodDisruptionBudget; the public Service has no suffix."""
    return f"{llmgateway}-llmgateway"


def shared_scaler_name(llmgateway: str) -> str:
    """Name of the Deployment and the Service that answer KEDA for all services of an LLMGateway."""
    return f"{llmgateway}-llmgateway-scaler"


def shared_demand_auth_secret_name(llmgateway: str) -> str:
    """Name of the Secret with the token of an LLMGateway's demand reports."""
    return f"{llmgateway}-llmgateway-demand-auth"


def service_documents_name(llmgateway: str, shard: int) -> str:
    """Name of one of the ConfigMaps that tell the Pods of an LLMGateway of its services."""
    return f"{llmgateway}-services-{shard}"


def remote_keys_name(llmgateway: str) -> str:
    """Name the Secret that the Pods of an LLMGateway mount whole, so that a new key needs no new Pod."""
    return f"{llmgateway}-remote-keys"


def endpoint_url(service: str, namespace: str) -> str:
    """URL under which clients inside the cluster reach the service."""
    return f"http://{service}.{namespace}.svc/v1"
