# Values of the chart `noctaya`. README.md and values.schema.json are generated from this file:
# `python -m noctaya_charts write`.

# Replaces the name of the chart in names and labels.
nameOverride: ""
# Replaces `<release>-noctaya` in names.
fullnameOverride: ""
# Labels of every object.
# @schema labels
commonLabels: {}
# Annotations of every object.
# @schema annotations
commonAnnotations: {}

global:
  # Registry that replaces the host of every image, for a mirror: `mirror.example.com`.
  imageRegistry: ""
  # Pull Secrets for all of these images, as names or as `name: ...`: of the operator's Pods and of those that it makes for services, each looked for in the Pod's own namespace.
  # @schema pullSecrets
  imagePullSecrets: []
  compatibility:
    openshift:
      # Leaves users and groups of Pods to the platform: `auto` does so on OpenShift, which refuses fixed ones.
      # @schema {enum: [auto, force, disabled]}
      adaptSecurityContext: auto

# Images are `registry/name:tag`. A name that has a tag or a digest keeps it; one that begins with a registry's host stands for itself.
image:
  # Registry and path of our images. No registry serves a name under `.invalid`: such images must be loaded into the nodes.
  registry: noctaya.invalid/noctaya
  # Image of the operator.
  # @schema {minLength: 1}
  operator: noctaya
  # Image of the gateways that the operator makes.
  # @schema {minLength: 1}
  gateway: noctaya-gateway
  # Image of the aggregate scalers that the operator makes.
  # @schema {minLength: 1}
  aggregateScaler: noctaya-aggregate-scaler
  # Image of the agent that downloads weights.
  # @schema {minLength: 1}
  prewarmAgent: noctaya-prewarm-agent
  # Image of the ORAS client that pulls `oci://` models.
  # @schema {minLength: 1}
  oras: ghcr.io/oras-project/oras:v1.3.0
  # Tag of our images; the chart's appVersion if empty.
  tag: ""
  # Pull policy of the operator's image. The Pods that it creates use the Kubernetes default.
  # @schema {enum: [Always, IfNotPresent, Never]}
  pullPolicy: IfNotPresent

# Extra pull Secrets of the operator's Pods alone. A service has its own in `spec.imagePullSecrets`.
# @schema pullSecrets
imagePullSecrets: []

crds:
  # Installs and upgrades the CRDs with this release. Uninstalling leaves them, and with them every service.
  install: true
  # Annotations of the CRDs.
  # @schema annotations
  annotations: {}

operator:
  # Number of operator Pods; one leads and the others stand by.
  # @schema {minimum: 1, maximum: 2147483647}
  replicas: 2
  # Enables leader election. Needed with more than one replica.
  leaderElect: true
  # Number of concurrent reconciles.
  # @schema {minimum: 1, maximum: 64}
  workers: 4
  # Lets idle services give their accelerators to waiting ones.
  turns: true
  # Treats all namespaces as one tenant in turns, so that priorities and times count across them.
  singleTenant: false
  # Keeps Karpenter and the Cluster Autoscaler from evicting Pods that load, download or have requests.
  protectWork: true
  # Log level.
  # @schema {enum: [debug, info, warning, error, critical]}
  logLevel: info
  # Extra flags of the operator, `--name=value`.
  # @schema {items: {type: string, pattern: "^--"}}
  extraArgs: []
  # Extra environment of the operator's container.
  # @schema env
  extraEnv: []
  # Resources of the operator's container. One operator with 1,000 services stays below the memory limit.
  # @schema cpuAndMemory
  resources:
    limits:
      cpu: "1"
      memory: 256Mi
    requests:
      cpu: 10m
      memory: 128Mi
  # Labels of the Deployment.
  # @schema labels
  labels: {}
  # Annotations of the Deployment.
  # @schema annotations
  annotations: {}
  # Labels of the Pods.
  # @schema labels
  podLabels: {}
  # Annotations of the Pods.
  # @schema annotations
  podAnnotations: {}
  # Nodes that the Pods may run on.
  # @schema labels
  nodeSelector: {}
  # Tolerations. By default, Pods leave a lost node within seconds.
  # @schema objects
  tolerations:
    - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
    - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
  # Affinity of the Pods. If empty, several replicas prefer different nodes. Without preferred node terms of its own, it also prefers nodes without accelerators.
  # @schema object
  affinity: {}
  # How the Pods spread. A constraint without a labelSelector gets that of the Pods.
  # @schema objects
  topologySpreadConstraints: []
  # Priority class of the Pods.
  priorityClassName: ""
  podDisruptionBudget:
    # Keeps one operator through voluntary disruptions, if there are several.
    enabled: true

gateway:
  # Gateways of each service; above one, an aggregate scaler sums their demand.
  # @schema {minimum: 1, maximum: 2147483647}
  replicas: 1
  # Pod port for /metrics and /noctaya/*, which no Service exposes; an LLMGateway may name another. With 0, every client can read them.
  # @schema {minimum: 0, maximum: 65535}
  operationsPort: 0

commonMetadata:
  # Keys of `spec.commonMetadata` that reach objects, such as `team` or `example.com/*`. An empty list allows none.
  # @schema {items: {type: string, pattern: "^([a-z0-9*]([-a-z0-9.*]*[a-z0-9*])?/)?[A-Za-z0-9*]([-A-Za-z0-9_.*]{0,61}[A-Za-z0-9*])?$"}}
  allowedKeys: ["*"]

podTemplates:
  # Who may use `spec.podTemplate`: nobody, InferenceRuntimes, or LLMServices too. With `all`, whoever writes an LLMService can run any Pod in its namespace.
  # @schema {enum: [none, runtimes, all]}
  allow: runtimes
  # Pod template merged over the gateways of LLMServices and LLMGateways; their container is `gateway`.
  # @schema podTemplate
  gateway: {}
  # Pod template merged over the aggregate scalers; their container is `scaler`.
  # @schema podTemplate
  scaler: {}
  # Pod template merged over the prewarm Jobs; their container is `prewarm`.
  # @schema podTemplate
  prewarm: {}

# Namespaces that the operator manages and has permissions in; all if empty. They must exist.
# @schema namespaces
namespaces: []

serviceAccount:
  # Creates the operator's ServiceAccount.
  create: true
  # Its name; required if not made here.
  name: ""
  # Its annotations.
  # @schema annotations
  annotations: {}

rbac:
  # Creates the operator's roles and bindings.
  create: true
  # Lets the operator read the logs of Pods, so that a service's status shows why its engine failed.
  engineLogs: true
  # Lets the operator create Pods, which it does only as dry runs, so that the status shows what admission will refuse.
  podDryRuns: true
  userRoles:
    # Creates roles for users: admin, editor and viewer of LLMServices and of InferenceRuntimes.
    create: true
    # Adds them to Kubernetes' own admin, edit and view. InferenceRuntimes stay read-only.
    aggregate: true

metrics:
  # Serves /metrics on port 8080, over plain HTTP and inside the cluster, and makes a Service for it.
  enabled: true
  service:
    # Labels of the Service.
    # @schema labels
    labels: {}
    # Annotations of the Service.
    # @schema annotations
    annotations: {}
  serviceMonitor:
    # Creates a ServiceMonitor; needs the Prometheus operator's CRDs.
    enabled: false
    # Namespace of the ServiceMonitor; the release's if empty.
    namespace: ""
    # Labels by which a Prometheus finds it.
    # @schema labels
    labels: {}
    # Time between scrapes; Prometheus' own if empty.
    interval: ""
    # Time a scrape may take; Prometheus' own if empty.
    scrapeTimeout: ""
    # Relabelings of targets.
    # @schema objects
    relabelings: []
    # Relabelings of samples.
    # @schema objects
    metricRelabelings: []

networkPolicy:
  # Lets nothing but scrapes reach the operator's Pods. Probes come from the node, which policies let through.
  enabled: false
  # Who may scrape, as peers of a NetworkPolicy; everyone in the cluster if empty.
  # @schema objects
  metricsFrom: []
  # Egress rules; unrestricted if empty. Allow the API server, DNS, gateways (8080, or their operations port), download Pods (8080, 8081) and the trace collector.
  # @schema objects
  egress: []

tracing:
  # Where traces go, as OTLP over HTTP: `http://collector.observability:4318`; nowhere if empty. Must not contain credentials.
  # @schema {pattern: "^(https?://[^@/?# ]+(/[^?# ]*)?)?$"}
  endpoint: ""
  # Secret whose key `headers` goes with the traces, such as `authorization=Bearer%20...`; in the release's namespace and, for gateways and aggregate scalers, in the namespace of each service.
  # If it is missing, traces are sent without headers. A change needs no restart.
  # Its optional key `ca.crt` verifies the collector's certificate.
  headersSecret: ""
  # Attributes of the traces' resource, such as `deployment.environment: test`.
  # @schema annotations
  resourceAttributes: {}
  # Share of traces that are kept, from 0 to 1.
  # @schema ratio
  samplingRatio: 1
