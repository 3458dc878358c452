# Values of the chart `noctaya-gateway`. README.md and values.schema.json are generated from this file:
# `python -m noctaya_charts write`.

# Name of the service, and of the Service that clients use; the release's if empty. At most 54 characters.
# @schema serviceName
name: ""
# Labels of every object.
# @schema labels
commonLabels: {}
# Annotations of every object.
# @schema annotations
commonAnnotations: {}

global:
  # Registry that replaces the host of every image, for a mirror: `mirror.example.com`.
  imageRegistry: ""
  # Pull Secrets of every Pod of this release, as names or as `name: ...`.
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
  # Image of the gateway.
  # @schema {minLength: 1}
  gateway: noctaya-gateway
  # Image of the aggregate scaler.
  # @schema {minLength: 1}
  aggregateScaler: noctaya-aggregate-scaler
  # Tag of our images; the chart's appVersion if empty.
  tag: ""
  # Pull policy; Kubernetes' own if empty.
  # @schema pullPolicy
  pullPolicy: ""

# Pull Secrets of the Pods.
# @schema pullSecrets
imagePullSecrets: []

# What is behind the gateway: Pods that serve an OpenAI-compatible API.
backend:
  # Name of what KEDA scales. Required, unless demand goes to an aggregate scaler of another release.
  name: ""
  # Its kind.
  # @schema {enum: [Deployment, StatefulSet]}
  kind: Deployment
  # Labels of its Pods. With them come the Services `<name>-backend` and `<name>-pods`, and requests are spread by Pod.
  # @schema labels
  selector: {}
  # Port of its Pods, by number or name.
  # @schema portOrName
  targetPort: 8000
  # The same port's number, under which the gateway reaches single Pods.
  # @schema port
  port: 8000
  # Address of a Service that is there already, such as `http://vllm.models.svc:80`, instead of a selector.
  # @schema {pattern: "^(https?://[^/]+)?$"}
  url: ""
  # With `url`: how single Pods are found - `dns://<headless Service>:<port>` - or empty to go by the Service.
  endpoints: ""
  # Secret with the API key that the Pods ask for, under `api-key`; the gateway shows it to them in place of the clients' own.
  apiKeySecret: ""
  # Path on the backend's port that answers 2xx when it is ready.
  # @schema {pattern: "^/"}
  healthPath: /health

gateway:
  # Gateways; above one, an aggregate scaler sums their demand.
  # @schema {minimum: 1, maximum: 2147483647}
  replicas: 1
  # Requests that one gateway holds or has in flight; more get 429.
  # @schema {minimum: 1}
  maxQueue: 100
  # Longest time a cold request waits, and that demand outlives its client.
  # @schema duration
  activationTimeout: 5m
  # What a cold request gets: it is held, or a 503 at once.
  # @schema {enum: [keepalive, reject]}
  coldStartMode: keepalive
  # Sends heartbeats on held streams.
  heartbeats: true
  # Time between heartbeats.
  # @schema duration
  heartbeatInterval: 10s
  # Says in heartbeats how far the cold start has come.
  progress: false
  # Which engines are asked for the tokens of streams; auto is vLLM and Ollama.
  # @schema {enum: [auto, always, never]}
  streamUsage: auto
  # Longest pause in an answer, which has ten times as long to begin; 0s is no limit.
  # @schema duration
  stallTimeout: 0s
  # How long a gateway that is being removed may finish its requests, after it has served the waiting ones.
  # @schema duration
  drainTimeout: 2m
  # Extra model ids that are listed while nothing runs.
  # @schema strings
  modelIds: []
  # The model's task, then others that its engine answers too; requests for the rest are refused. Empty: unknown.
  # @schema {items: {enum: [generate, embed, rerank, transcribe]}}
  tasks: []
  # Origins that browsers may call from, or `*`.
  # @schema strings
  corsOrigins: []
  # Log level.
  # @schema logLevel
  logLevel: info
  # Requests that get a line on standard output: all, those that waited or failed, those that failed, none.
  # @schema {enum: [all, cold, errors, none]}
  accessLog: cold
  # Pod port for /metrics and /noctaya/*, which no Service exposes. With 0, every client can read them.
  # @schema {minimum: 0, maximum: 65535}
  operationsPort: 0
  # Extra environment of the container: any variable in docs/reference/settings.md.
  # @schema env
  extraEnv: []
  # Resources of the container. If empty, small requests and generous limits.
  # @schema resources
  resources: {}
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
  # Affinity of the Pods. If empty, several gateways prefer different nodes. Without preferred node terms of its own, it also prefers nodes without accelerators.
  # @schema object
  affinity: {}
  # How the Pods spread. A constraint without a labelSelector gets that of the Pods.
  # @schema objects
  topologySpreadConstraints: []
  # Priority class of the Pods.
  priorityClassName: ""
  podDisruptionBudget:
    # Keeps one gateway through voluntary disruptions, if there are several.
    enabled: true

# The Service that clients use.
service:
  # Its type.
  # @schema {enum: [ClusterIP, NodePort, LoadBalancer]}
  type: ClusterIP
  # Its port.
  # @schema port
  port: 80
  # Its annotations.
  # @schema annotations
  annotations: {}

authentication:
  # Secret with the API keys of clients, one per line; no authentication if empty.
  secretName: ""
  # Key of the Secret. Each API key may be followed by name=, rpm=, tpm=, concurrent= and admin=.
  # The line name=NAME key=KEY models=A,B limits a key to those models.
  secretKey: api-key
  # Confirms that an upgrade without `secretName` is meant to remove the API keys of a release that has them.
  removeKeys: false
  # Administrative paths of the engine that every key may use, such as `/v1/load_lora_adapter`; `/*` allows all.
  # @schema {items: {type: string, pattern: "^/[^, ]*$"}}
  allowedAdminPaths: []
  # What each key may do at one gateway, unless its line in the Secret says otherwise; 0 is no limit.
  limits:
    # Requests per minute, which is also the burst size.
    # @schema {minimum: 0, maximum: 1000000}
    requestsPerMinute: 0
    # Requests at a time, waiting and in flight.
    # @schema {minimum: 0, maximum: 1000000}
    concurrentRequests: 0

scaling:
  # Creates the ScaledObject; needs KEDA.
  enabled: true
  # Minimum replicas of the backend.
  # @schema {minimum: 0}
  min: 0
  # Maximum replicas.
  # @schema {minimum: 1}
  max: 1
  # Requests at a time for one replica.
  # @schema {minimum: 1}
  target: 10
  # `queueDepth` counts the requests by `target`; `load` by a replica's room, where the gateway knows it.
  # @schema {enum: [queueDepth, load]}
  metric: queueDepth
  # How long demand must need a further replica before it starts, at most 30 minutes.
  # @schema duration
  scaleUpStabilization: 15s
  # How long demand must be gone before replicas are removed, at most an hour.
  # @schema duration
  scaleDownStabilization: 5m
  # Annotations of the ScaledObject, such as `autoscaling.keda.sh/paused: "true"`.
  # @schema annotations
  annotations: {}

# Mutual TLS between KEDA and the scaler. Off if empty.
tls:
  # Secret with `tls.crt`, `tls.key` and `ca.crt` of the server `<name>-scaler.<namespace>.svc`.
  serverSecret: ""
  authenticationRef:
    # TriggerAuthentication with the client certificate that KEDA presents.
    name: ""
    # Its kind.
    # @schema {enum: [TriggerAuthentication, ClusterTriggerAuthentication]}
    kind: TriggerAuthentication

demandAuth:
  # Secret whose key `token` gateways present to the aggregate scaler, at least 32 characters. Generated if empty. Set it for GitOps, where every render would generate a new token.
  existingSecret: ""

aggregateScaler:
  # Aggregate scaler of another release that gateways report to, `http://<name>-scaler.<namespace>.svc:9091`. That release then has the ScaledObject.
  # @schema {pattern: "^(https?://[^/]+)?$"}
  url: ""
  # Log level.
  # @schema logLevel
  logLevel: info
  # Extra environment of the container.
  # @schema env
  extraEnv: []
  # Resources of the container. If empty, small requests and generous limits.
  # @schema resources
  resources: {}
  # Annotations of the Deployment.
  # @schema annotations
  annotations: {}
  # Labels of the Pod.
  # @schema labels
  podLabels: {}
  # Annotations of the Pod.
  # @schema annotations
  podAnnotations: {}
  # Nodes that the Pod may run on.
  # @schema labels
  nodeSelector: {}
  # Tolerations. By default, Pods leave a lost node within seconds.
  # @schema objects
  tolerations:
    - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
    - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
  # Affinity of the Pod. Without preferred node terms of its own, it also prefers nodes without accelerators.
  # @schema object
  affinity: {}
  # How the Pod spreads.
  # @schema objects
  topologySpreadConstraints: []
  # Priority class of the Pod.
  priorityClassName: ""

serviceMonitor:
  # Creates a ServiceMonitor for the gateways; needs the Prometheus operator's CRDs.
  enabled: false
  # Labels by which a Prometheus finds it.
  # @schema labels
  labels: {}
  # Time between scrapes; Prometheus' own if empty.
  interval: ""

networkPolicy:
  # Lets only clients and KEDA reach the gateways, and only gateways and KEDA the aggregate scaler.
  enabled: false
  # Who may use port 8080, as peers of a NetworkPolicy; everyone in the cluster if empty.
  # @schema objects
  clientsFrom: []
  # Who may use `gateway.operationsPort`, as peers of a NetworkPolicy; everyone in the cluster if empty.
  # @schema objects
  metricsFrom: []
  # Namespace that KEDA's operator runs in.
  kedaNamespace: keda
  # Labels of its Pods, as KEDA's chart and its manifests both have them.
  # @schema labels
  kedaPodLabels:
    app: keda-operator

tracing:
  # Where traces go, as OTLP over HTTP: `http://collector.observability:4318`; nowhere if empty. Must not contain credentials.
  # @schema {pattern: "^(https?://[^@/?# ]+(/[^?# ]*)?)?$"}
  endpoint: ""
  # Secret whose key `headers` goes with the traces, such as `authorization=Bearer%20...`; in the release's namespace.
  # If it is missing, traces are sent without headers. A change needs no restart.
  # Its optional key `ca.crt` verifies the collector's certificate.
  headersSecret: ""
  # Attributes of the traces' resource, such as `deployment.environment: test`.
  # @schema annotations
  resourceAttributes: {}
  # Share of traces that are kept, from 0 to 1.
  # @schema ratio
  samplingRatio: 1
