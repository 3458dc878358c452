---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: llmservices.serving.noctaya.io
spec:
  conversion:
    strategy: None
  group: serving.noctaya.io
  names:
    categories:
    - noctaya
    kind: LLMService
    listKind: LLMServiceList
    plural: llmservices
    shortNames:
    - llm
    singular: llmservice
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.resolvedRuntime
      name: Runtime
      type: string
    - jsonPath: .status.replicas
      name: Replicas
      type: integer
    - jsonPath: .status.keep.state
      name: Kept
      priority: 1
      type: string
    - jsonPath: .status.gateway
      name: Gateway
      priority: 1
      type: string
    - jsonPath: .status.schedule.current.name
      name: Schedule
      priority: 1
      type: string
    - jsonPath: .status.standby.state
      name: Standby
      priority: 1
      type: string
    - jsonPath: .status.standby.device
      name: Device
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A large language model behind an OpenAI-compatible endpoint, at zero replicas while
          it is idle.
        properties:
          apiVersion:
            description: Version of the API that the object is written for.
            type: string
          kind:
            description: Kind of the object.
            type: string
          metadata:
            type: object
          spec:
            description: Desired state.
            properties:
              cache:
                default: {}
                description: Where weights are kept between starts.
                properties:
                  claimName:
                    description: Use this existing ReadWriteMany claim, which no service may own. Services
                      that share it download each model only once.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  kernels:
                    description: Keep the code that Triton, FlashInfer, the driver and similar libraries
                      compile, for the next start. On a prewarmed SharedPVC, the service gets a directory
                      of its own for all compiled code.
                    type: boolean
                  maxCopies:
                    description: On how many nodes, or in how many zones, a prewarmed NodeLocalPVC may
                      exist, so that the model can start where an accelerator is free. Each copy is a
                      claim. 1 if absent.
                    format: int32
                    maximum: 8
                    minimum: 1
                    type: integer
                  prewarm:
                    description: Download the weights before the first start, without an accelerator.
                      Off by default; always on for oci://, s3:// and PerReplica.
                    type: boolean
                  prewarmTimeout:
                    description: Time limit for the download; 12h if absent.
                    type: string
                  readAhead:
                    description: Read the weights into free memory while vLLM or SGLang starts. Off by
                      default.
                    type: boolean
                  replace:
                    description: 'Allow changes that delete cached weights: a new model, or claim settings
                      that need a new claim (applied at zero replicas). By default such changes are rejected.'
                    type: boolean
                  replaceStranded:
                    description: Delete the service's claim and download the weights again when a replica
                      is wanted and no node can reach the claim's volume any more. Off by default.
                    type: boolean
                  retain:
                    description: Keep the claim and its weights when the service is deleted. Off by default.
                    type: boolean
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of the claim, or of each replica's volume; 50Gi if absent. A claim
                      can grow where the StorageClass allows expansion.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity that is not negative, such as 500m or 16Gi
                      rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                  storageClassName:
                    description: StorageClass of the claim; absent or empty means the cluster's default,
                      and with PerReplica the node's own disk.
                    type: string
                  strategy:
                    default: NodeLocalPVC
                    description: 'NodeLocalPVC: a ReadWriteOnce claim. SharedPVC: a ReadWriteMany claim
                      for replicas on several nodes. PerReplica: each replica downloads the weights to
                      a volume that goes with its Pod. HostPath: a directory of the node. None: nothing
                      is kept. BakedImage is reserved.'
                    enum:
                    - NodeLocalPVC
                    - HostPath
                    - SharedPVC
                    - PerReplica
                    - BakedImage
                    - None
                    type: string
                type: object
                x-kubernetes-validations:
                - message: claimName needs the strategy SharedPVC
                  rule: '!has(self.claimName) || (has(self.strategy) && self.strategy == ''SharedPVC'')'
                - message: 'with claimName the claim is not the service''s: size, storageClassName and
                    retain do not apply'
                  rule: '!has(self.claimName) || !(has(self.size) || has(self.storageClassName) || (has(self.retain)
                    && self.retain))'
                - message: prewarmTimeout must be a duration greater than zero, such as 2h
                  rule: '!has(self.prewarmTimeout) || duration(self.prewarmTimeout) > duration(''0s'')'
                - message: maxCopies above 1 needs the strategy NodeLocalPVC
                  rule: '!has(self.maxCopies) || self.maxCopies == 1 || !has(self.strategy) || self.strategy
                    == ''NodeLocalPVC'''
              commonMetadata:
                description: Labels and annotations for the objects and Pods that are made for the service.
                properties:
                  annotations:
                    additionalProperties:
                      maxLength: 1024
                      type: string
                    description: Annotations to add.
                    maxProperties: 32
                    type: object
                  labels:
                    additionalProperties:
                      maxLength: 63
                      pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                      type: string
                    description: Labels to add. Put a value that looks like a number in quotes.
                    maxProperties: 32
                    type: object
                type: object
                x-kubernetes-validations:
                - message: labels must have keys such as team or example.com/cost-centre
                  rule: '!has(self.labels) || self.labels.all(key, size(key) <= 253 && key.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$''))'
                - message: labels must not have keys that steer Noctaya, Kubernetes or another controller
                  rule: '!has(self.labels) || self.labels.all(key, !key.matches(''(^|[.])(noctaya[.]io|kubernetes[.]io|k8s[.]io|x-k8s[.]io|keda[.]sh|karpenter[.]sh|volcano[.]sh|kai[.]scheduler|run[.]ai|yunikorn[.]apache[.]org|koordinator[.]sh|nvidia[.]com|amd[.]com|huawei[.]com|hami[.]io|cri-o[.]io|nri[.]io|istio[.]io|linkerd[.]io|kuma[.]io|cilium[.]io|projectcalico[.]org|cncf[.]io|ovn[.]org|metallb[.]io|tailscale[.]com|amazonaws[.]com|k8s[.]aws|google[.]com|gke[.]io|azure[.]com|azure[.]workload[.]identity|openshift[.]io|spiffe[.]io|hashicorp[.]com|banzaicloud[.]io|cert-manager[.]io|dapr[.]io|opentelemetry[.]io|argoproj[.]io|fluxcd[.]io|helm[.]sh|velero[.]io|k8up[.]io|kyverno[.]io|gatekeeper[.]sh|emberstack[.]com|mittwald[.]de)/|^(pod-template-hash|controller-revision-hash|controller-uid|job-name|aadpodidbinding)$|^(io[.]kubernetes|io[.]katacontainers|io[.]cilium|dev[.]gvisor)[.]'')
                    || key.matches(''^app[.]kubernetes[.]io/(component|instance|part-of|version)$''))'
                - message: annotations must have keys such as team or example.com/cost-centre
                  rule: '!has(self.annotations) || self.annotations.all(key, size(key) <= 253 && key.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$''))'
                - message: annotations must not have keys that steer Noctaya, Kubernetes or another controller
                  rule: '!has(self.annotations) || self.annotations.all(key, !key.matches(''(^|[.])(noctaya[.]io|kubernetes[.]io|k8s[.]io|x-k8s[.]io|keda[.]sh|karpenter[.]sh|volcano[.]sh|kai[.]scheduler|run[.]ai|yunikorn[.]apache[.]org|koordinator[.]sh|nvidia[.]com|amd[.]com|huawei[.]com|hami[.]io|cri-o[.]io|nri[.]io|istio[.]io|linkerd[.]io|kuma[.]io|cilium[.]io|projectcalico[.]org|cncf[.]io|ovn[.]org|metallb[.]io|tailscale[.]com|amazonaws[.]com|k8s[.]aws|google[.]com|gke[.]io|azure[.]com|azure[.]workload[.]identity|openshift[.]io|spiffe[.]io|hashicorp[.]com|banzaicloud[.]io|cert-manager[.]io|dapr[.]io|opentelemetry[.]io|argoproj[.]io|fluxcd[.]io|helm[.]sh|velero[.]io|k8up[.]io|kyverno[.]io|gatekeeper[.]sh|emberstack[.]com|mittwald[.]de)/|^(pod-template-hash|controller-revision-hash|controller-uid|job-name|aadpodidbinding)$|^(io[.]kubernetes|io[.]katacontainers|io[.]cilium|dev[.]gvisor)[.]'')
                    || key.matches(''^app[.]kubernetes[.]io/(component|instance|part-of|version)$''))'
              endpoint:
                default: {}
                description: The gateway that clients talk to.
                properties:
                  accessLog:
                    default: cold
                    description: Requests to log to stdout; cold means those that waited or failed.
                    enum:
                    - all
                    - cold
                    - errors
                    - none
                    type: string
                  authentication:
                    description: API keys that clients must send. If absent, the service uses the keys
                      that it last inherited from an LLMGateway. If it has none, no key is needed.
                    properties:
                      limits:
                        description: Default limits per key; requests over them get 429.
                        properties:
                          concurrentRequests:
                            description: Maximum open requests per gateway; unlimited if absent.
                            format: int32
                            maximum: 1000000
                            minimum: 1
                            type: integer
                          requestsPerMinute:
                            description: Rate limit and burst size per gateway; unlimited if absent.
                            format: int32
                            maximum: 1000000
                            minimum: 1
                            type: integer
                        type: object
                      secretRef:
                        description: Secret with the accepted API keys. A changed Secret takes effect
                          without a restart.
                        properties:
                          key:
                            description: Secret key with one API key per line, each optionally followed
                              by name=, rpm=, tpm=, concurrent= and admin=. The line name=NAME key=KEY
                              models=A,B limits a key to those models.
                            minLength: 1
                            type: string
                          name:
                            description: Name of the Secret.
                            minLength: 1
                            type: string
                        required: &id005
                        - name
                        - key
                        type: object
                    required:
                    - secretRef
                    type: object
                  coldStart:
                    default: {}
                    description: What happens to requests while no backend is ready.
                    properties:
                      heartbeatInterval:
                        default: 10s
                        description: Time between the comments that keep a held stream alive.
                        type: string
                      heartbeats:
                        default: true
                        description: Whether held streams get heartbeats. Without them nothing is sent
                          before the backend answers.
                        type: boolean
                      mode:
                        default: keepalive
                        description: keepalive holds a request until the backend is ready; reject answers
                          503 at once.
                        enum:
                        - keepalive
                        - reject
                        type: string
                      progress:
                        default: false
                        description: Include the start's progress in heartbeats. The x-noctaya-progress
                          header overrides this.
                        type: boolean
                    type: object
                    x-kubernetes-validations:
                    - message: heartbeatInterval must be a duration greater than zero, such as 10s
                      rule: '!has(self.heartbeatInterval) || duration(self.heartbeatInterval) > duration(''0s'')'
                  cors:
                    description: CORS settings; left to the engine if absent.
                    properties:
                      origins:
                        description: Allowed origins, such as https://app.example.com, or * for any.
                        items:
                          pattern: ^([*]|[a-z][a-z0-9+.-]*://[^/?#\s,]+)$
                          type: string
                        minItems: 1
                        type: array
                    required:
                    - origins
                    type: object
                  engineKeyRef:
                    description: API key that the gateway sends to the engine. If the service has neither
                      this field nor authentication, the gateway forwards the client's key.
                    properties:
                      key:
                        description: Key that holds the engine's API key.
                        minLength: 1
                        type: string
                      name:
                        description: Name of the Secret.
                        minLength: 1
                        type: string
                    required:
                    - name
                    - key
                    type: object
                  fallback:
                    description: Name of an LLMService or a remote model behind the same LLMGateway, which
                      answers while this service can't.
                    maxLength: 63
                    minLength: 1
                    type: string
                  fallbackAfter:
                    description: How long a request waits for this service before the fallback answers;
                      0s if absent.
                    type: string
                  isolateEngine:
                    description: If true, a NetworkPolicy admits only the service's gateways to the engine's
                      Pods. A service with scaling.standby always gets that policy.
                    type: boolean
                  maxQueue:
                    default: 100
                    description: Requests, waiting and in flight, that one gateway replica admits.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  openAICompatible:
                    default: true
                    description: Whether the backend speaks the OpenAI API. For information only.
                    type: boolean
                  overflowAfter:
                    description: How long a request waits for room at this service's busy replicas before
                      the fallback answers. If absent, the request keeps waiting.
                    type: string
                  public:
                    description: If true, clients need no API key, and keys inherited from an LLMGateway
                      are dropped.
                    type: boolean
                  requestsToWake:
                    description: Requests that one gateway must get within ten minutes to start this service;
                      1 if absent. The fallback answers the earlier requests.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                  resources:
                    description: Resources of each gateway container.
                    properties:
                      limits:
                        description: Resource limits.
                        properties:
                          cpu:
                            anyOf: &id001
                            - type: integer
                            - type: string
                            description: CPU cores, for example 500m.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations: &id002
                            - message: must be a quantity that is not negative, such as 500m or 16Gi
                              rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                          memory:
                            anyOf: &id003
                            - type: integer
                            - type: string
                            description: Memory in bytes, for example 256Mi.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations: &id004
                            - message: must be a quantity that is not negative, such as 500m or 16Gi
                              rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                        type: object
                      requests:
                        description: Resource requests.
                        properties:
                          cpu:
                            anyOf: *id001
                            description: CPU cores, for example 500m.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations: *id002
                          memory:
                            anyOf: *id003
                            description: Memory in bytes, for example 256Mi.
                            pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                            x-kubernetes-int-or-string: true
                            x-kubernetes-validations: *id004
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: requests.cpu must not be greater than limits.cpu
                      rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.cpu) || !has(self.limits.cpu)
                        || !quantity(string(self.requests.cpu)).isGreaterThan(quantity(string(self.limits.cpu)))'
                    - message: requests.memory must not be greater than limits.memory
                      rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.memory) ||
                        !has(self.limits.memory) || !quantity(string(self.requests.memory)).isGreaterThan(quantity(string(self.limits.memory)))'
                  stallTimeout:
                    description: How long an answer may pause before it ends with an error. The first
                      output may take ten times as long. No limit if absent or 0s.
                    type: string
                  streamUsage:
                    description: Which engines the gateway asks to report the tokens of a stream. The
                      default, auto, means vLLM and Ollama.
                    enum:
                    - auto
                    - always
                    - never
                    type: string
                type: object
                x-kubernetes-validations:
                - message: 'public: true means that no API key is needed; remove either it or authentication'
                  rule: '!has(self.authentication) || !has(self.public) || !self.public'
                - message: stallTimeout must be a duration that is not negative, such as 5m
                  rule: '!has(self.stallTimeout) || duration(self.stallTimeout) >= duration(''0s'')'
                - message: fallbackAfter must be a duration that is not negative, such as 2s
                  rule: '!has(self.fallbackAfter) || duration(self.fallbackAfter) >= duration(''0s'')'
                - message: fallbackAfter needs a fallback
                  rule: has(self.fallback) || !has(self.fallbackAfter)
                - message: overflowAfter must be a duration that is not negative, such as 5s
                  rule: '!has(self.overflowAfter) || duration(self.overflowAfter) >= duration(''0s'')'
                - message: overflowAfter needs a fallback
                  rule: has(self.fallback) || !has(self.overflowAfter)
                - message: requestsToWake above 1 needs a fallback, which answers the earlier requests
                  rule: has(self.fallback) || !has(self.requestsToWake) || self.requestsToWake == 1
              imagePullSecrets:
                description: Secrets for pulling the images of every Pod of the service.
                items:
                  description: Names an object in the same namespace.
                  properties:
                    name:
                      default: ''
                      description: Name of the object, in the same namespace.
                      type: string
                  type: object
                  x-kubernetes-map-type: atomic
                type: array
              model:
                description: The model to serve.
                properties:
                  catalogRef:
                    description: Reserved; setting it makes the service Degraded.
                    type: string
                  servedNames:
                    description: 'The names that the engine serves, without commas: the main one, then
                      further names and adapters. Read from the engine''s command line if absent. It does
                      not change the engine.'
                    items:
                      maxLength: 512
                      pattern: ^[^\s,]+( [^\s,]+)*$
                      type: string
                    maxItems: 1000
                    type: array
                  source:
                    description: The model, named by its URI.
                    properties:
                      allowTags:
                        description: Allow a tag in an oci:// uri. The first download pins its digest
                          in status.model. Off by default.
                        type: boolean
                      endpoint:
                        description: URL of a hub mirror or S3 server. For an oci:// registry without
                          TLS, its http:// URL.
                        maxLength: 1024
                        pattern: ^https?://[^/?#@\s]+(/[^?#@\s]*)?$
                        type: string
                      files:
                        description: Filters the files to prewarm.
                        properties:
                          exclude:
                            description: Glob patterns for files to skip, even if included.
                            items:
                              maxLength: 256
                              minLength: 1
                              type: string
                            maxItems: 64
                            type: array
                          include:
                            description: 'Glob patterns for the paths to download; * means every file.
                              Without any pattern: the configuration, the tokenizer and one copy of the
                              weights.'
                            items:
                              maxLength: 256
                              minLength: 1
                              type: string
                            maxItems: 64
                            type: array
                        type: object
                      region:
                        description: S3 region; detected if absent.
                        pattern: ^[a-z0-9-]{1,63}$
                        type: string
                      secretRef:
                        description: 'Secret in the namespace of the service with the credentials. oci://:
                          type kubernetes.io/dockerconfigjson. hf:// and modelscope://: key token. s3://:
                          keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, where needed, AWS_SESSION_TOKEN.
                          A key ca.crt adds certificate authorities.'
                        properties:
                          name:
                            default: ''
                            description: Name of the object, in the same namespace.
                            type: string
                        type: object
                        x-kubernetes-map-type: atomic
                      uri:
                        description: 'Where the weights are: hf://org/name[@revision], huggingface://...,
                          modelscope://org/name[@revision], s3://bucket[/prefix], pvc://claim[/path] or
                          oci://registry/repository@sha256:digest. One GGUF model: hf://org/name:Q4_K_M[@revision],
                          hf://org/name/file.gguf[@revision] or s3://bucket/file.gguf.'
                        minLength: 1
                        type: string
                    required:
                    - uri
                    type: object
                    x-kubernetes-validations:
                    - message: secretRef is not used with a pvc:// uri
                      rule: '!has(self.secretRef) || !self.uri.matches(''(?i)^pvc://'')'
                    - message: secretRef.name must not be empty
                      rule: '!has(self.secretRef) || (has(self.secretRef.name) && size(self.secretRef.name)
                        > 0)'
                    - message: endpoint is not used with a pvc:// uri
                      rule: '!has(self.endpoint) || !self.uri.matches(''(?i)^pvc://'')'
                    - message: region is only used with an s3:// uri
                      rule: '!has(self.region) || self.uri.matches(''(?i)^s3://'')'
                    - message: files is only used with hf://, modelscope:// and s3:// uris
                      rule: '!has(self.files) || self.uri.matches(''(?i)^(hf|huggingface|modelscope|s3)://'')'
                    - message: allowTags is only used with an oci:// uri
                      rule: '!has(self.allowTags) || !self.allowTags || self.uri.matches(''(?i)^oci://'')'
                  task:
                    description: What the model is for. It is shown in /v1/models, and requests that such
                      a model can't answer are refused without waking it. It does not change the engine.
                    enum:
                    - generate
                    - embed
                    - rerank
                    - transcribe
                    type: string
                type: object
                x-kubernetes-validations:
                - message: exactly one of source and catalogRef must be given
                  rule: has(self.source) != (has(self.catalogRef) && size(self.catalogRef) > 0)
              podTemplate:
                description: A PodTemplateSpec that is merged over the engine's Pod, after that of the
                  runtime. The engine's container is `serving`. Needs podTemplates.allow=all in the operator's
                  chart.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              resources:
                default: {}
                description: Resources of one backend replica.
                properties:
                  accelerators:
                    default: 1
                    description: Accelerators per replica. Not used by runtimes of the vendor cpu.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  cpu:
                    anyOf:
                    - type: integer
                    - type: string
                    description: CPU request per replica.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity that is not negative, such as 500m or 16Gi
                      rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                  cpuLimit:
                    anyOf:
                    - type: integer
                    - type: string
                    description: CPU limit per replica, for namespaces whose quota asks for one. No limit
                      if absent.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity that is not negative, such as 500m or 16Gi
                      rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                  fraction:
                    description: The part of a device that a replica takes, so that models can share the
                      device. If absent, a replica takes whole devices. In a cluster, the runtime needs
                      accelerator.sharing or the vendor cpu. The sharing method ExtendedResource requires
                      a fraction.
                    properties:
                      cores:
                        description: Percent of each accelerator's compute, 1 to 100; only with HAMi or
                          Volcano.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      memory:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Memory that an awake replica takes on each of its accelerators. With
                          a runtime of the vendor cpu, this is host memory.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: must be a quantity that is not negative, such as 500m or 16Gi
                          rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                    type: object
                  memory:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Memory per replica, request and limit.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: must be a quantity that is not negative, such as 500m or 16Gi
                      rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                type: object
                x-kubernetes-validations:
                - message: cpu must not be greater than cpuLimit
                  rule: '!has(self.cpu) || !has(self.cpuLimit) || !quantity(string(self.cpu)).isGreaterThan(quantity(string(self.cpuLimit)))'
              runtime:
                description: The InferenceRuntime that serves it.
                properties:
                  argsOverride:
                    description: Arguments appended to those of the runtime; template actions are rendered.
                    items:
                      type: string
                    type: array
                  files:
                    additionalProperties:
                      maxLength: 65536
                      type: string
                    description: Text files by name, such as a chat template. The engine finds them in
                      /var/run/noctaya/files. Template actions are not rendered. Not for secrets.
                    maxProperties: 8
                    type: object
                  name:
                    description: Name of the InferenceRuntime to use.
                    type: string
                  selector:
                    description: Selects a runtime by vendor instead of by name.
                    properties:
                      vendor:
                        description: Acceptable vendors, in order of preference.
                        items:
                          description: Who makes the accelerator; `cpu` means that there is none.
                          enum:
                          - nvidia
                          - ascend
                          - amd
                          - intel
                          - cpu
                          type: string
                        minItems: 1
                        type: array
                    type: object
                type: object
                x-kubernetes-validations:
                - message: exactly one of name and selector.vendor must be given
                  rule: (has(self.name) && size(self.name) > 0) != (has(self.selector) && has(self.selector.vendor)
                    && size(self.selector.vendor) > 0)
                - message: files must have names such as chat.jinja, of at most 63 characters
                  rule: '!has(self.files) || self.files.all(name, name.matches(''^[A-Za-z0-9_-][A-Za-z0-9._-]{0,62}$''))'
                - message: files must have at most 65536 bytes together
                  rule: '!has(self.files) || self.files.map(name, size(bytes(self.files[name]))).sum()
                    <= 65536'
              scaling:
                default: {}
                description: How many replicas run, and when.
                properties:
                  activationTimeout:
                    default: 5m
                    description: How long a request waits for the first replica. The start continues this
                      long if the client disconnects.
                    type: string
                  concurrency:
                    description: Requests that one replica gets at once; further requests wait in the
                      gateway. If absent, a replica gets as many as its engine has room for, and llama-server's
                      spare slots get the requests that fit.
                    format: int32
                    maximum: 100000
                    minimum: 1
                    type: integer
                  drainTimeout:
                    default: 2m
                    description: How long a terminating gateway or replica has to finish its requests.
                      For replicas, this applies only if the runtime has lifecycle.preStopDrain.
                    type: string
                  externalScaler:
                    description: Settings of the endpoint that KEDA asks for demand.
                    properties:
                      tls:
                        description: Mutual TLS; plaintext inside the cluster if absent.
                        properties:
                          authenticationRef:
                            description: KEDA object with the client certificate.
                            properties:
                              kind:
                                default: TriggerAuthentication
                                description: TriggerAuthentication in the same namespace, or ClusterTriggerAuthentication.
                                enum:
                                - TriggerAuthentication
                                - ClusterTriggerAuthentication
                                type: string
                              name:
                                description: Name of the authentication object.
                                minLength: 1
                                type: string
                            required:
                            - name
                            type: object
                          serverSecretName:
                            description: Secret with tls.crt, tls.key and ca.crt, in the namespace of
                              the service.
                            minLength: 1
                            type: string
                        required:
                        - serverSecretName
                        - authenticationRef
                        type: object
                    type: object
                  keepWarm:
                    description: How long the last replica stays after its last request. After scaleDownStabilization
                      it stops early for an unschedulable Pod that needs its room, with some exceptions.
                      Off if absent.
                    type: string
                  max:
                    default: 1
                    description: Maximum number of replicas.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  maxWait:
                    default: 1m
                    description: How long this service waits for another service to become idle. After
                      that, it takes the accelerators of a service that is in use.
                    type: string
                  metric:
                    default: queueDepth
                    description: 'Metric to scale on: load compares the requests with the room that a
                      replica has, and queueDepth with target. kvCacheUtil is reserved and makes the service
                      Degraded.'
                    enum:
                    - queueDepth
                    - kvCacheUtil
                    - load
                    type: string
                  min:
                    default: 0
                    description: Minimum number of replicas.
                    format: int32
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  minRunTime:
                    default: 1m
                    description: How long the service keeps its accelerators while it is in use and another
                      service waits. It keeps them at least 1.25 times as long as its start took.
                    type: string
                  priority:
                    default: 0
                    description: Within a namespace, services with a higher number get accelerators first
                      and yield them last.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  scaleDownStabilization:
                    default: 5m
                    description: How long demand must stay lower before replicas are removed.
                    type: string
                  scaleUpStabilization:
                    description: How long demand must need a further replica before it starts; 15s if
                      absent. The first replica starts at once.
                    type: string
                  schedules:
                    description: Recurring windows in which the service keeps replicas or stays at zero.
                      If windows overlap, an asleep window wins; otherwise the highest min applies.
                    items:
                      description: A recurring window in which the service keeps replicas, or stays at
                        zero.
                      properties:
                        asleep:
                          default: false
                          description: Whether the service stays at zero in the window and refuses requests.
                          type: boolean
                        end:
                          description: Cron line that closes the window.
                          maxLength: 128
                          type: string
                        min:
                          description: Replicas that run in the window even without demand.
                          format: int32
                          maximum: 2147483647
                          minimum: 1
                          type: integer
                        name:
                          description: Name of the schedule in the status and in errors for clients.
                          maxLength: 63
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        start:
                          description: Cron line that opens the window, as in KEDA's cron trigger.
                          maxLength: 128
                          type: string
                        timeZone:
                          description: IANA time zone of both lines, such as Europe/Berlin or UTC.
                          maxLength: 64
                          minLength: 1
                          type: string
                      required:
                      - name
                      - start
                      - end
                      - timeZone
                      type: object
                      x-kubernetes-validations:
                      - message: start must be a cron line of five fields with spaces between them (minute,
                          hour, day of month, month, day of week), such as 0 8 * * mon-fri
                        rule: self.start.matches('^ *[!-~]+( +[!-~]+){4} *$')
                      - message: end must be a cron line of five fields with spaces between them (minute,
                          hour, day of month, month, day of week), such as 0 8 * * mon-fri
                        rule: self.end.matches('^ *[!-~]+( +[!-~]+){4} *$')
                      - message: 'a schedule needs either min or asleep: true'
                        rule: has(self.min) != (has(self.asleep) && self.asleep)
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  standby:
                    description: Experimental, for vLLM and SGLang. How long after its last request the
                      model stays in host memory before it goes to zero. Off if absent.
                    type: string
                  target:
                    default: 10
                    description: Target number of waiting and running requests per replica. The metric
                      load uses it only for an engine whose room is unknown.
                    format: int32
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  turns:
                    default: true
                    description: 'Whether the service takes turns: it yields its accelerators or memory
                      to waiting services, and other services yield theirs when it waits.'
                    type: boolean
                  yieldAfterIdle:
                    description: How long the service must be idle before it yields accelerators. If absent,
                      a tenth of its last start and at least 0.5s.
                    type: string
                  yieldTimeout:
                    description: How long running answers have to end when the service yields accelerators;
                      15m if absent.
                    type: string
                type: object
                x-kubernetes-validations:
                - message: min must not be greater than max, which is 1 unless given
                  rule: '!has(self.min) || !has(self.max) || self.min <= self.max'
                - message: activationTimeout must be a duration greater than zero, such as 5m
                  rule: '!has(self.activationTimeout) || duration(self.activationTimeout) > duration(''0s'')'
                - message: drainTimeout must be a duration that is not negative, such as 2m
                  rule: '!has(self.drainTimeout) || duration(self.drainTimeout) >= duration(''0s'')'
                - message: minRunTime must be a duration that is not negative, such as 1m
                  rule: '!has(self.minRunTime) || duration(self.minRunTime) >= duration(''0s'')'
                - message: maxWait must be a duration that is not negative, such as 1m
                  rule: '!has(self.maxWait) || duration(self.maxWait) >= duration(''0s'')'
                - message: yieldAfterIdle must be a duration that is not negative, such as 30s
                  rule: '!has(self.yieldAfterIdle) || duration(self.yieldAfterIdle) >= duration(''0s'')'
                - message: yieldTimeout must be a duration that is not negative, such as 15m
                  rule: '!has(self.yieldTimeout) || duration(self.yieldTimeout) >= duration(''0s'')'
                - message: standby must be a duration from 1s to 8760h, such as 8h; remove it to turn
                    standby off
                  rule: '!has(self.standby) || (duration(self.standby) >= duration(''1s'') && duration(self.standby)
                    <= duration(''8760h''))'
                - message: keepWarm must be a duration from 0s to 8760h, such as 8h
                  rule: '!has(self.keepWarm) || (duration(self.keepWarm) >= duration(''0s'') && duration(self.keepWarm)
                    <= duration(''8760h''))'
                - message: scaleDownStabilization must be a duration of whole seconds from 0s to 1h
                  rule: '!has(self.scaleDownStabilization) || (self.scaleDownStabilization.matches(''^[-+]?(0|(([0-9]+([.][0-9]*)?|[.][0-9]+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h))+)$'')
                    && duration(self.scaleDownStabilization) >= duration(''0s'') && duration(self.scaleDownStabilization)
                    <= duration(''1h'') && timestamp(0) + duration(self.scaleDownStabilization) == timestamp(duration(self.scaleDownStabilization).getSeconds()))'
                - message: scaleUpStabilization must be a duration from 0s to 30m, such as 1m
                  rule: '!has(self.scaleUpStabilization) || (duration(self.scaleUpStabilization) >= duration(''0s'')
                    && duration(self.scaleUpStabilization) <= duration(''30m''))'
                - message: min of a schedule must not be greater than max, which is 1 unless given
                  rule: '!has(self.schedules) || !has(self.max) || self.schedules.all(s, !has(s.min) ||
                    s.min <= self.max)'
              updatePolicy:
                description: 'What happens when the engine or its weights change, here or in the runtime.
                  Replace, or absent: the change applies. Rollback: if its first start fails, the last
                  revision that served starts instead. Verify: as Rollback, and a sleeping model is started
                  once to find out.'
                enum:
                - Replace
                - Rollback
                - Verify
                type: string
              variants:
                description: Further names of the model, each with a LoRA adapter, request parameters,
                  or both.
                items:
                  description: A further name of the model. It shares the model's queue and replicas.
                  properties:
                    adapter:
                      description: The LoRA adapter that answers. If absent, the model itself does.
                      properties:
                        allowTags:
                          description: Allow a tag in an oci:// uri. The first download pins its digest
                            in status.model. Off by default.
                          type: boolean
                        endpoint:
                          description: URL of a hub mirror or S3 server. For an oci:// registry without
                            TLS, its http:// URL.
                          maxLength: 1024
                          pattern: ^https?://[^/?#@\s]+(/[^?#@\s]*)?$
                          type: string
                        files:
                          description: Filters the files to prewarm.
                          properties:
                            exclude:
                              description: Glob patterns for files to skip, even if included.
                              items:
                                maxLength: 256
                                minLength: 1
                                type: string
                              maxItems: 64
                              type: array
                            include:
                              description: 'Glob patterns for the paths to download; * means every file.
                                Without any pattern: the configuration, the tokenizer and one copy of
                                the weights.'
                              items:
                                maxLength: 256
                                minLength: 1
                                type: string
                              maxItems: 64
                              type: array
                          type: object
                        region:
                          description: S3 region; detected if absent.
                          pattern: ^[a-z0-9-]{1,63}$
                          type: string
                        secretRef:
                          description: 'Secret in the namespace of the service with the credentials. oci://:
                            type kubernetes.io/dockerconfigjson. hf:// and modelscope://: key token. s3://:
                            keys AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and, where needed, AWS_SESSION_TOKEN.
                            A key ca.crt adds certificate authorities.'
                          properties:
                            name:
                              default: ''
                              description: Name of the object, in the same namespace.
                              type: string
                          type: object
                          x-kubernetes-map-type: atomic
                        uri:
                          description: Where the adapter is, in any form of model.source.uri.
                          maxLength: 1024
                          minLength: 1
                          type: string
                      required:
                      - uri
                      type: object
                      x-kubernetes-validations:
                      - message: secretRef is not used with a pvc:// uri
                        rule: '!has(self.secretRef) || !self.uri.matches(''(?i)^pvc://'')'
                      - message: secretRef.name must not be empty
                        rule: '!has(self.secretRef) || (has(self.secretRef.name) && size(self.secretRef.name)
                          > 0)'
                      - message: endpoint is not used with a pvc:// uri
                        rule: '!has(self.endpoint) || !self.uri.matches(''(?i)^pvc://'')'
                      - message: region is only used with an s3:// uri
                        rule: '!has(self.region) || self.uri.matches(''(?i)^s3://'')'
                      - message: files is only used with hf://, modelscope:// and s3:// uris
                        rule: '!has(self.files) || self.uri.matches(''(?i)^(hf|huggingface|modelscope|s3)://'')'
                      - message: allowTags is only used with an oci:// uri
                        rule: '!has(self.allowTags) || !self.allowTags || self.uri.matches(''(?i)^oci://'')'
                    defaults:
                      description: Members of OpenAI's chat request, and `think`, for requests that don't
                        set them.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    name:
                      description: The name that clients send as `model`.
                      maxLength: 63
                      pattern: ^[A-Za-z0-9][A-Za-z0-9._-]*$
                      type: string
                    overrides:
                      description: Like defaults, but they replace what the client sends.
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    version:
                      description: Any text. Change it to fetch the adapter again from the same URI, as
                        after retraining.
                      maxLength: 128
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 500
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
            required:
            - model
            - runtime
            type: object
            x-kubernetes-validations:
            - message: 'cache.maxCopies above 1 needs weights that Noctaya downloads: cache.prewarm, and
                a uri other than pvc://'
              rule: '!has(self.cache) || !has(self.cache.maxCopies) || self.cache.maxCopies == 1 || !has(self.model.source)
                || self.model.source.uri.matches(''(?i)^(oci|s3)://'') || (has(self.cache.prewarm) &&
                self.cache.prewarm && !self.model.source.uri.matches(''(?i)^pvc://''))'
          status:
            default:
              observedGeneration: 0
            description: Observed state.
            properties:
              authentication:
                description: The API keys in force; absent if clients need none.
                properties:
                  inheritedFrom:
                    description: LLMGateway that the keys came from; absent for the service's own.
                    type: string
                  limits:
                    description: Default limits per key; requests over them get 429.
                    properties:
                      concurrentRequests:
                        description: Maximum open requests per gateway; unlimited if absent.
                        format: int32
                        maximum: 1000000
                        minimum: 1
                        type: integer
                      requestsPerMinute:
                        description: Rate limit and burst size per gateway; unlimited if absent.
                        format: int32
                        maximum: 1000000
                        minimum: 1
                        type: integer
                    type: object
                  secretRef:
                    description: Secret with the accepted API keys. A changed Secret takes effect without
                      a restart.
                    properties:
                      key:
                        description: Secret key with one API key per line, each optionally followed by
                          name=, rpm=, tpm=, concurrent= and admin=. The line name=NAME key=KEY models=A,B
                          limits a key to those models.
                        minLength: 1
                        type: string
                      name:
                        description: Name of the Secret.
                        minLength: 1
                        type: string
                    required: *id005
                    type: object
                required:
                - secretRef
                type: object
              awaitedDeletion:
                description: Present while an object has to go before the operator can make it again.
                properties:
                  blocks:
                    description: True if this is why the service is Degraded.
                    type: boolean
                  message:
                    description: Which object it is.
                    type: string
                required:
                - message
                type: object
              cache:
                description: Where the weights of a NodeLocalPVC are.
                properties:
                  copies:
                    description: The service's claims, beginning with SERVICE-cache.
                    items:
                      description: One claim with the weights.
                      properties:
                        claim:
                          description: Name of the PersistentVolumeClaim.
                          type: string
                        lastUsed:
                          description: When another claim took its place.
                          format: date-time
                          type: string
                        message:
                          description: Why it is not complete.
                          type: string
                        mounted:
                          description: True for the claim that replicas mount.
                          type: boolean
                        node:
                          description: The node for which its volume was made. Absent if zone is present.
                          type: string
                        state:
                          description: 'Complete: it has the weights and adapters that serve. Filling:
                            a Job brings them. Incomplete: it is filled when it is needed. Failed: its
                            last Job has failed.'
                          enum:
                          - Complete
                          - Filling
                          - Incomplete
                          - Failed
                          type: string
                        zone:
                          description: The zone, if any node there can mount the volume.
                          type: string
                      required:
                      - claim
                      - state
                      type: object
                    type: array
                    x-kubernetes-list-type: atomic
                required:
                - copies
                type: object
              conditions:
                description: Ready, Degraded, AutoscalingReady and Protected; also Kept while the keep
                  annotation is set, Fallback with endpoint.fallback, Reconciling in an update, and Stalled
                  during a failure.
                items:
                  description: One aspect of an object's state, in the form all Kubernetes APIs share.
                  properties:
                    lastTransitionTime:
                      description: When the status last changed.
                      format: date-time
                      type: string
                    message:
                      description: Human-readable details.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: The metadata.generation this condition was computed from.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: Machine-readable reason for the status, in CamelCase.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: Status of the condition.
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      description: Condition type, in CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - lastTransitionTime
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              desiredReplicas:
                description: Backend replicas that KEDA has asked for; absent at zero, and if scaling.max
                  is 1.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              endpointURL:
                description: URL for OpenAI clients inside the cluster.
                type: string
              failedStart:
                description: The last start, if it failed; it stays until a replica serves.
                properties:
                  message:
                    description: What went wrong.
                    type: string
                  reason:
                    description: The reason that the condition Degraded gives for it.
                    type: string
                  revision:
                    description: Identifies the specs of the service and its runtime at that time.
                    type: string
                  superseded:
                    description: True if the service or its runtime has changed since. The service is
                      then no longer Degraded because of this start.
                    type: boolean
                  time:
                    description: When it failed, or when it was superseded.
                    format: date-time
                    type: string
                required:
                - time
                - reason
                - message
                - revision
                type: object
              gateway:
                description: Name of the LLMGateway that serves the clients; absent while the service
                  has a gateway of its own.
                type: string
              keep:
                description: Whether the service is kept awake or asleep, whatever its demand.
                properties:
                  replicas:
                    description: Minimum number of replicas, capped at scaling.max.
                    format: int64
                    minimum: 0
                    type: integer
                  state:
                    description: The requested state.
                    enum: &id009
                    - Awake
                    - Asleep
                    type: string
                  until:
                    description: When the override expires, if ever.
                    format: date-time
                    type: string
                required:
                - state
                - replicas
                type: object
              lastActivation:
                description: Timeline of the current or last cold start or wake.
                properties:
                  calledOff:
                    description: True if the start ended without a fault, before a replica was ready.
                    type: boolean
                  deviceRequested:
                    description: 'With standby: when the replica began to wait for its device.'
                    format: date-time
                    type: string
                  durations:
                    description: Time spent in each phase.
                    properties:
                      autoscaling:
                        description: Until the Deployment was scaled.
                        type: string
                      demand:
                        description: From the request until KEDA was notified.
                        type: string
                      deviceWait:
                        description: 'With standby: until the model that had the device began to sleep.'
                        type: string
                      firstByte:
                        description: From ready until the first response byte.
                        type: string
                      imagePull:
                        description: Until the images were pulled.
                        type: string
                      load:
                        description: From the start of the engine until ready.
                        type: string
                      node:
                        description: Until the Pod was scheduled on the new node.
                        type: string
                      otherSleep:
                        description: 'With standby: until that model''s sleep had freed the device.'
                        type: string
                      scheduling:
                        description: Until the Pod was scheduled, or an autoscaler began to add a node
                          for it.
                        type: string
                      start:
                        description: Until the engine's process started.
                        type: string
                      total:
                        description: From the request until ready.
                        type: string
                      wake:
                        description: From the start of the wake until ready.
                        type: string
                      weights:
                        description: Spent waiting for weights before the engine started.
                        type: string
                    type: object
                  ended:
                    description: When the service returned to zero replicas, or its next activation began.
                    format: date-time
                    type: string
                  firstByte:
                    description: When the first held request got its response, if known.
                    format: date-time
                    type: string
                  id:
                    description: Activation id, as in logs, traces and x-noctaya-activation-id. Absent
                      if no gateway reported it.
                    pattern: ^[0-9a-f]{32}$
                    type: string
                  imagesPulled:
                    description: When the images were on the node.
                    format: date-time
                    type: string
                  kedaTold:
                    description: When KEDA or the aggregate scaler was notified.
                    format: date-time
                    type: string
                  message:
                    description: What is blocking the start.
                    type: string
                  nodeRequested:
                    description: When an autoscaler began to add a node for the Pod; absent if none did.
                    format: date-time
                    type: string
                  otherModel:
                    description: 'With standby: the model that had the device, if it is of the same tenant.'
                    type: string
                  otherSleepStarted:
                    description: 'With standby: when the model that had the device began to sleep.'
                    format: date-time
                    type: string
                  outcome:
                    description: Result so far.
                    enum: &id006
                    - InProgress
                    - Succeeded
                    - Failed
                    type: string
                  pod:
                    description: Pod that was timed.
                    type: string
                  ready:
                    description: When the replica became ready.
                    format: date-time
                    type: string
                  replicasWritten:
                    description: When KEDA scaled the Deployment.
                    format: date-time
                    type: string
                  requested:
                    description: When the first request arrived, or when the operator saw demand.
                    format: date-time
                    type: string
                  resident:
                    description: True if the replica was on standby when the activation began, so that
                      it is not a cold start.
                    type: boolean
                  scheduled:
                    description: When the Pod was scheduled.
                    format: date-time
                    type: string
                  startReason:
                    description: Why the engine of a replica on standby was started instead of woken.
                    type: string
                  started:
                    description: When the engine's process started.
                    format: date-time
                    type: string
                  waitsFor:
                    description: 'Weights: they are downloaded again. Turn: other services had the accelerators.'
                    enum: &id007
                    - Weights
                    - Turn
                    type: string
                  wakeStarted:
                    description: When the engine began to wake; absent if it was started instead.
                    format: date-time
                    type: string
                  weightsPresent:
                    description: When the weights were available.
                    format: date-time
                    type: string
                required: &id008
                - outcome
                - requested
                type: object
              lastFailure:
                description: Why an engine last failed; it stays until a start succeeds.
                properties:
                  cause:
                    description: The name of a common cause, in CamelCase.
                    type: string
                  exitCode:
                    description: The engine's exit code.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  log:
                    description: The lines before the error, and the end of the log.
                    type: string
                  message:
                    description: The engine's own error line, or why there is none.
                    type: string
                  pod:
                    description: The replica, which may be gone.
                    type: string
                  remedy:
                    description: What to do about that cause.
                    type: string
                  restarts:
                    description: The replica's restarts, from the second on, if its engine crashed while
                      it was ready. Such a failure stays until the replica has been ready for ten minutes.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  time:
                    description: When this replica first failed in this way.
                    format: date-time
                    type: string
                required: &id011
                - time
                - message
                type: object
              lastStop:
                description: The current or last stop request.
                properties:
                  message:
                    description: What is happening, or why it failed.
                    type: string
                  request:
                    description: The value of the annotation that asked for the stop.
                    type: string
                  since:
                    description: When this state began.
                    format: date-time
                    type: string
                  state:
                    description: Progress of the stop. Stopped and Failed are final.
                    enum:
                    - Draining
                    - Stopping
                    - Stopped
                    - Failed
                    type: string
                required:
                - request
                - state
                - since
                - message
                type: object
              model:
                description: The resolved version of the weights.
                properties:
                  digest:
                    description: Digest that an OCI tag was pinned to.
                    type: string
                  revision:
                    description: Commit of a hub repository, or digest of a bucket's listing, as the last
                      download resolved it. With PerReplica, what all replicas download.
                    type: string
                  uri:
                    description: The URI that revision and digest apply to.
                    type: string
                required:
                - uri
                type: object
              observedGeneration:
                description: The metadata.generation this status was computed from.
                format: int64
                minimum: 0
                type: integer
              phase:
                description: Summary of the state in one word.
                enum:
                - Pending
                - Prewarming
                - Loading
                - Ready
                - ScaledToZero
                - Degraded
                - Standby
                type: string
              podWait:
                description: Present while a Pod has no node.
                properties:
                  cacheNode:
                    description: The node that the model's only cache ties it to.
                    type: string
                  cacheZone:
                    description: The zone that the model's only cache ties it to.
                    type: string
                  cause:
                    description: One of NodeComing, AwaitingAdmission, NodeLimitReached, NodeLaunchFailed,
                      NoMatchingPool, AcceleratorsInUse, TooLarge, DevicePluginDown, GpuMemoryUndeclared,
                      RejectedByKubelet, ResourceQuota, QueueInUse, QueueUnusable, SchedulerSilent, Unschedulable.
                      Later releases may add causes.
                    type: string
                  download:
                    description: True if the Pod downloads the weights, and does not run the engine.
                    type: boolean
                  freeNode:
                    description: A node that has room for the Pod, but can't reach that cache.
                    type: string
                  message:
                    description: The cause in words, with what the scheduler or the autoscaler reports.
                    type: string
                  pod:
                    description: The Pod that waits; absent if none can be kept.
                    type: string
                required:
                - cause
                - message
                type: object
              prewarm:
                description: Download progress.
                properties:
                  attempt:
                    description: Number of the attempt; the first is 1.
                    format: int64
                    minimum: 0
                    type: integer
                  bytesDone:
                    description: Bytes downloaded.
                    format: int64
                    minimum: 0
                    type: integer
                  bytesPerSecond:
                    description: Recent rate.
                    format: int64
                    minimum: 0
                    type: integer
                  bytesTotal:
                    description: Bytes of the whole model.
                    format: int64
                    minimum: 0
                    type: integer
                  code:
                    description: Exit code of an attempt that failed.
                    format: int64
                    minimum: 0
                    type: integer
                  currentFile:
                    description: File being downloaded.
                    type: string
                  etaSeconds:
                    description: Estimated seconds remaining.
                    format: int64
                    minimum: 0
                    type: integer
                  finishedAt:
                    description: When the Job completed or failed.
                    format: date-time
                    type: string
                  message:
                    description: Why the download failed or waits, or which files it left out.
                    type: string
                  node:
                    description: Node that the download ran on; with HostPath the weights are there.
                    type: string
                  reason:
                    description: Reason for a failed attempt, in CamelCase.
                    type: string
                  remark:
                    description: 'Present if message is a remark on a download that has succeeded: LeftOut
                      if further copies of the weights were left out, and else Note.'
                    type: string
                  retry:
                    description: True while a Job follows one that has failed.
                    type: boolean
                  revision:
                    description: 'What was downloaded: the commit of a hub repository, or a digest.'
                    type: string
                  startedAt:
                    description: When the Job began.
                    format: date-time
                    type: string
                  state:
                    description: State of the download.
                    enum:
                    - Pending
                    - Running
                    - Complete
                    - Failed
                    type: string
                required:
                - state
                type: object
              recentActivations:
                description: Earlier cold starts and wakes, newest first. Wakes never push out the last
                  cold start.
                items:
                  description: 'Timeline of one activation: how the service came from no replica, or from
                    standby, to serving.


                    Times of Pods are the kubelet''s and whole seconds, those of requests the gateways'',
                    the others when the

                    operator saw them. No time is later than the next one: what was seen late is taken
                    back.'
                  properties:
                    calledOff:
                      description: True if the start ended without a fault, before a replica was ready.
                      type: boolean
                    deviceRequested:
                      description: 'With standby: when the replica began to wait for its device.'
                      format: date-time
                      type: string
                    durations:
                      description: Time spent in each phase.
                      properties:
                        autoscaling:
                          description: Until the Deployment was scaled.
                          type: string
                        demand:
                          description: From the request until KEDA was notified.
                          type: string
                        deviceWait:
                          description: 'With standby: until the model that had the device began to sleep.'
                          type: string
                        firstByte:
                          description: From ready until the first response byte.
                          type: string
                        imagePull:
                          description: Until the images were pulled.
                          type: string
                        load:
                          description: From the start of the engine until ready.
                          type: string
                        node:
                          description: Until the Pod was scheduled on the new node.
                          type: string
                        otherSleep:
                          description: 'With standby: until that model''s sleep had freed the device.'
                          type: string
                        scheduling:
                          description: Until the Pod was scheduled, or an autoscaler began to add a node
                            for it.
                          type: string
                        start:
                          description: Until the engine's process started.
                          type: string
                        total:
                          description: From the request until ready.
                          type: string
                        wake:
                          description: From the start of the wake until ready.
                          type: string
                        weights:
                          description: Spent waiting for weights before the engine started.
                          type: string
                      type: object
                    ended:
                      description: When the service returned to zero replicas, or its next activation
                        began.
                      format: date-time
                      type: string
                    firstByte:
                      description: When the first held request got its response, if known.
                      format: date-time
                      type: string
                    id:
                      description: Activation id, as in logs, traces and x-noctaya-activation-id. Absent
                        if no gateway reported it.
                      pattern: ^[0-9a-f]{32}$
                      type: string
                    imagesPulled:
                      description: When the images were on the node.
                      format: date-time
                      type: string
                    kedaTold:
                      description: When KEDA or the aggregate scaler was notified.
                      format: date-time
                      type: string
                    message:
                      description: What is blocking the start.
                      type: string
                    nodeRequested:
                      description: When an autoscaler began to add a node for the Pod; absent if none
                        did.
                      format: date-time
                      type: string
                    otherModel:
                      description: 'With standby: the model that had the device, if it is of the same
                        tenant.'
                      type: string
                    otherSleepStarted:
                      description: 'With standby: when the model that had the device began to sleep.'
                      format: date-time
                      type: string
                    outcome:
                      description: Result so far.
                      enum: *id006
                      type: string
                    pod:
                      description: Pod that was timed.
                      type: string
                    ready:
                      description: When the replica became ready.
                      format: date-time
                      type: string
                    replicasWritten:
                      description: When KEDA scaled the Deployment.
                      format: date-time
                      type: string
                    requested:
                      description: When the first request arrived, or when the operator saw demand.
                      format: date-time
                      type: string
                    resident:
                      description: True if the replica was on standby when the activation began, so that
                        it is not a cold start.
                      type: boolean
                    scheduled:
                      description: When the Pod was scheduled.
                      format: date-time
                      type: string
                    startReason:
                      description: Why the engine of a replica on standby was started instead of woken.
                      type: string
                    started:
                      description: When the engine's process started.
                      format: date-time
                      type: string
                    waitsFor:
                      description: 'Weights: they are downloaded again. Turn: other services had the accelerators.'
                      enum: *id007
                      type: string
                    wakeStarted:
                      description: When the engine began to wake; absent if it was started instead.
                      format: date-time
                      type: string
                    weightsPresent:
                      description: When the weights were available.
                      format: date-time
                      type: string
                  required: *id008
                  type: object
                maxItems: 4
                type: array
                x-kubernetes-list-type: atomic
              refusedInDryRun:
                description: True if only the operator's dry run of that Pod has been refused.
                type: boolean
              refusedPod:
                description: 'Whose Pod admission refuses, if Degraded says so: engine, download, gateway
                  or scaler.'
                type: string
              repair:
                description: The current or last repair of the weights, the kernels or the choice of a
                  node.
                properties:
                  avoidedLabels:
                    additionalProperties:
                      type: string
                    description: The zone and instance type of that node, if they stand for its name.
                      Karpenter adds no node for a Pod that names one.
                    type: object
                  avoidedNode:
                    description: The node that new replicas stay away from.
                    type: string
                  checkError:
                    description: Why the last check could not do its work.
                    type: string
                  commit:
                    description: The commit that a download asks for first.
                    type: string
                  job:
                    description: UID of the Job whose download is repeated.
                    type: string
                  message:
                    description: What is being done, or what came of it.
                    type: string
                  node:
                    description: The node on which the engine failed.
                    type: string
                  obstacle:
                    description: Why the download fails.
                    type: string
                  owner:
                    description: The user who owns files that the check could not remove. It runs again
                      as that user.
                    maximum: 2147483647
                    minimum: 1
                    type: integer
                  patched:
                    description: True if the weights are intact, but a file like config.json has changed.
                    type: boolean
                  replaced:
                    description: The last running engine that this repair has replaced.
                    properties:
                      count:
                        description: Replacements in a row, each within two hours of the one before.
                        minimum: 1
                        type: integer
                      log:
                        description: The end of its log, with known secrets masked.
                        type: string
                      message:
                        description: Why it was replaced.
                        type: string
                      node:
                        description: The node on which it ran.
                        type: string
                      pod:
                        description: Its Pod, or its replica on one machine.
                        type: string
                      reason:
                        description: RequestsFailing or EngineSilent.
                        type: string
                      time:
                        description: When it was replaced.
                        format: date-time
                        type: string
                    required:
                    - pod
                    - time
                    - reason
                    - message
                    - count
                    type: object
                  retryHeldUntil:
                    description: Until when the model stays at zero, because that Pod has found no room.
                    format: date-time
                    type: string
                  retrySince:
                    description: Since when a new Pod is being tried, although the repair has failed.
                    format: date-time
                    type: string
                  revision:
                    description: Identifies the engine's settings.
                    type: string
                  since:
                    description: When the state or the step began.
                    format: date-time
                    type: string
                  state:
                    description: Repairing while a Job works, Starting until a start shows the result,
                      and then Repaired or Failed. The successor of a replaced engine must answer too.
                      Superseded after an edit.
                    enum:
                    - Repairing
                    - Starting
                    - Repaired
                    - Failed
                    - Superseded
                    type: string
                  steps:
                    description: What was tried, in order.
                    items:
                      description: One thing that the operator tries.
                      enum:
                      - Refill
                      - Check
                      - Weights
                      - Kernels
                      - Node
                      - Pod
                      type: string
                    type: array
                    x-kubernetes-list-type: atomic
                  weights:
                    description: Identifies the weights and their place.
                    type: string
                required:
                - state
                - steps
                - since
                - message
                - revision
                - weights
                type: object
              replicas:
                description: Backend replicas that are ready.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              resolvedRuntime:
                description: Name of the InferenceRuntime in use.
                type: string
              schedule:
                description: Which window of scaling.schedules is open now, and which comes next.
                properties:
                  current:
                    description: The window that is open now; absent between windows.
                    properties:
                      name:
                        description: Name of the schedule.
                        type: string
                      replicas:
                        description: Minimum number of replicas in the window.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      state:
                        description: 'Awake: replicas run without demand. Asleep: none runs.'
                        enum: *id009
                        type: string
                    required: &id010
                    - name
                    - state
                    - replicas
                    type: object
                  next:
                    description: The window that opens next.
                    properties:
                      name:
                        description: Name of the schedule.
                        type: string
                      replicas:
                        description: Minimum number of replicas in the window.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      state:
                        description: 'Awake: replicas run without demand. Asleep: none runs.'
                        enum: *id009
                        type: string
                    required: *id010
                    type: object
                  nextStart:
                    description: When the next window takes effect.
                    format: date-time
                    type: string
                  overridden:
                    description: True while the keep annotation, as set by noctaya wake, pin or sleep,
                      overrides the window.
                    type: boolean
                  until:
                    description: When the open window's effect ends. Adjoining windows with the same effect
                      count as one.
                    format: date-time
                    type: string
                type: object
              standby:
                description: Present while a service with scaling.standby has a running replica.
                properties:
                  device:
                    description: Id of the accelerator, or cpu.
                    type: string
                  failedSleeps:
                    description: Failed sleeps since the container started.
                    format: int64
                    minimum: 0
                    type: integer
                  failedWakes:
                    description: Failed wakes since the container started.
                    format: int64
                    minimum: 0
                    type: integer
                  message:
                    description: What the replica waits for, such as another model.
                    type: string
                  state:
                    description: 'State of the engine. Waiting: it waits for the device. Sleeping: it
                      is on the way to Standby. Down: it was ended after a failed sleep, and starts at
                      the next request. Unknown: no gateway reports its state.'
                    enum:
                    - Waiting
                    - Starting
                    - Awake
                    - Draining
                    - Sleeping
                    - Standby
                    - Waking
                    - Down
                    - Unknown
                    type: string
                required:
                - state
                type: object
              trial:
                description: 'With updatePolicy Verify: the current or last start to try the revision.'
                properties:
                  attempt:
                    description: Counts the trials of this revision, from 1.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  lastActive:
                    description: When KEDA had last seen demand before the trial.
                    format: date-time
                    type: string
                  message:
                    description: The state in words.
                    type: string
                  retryAt:
                    description: The earliest time of the next trial.
                    format: date-time
                    type: string
                  revision:
                    description: Identifies the revision that is tried.
                    type: string
                  since:
                    description: When this state began.
                    format: date-time
                    type: string
                  state:
                    description: 'Running: a replica is asked for. Ending: it is being stopped. Postponed:
                      there is no result, and another trial follows. Finished: there is a result, or the
                      replica came into use.'
                    enum:
                    - Running
                    - Ending
                    - Postponed
                    - Finished
                    type: string
                required:
                - state
                - revision
                - since
                - message
                - attempt
                type: object
              turn:
                description: Present while the service waits for room on a node, or yields it.
                properties:
                  expectedAt:
                    description: When a waiting service is expected to be ready; absent if unknown.
                    format: date-time
                    type: string
                  message:
                    description: Why the service waits or yields.
                    type: string
                  reason:
                    description: 'Why no other service yields to this waiting service: TooFew, Kept, Protected,
                      Taken, Unplaced, Backoff or Stalled.'
                    type: string
                  services:
                    description: The other services involved, as namespace/name.
                    items:
                      type: string
                    maxItems: 16
                    type: array
                    x-kubernetes-list-type: atomic
                  since:
                    description: When the service began to wait or to yield.
                    format: date-time
                    type: string
                  state:
                    description: 'Waiting: the service needs accelerators or memory. Giving: it yields
                      them to another.'
                    enum:
                    - Waiting
                    - Giving
                    type: string
                required:
                - state
                - since
                - message
                type: object
              update:
                description: Present if spec.updatePolicy is Rollback or Verify.
                properties:
                  attempt:
                    description: Identifies other settings that may repair a failed revision, such as
                      pull Secrets and the annotation serving.noctaya.io/retry-update. When it changes,
                      the revision is tried again.
                    type: string
                  blockedSince:
                    description: Since when the start has made no progress. If that lasts, the revision
                      fails.
                    format: date-time
                    type: string
                  cause:
                    description: Why the revision failed, as a sentence.
                    type: string
                  failedTries:
                    description: Counts the failed tries that held an accelerator. The pause before retryAt
                      grows with it.
                    format: int32
                    maximum: 2147483647
                    minimum: -2147483648
                    type: integer
                  failure:
                    description: What its engine said when it failed.
                    properties:
                      cause:
                        description: The name of a common cause, in CamelCase.
                        type: string
                      exitCode:
                        description: The engine's exit code.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      log:
                        description: The lines before the error, and the end of the log.
                        type: string
                      message:
                        description: The engine's own error line, or why there is none.
                        type: string
                      pod:
                        description: The replica, which may be gone.
                        type: string
                      remedy:
                        description: What to do about that cause.
                        type: string
                      restarts:
                        description: The replica's restarts, from the second on, if its engine crashed
                          while it was ready. Such a failure stays until the replica has been ready for
                          ten minutes.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      time:
                        description: When this replica first failed in this way.
                        format: date-time
                        type: string
                    required: *id011
                    type: object
                  lastGood:
                    description: The last revision that served.
                    properties:
                      image:
                        description: Image of its engine.
                        type: string
                      inputs:
                        description: What the operator needs to start it again. The format is internal.
                        maxLength: 131072
                        type: string
                      revision:
                        description: Identifies the revision.
                        type: string
                      runtime:
                        description: Name of its InferenceRuntime.
                        type: string
                      servedAt:
                        description: When it was first known to have served.
                        format: date-time
                        type: string
                      source:
                        description: URI of its weights.
                        type: string
                      unanswered:
                        description: Why it was accepted without an answer; absent once a client has got
                          one.
                        type: string
                    required:
                    - revision
                    - runtime
                    - image
                    - servedAt
                    - inputs
                    type: object
                  limitation:
                    description: What cannot be rolled back, and why.
                    type: string
                  message:
                    description: The state in words.
                    type: string
                  reason:
                    description: Why the revision failed, in CamelCase.
                    type: string
                  retryAt:
                    description: The earliest time of another try, after a failure that may pass.
                    format: date-time
                    type: string
                  retryWhenAsleep:
                    description: True if the next try waits until the model sleeps, because the last one
                      found no capacity beside the serving replicas.
                    type: boolean
                  revision:
                    description: Identifies the revision that the service and its runtime ask for.
                    type: string
                  sharedFailure:
                    description: True if lastGood has failed in the same way since the rollback.
                    type: boolean
                  since:
                    description: When this state began.
                    format: date-time
                    type: string
                  state:
                    description: 'Unproven: no revision has served yet. Verified: this one has. Downloading:
                      lastGood runs until the new weights are there. Untried: the next start tries it.
                      Trying: it is starting. RolledBack: it failed, and lastGood runs. Failed: it failed,
                      and lastGood cannot run.'
                    enum:
                    - Unproven
                    - Verified
                    - Downloading
                    - Untried
                    - Trying
                    - RolledBack
                    - Failed
                    type: string
                required:
                - state
                - revision
                - since
                - message
                type: object
              usage:
                description: Accelerator time held and saved, starts, waits, and a short history.
                properties:
                  acceleratorSeconds:
                    description: Accelerator-seconds; a share of a device counts as its part.
                    properties:
                      idle:
                        description: Awake or stopping, without a request.
                        minimum: 0
                        type: number
                      saved:
                        description: The further time that the service would have held if it had always
                          been on.
                        minimum: 0
                        type: number
                      serving:
                        description: Awake with a request running.
                        minimum: 0
                        type: number
                      standby:
                        description: 'On standby: the engine runs, but its weights are in host memory.'
                        minimum: 0
                        type: number
                      starting:
                        description: 'Placed and not ready: pulling, loading or waking.'
                        minimum: 0
                        type: number
                    type: object
                  accelerators:
                    description: How much each of acceleratorSeconds grows per second after asOf. Awake
                      replicas count as idle here.
                    properties:
                      idle:
                        description: Awake or stopping, without a request.
                        minimum: 0
                        type: number
                      saved:
                        description: The further time that the service would have held if it had always
                          been on.
                        minimum: 0
                        type: number
                      serving:
                        description: Awake with a request running.
                        minimum: 0
                        type: number
                      standby:
                        description: 'On standby: the engine runs, but its weights are in host memory.'
                        minimum: 0
                        type: number
                      starting:
                        description: 'Placed and not ready: pulling, loading or waking.'
                        minimum: 0
                        type: number
                    type: object
                  asOf:
                    description: The time up to which the seconds are counted.
                    format: date-time
                    type: string
                  gateways:
                    description: The gateways' counters at asOf. A restarted operator continues counting
                      from them.
                    items:
                      description: How much of one gateway's busy time is counted already.
                      properties:
                        busySeconds:
                          description: Its counter for this service.
                          minimum: 0
                          type: number
                        id:
                          description: Identifies the gateway's process.
                          type: string
                      required:
                      - id
                      - busySeconds
                      type: object
                    maxItems: 32
                    type: array
                    x-kubernetes-list-type: atomic
                  history:
                    description: The latest periods in which the service held or waited for accelerators,
                      oldest first.
                    items:
                      description: A time in which replicas held accelerators in one state and place,
                        or waited for some.
                      properties:
                        accelerators:
                          description: Accelerators held; a share counts as its part.
                          minimum: 0
                          type: number
                        device:
                          description: Id of the accelerator where it is known, or cpu.
                          type: string
                        from:
                          description: When it began.
                          format: date-time
                          type: string
                        node:
                          description: Node of the replicas, if they have one.
                          type: string
                        state:
                          description: Awake covers serving, idle and stopping.
                          enum:
                          - Waiting
                          - Starting
                          - Awake
                          - Standby
                          type: string
                        until:
                          description: When it ended; absent while it lasts.
                          format: date-time
                          type: string
                      required:
                      - from
                      - state
                      type: object
                    maxItems: 40
                    type: array
                    x-kubernetes-list-type: atomic
                  replicaSeconds:
                    description: Replica-seconds, also on CPUs.
                    properties:
                      idle:
                        description: Awake or stopping, without a request.
                        minimum: 0
                        type: number
                      saved:
                        description: The further time that the service would have held if it had always
                          been on.
                        minimum: 0
                        type: number
                      serving:
                        description: Awake with a request running.
                        minimum: 0
                        type: number
                      standby:
                        description: 'On standby: the engine runs, but its weights are in host memory.'
                        minimum: 0
                        type: number
                      starting:
                        description: 'Placed and not ready: pulling, loading or waking.'
                        minimum: 0
                        type: number
                    type: object
                  replicas:
                    description: How much each of replicaSeconds grows per second after asOf.
                    properties:
                      idle:
                        description: Awake or stopping, without a request.
                        minimum: 0
                        type: number
                      saved:
                        description: The further time that the service would have held if it had always
                          been on.
                        minimum: 0
                        type: number
                      serving:
                        description: Awake with a request running.
                        minimum: 0
                        type: number
                      standby:
                        description: 'On standby: the engine runs, but its weights are in host memory.'
                        minimum: 0
                        type: number
                      starting:
                        description: 'Placed and not ready: pulling, loading or waking.'
                        minimum: 0
                        type: number
                    type: object
                  share:
                    description: The fraction of a device that one unit of the accelerator resource stands
                      for, as last seen on a node.
                    minimum: 0
                    type: number
                  since:
                    description: When counting began.
                    format: date-time
                    type: string
                  starts:
                    description: Cold starts that succeeded.
                    format: int64
                    minimum: 0
                    type: integer
                  traffic:
                    description: Requests and tokens; absent before the first request.
                    properties:
                      gateways:
                        description: Each gateway's counters when they were last read. What a gateway
                          has counted since is not in the sums yet.
                        items:
                          description: How much of one gateway's traffic is counted already.
                          properties:
                            counted:
                              description: Its counters for this service.
                              properties:
                                answersWithoutUsage:
                                  description: Answers without final numbers.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                busyWaitSeconds:
                                  description: The part of `waitSeconds` at a busy model.
                                  minimum: 0
                                  type: number
                                busyWaited:
                                  description: The part of `waited` that needed no start.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                estimatedInputTokens:
                                  description: Estimated input tokens that the engine did not report.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                estimatedOutputTokens:
                                  description: Estimated output tokens that the engine did not report.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                inputTokens:
                                  description: Tokens of prompts.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                longestWaitSeconds:
                                  description: The longest wait.
                                  minimum: 0
                                  type: number
                                outputTokens:
                                  description: Tokens of answers.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                requests:
                                  description: Ended requests.
                                  format: int64
                                  minimum: 0
                                  type: integer
                                waitSeconds:
                                  description: The sum of their waits.
                                  minimum: 0
                                  type: number
                                waited:
                                  description: Requests that waited for a start or at a busy model.
                                  format: int64
                                  minimum: 0
                                  type: integer
                              type: object
                            id:
                              description: Identifies the gateway's process.
                              type: string
                          required:
                          - id
                          - counted
                          type: object
                        maxItems: 64
                        type: array
                        x-kubernetes-list-type: atomic
                      since:
                        description: When counting began.
                        format: date-time
                        type: string
                      total:
                        description: The sums.
                        properties:
                          answersWithoutUsage:
                            description: Answers without final numbers.
                            format: int64
                            minimum: 0
                            type: integer
                          busyWaitSeconds:
                            description: The part of `waitSeconds` at a busy model.
                            minimum: 0
                            type: number
                          busyWaited:
                            description: The part of `waited` that needed no start.
                            format: int64
                            minimum: 0
                            type: integer
                          estimatedInputTokens:
                            description: Estimated input tokens that the engine did not report.
                            format: int64
                            minimum: 0
                            type: integer
                          estimatedOutputTokens:
                            description: Estimated output tokens that the engine did not report.
                            format: int64
                            minimum: 0
                            type: integer
                          inputTokens:
                            description: Tokens of prompts.
                            format: int64
                            minimum: 0
                            type: integer
                          longestWaitSeconds:
                            description: The longest wait.
                            minimum: 0
                            type: number
                          outputTokens:
                            description: Tokens of answers.
                            format: int64
                            minimum: 0
                            type: integer
                          requests:
                            description: Ended requests.
                            format: int64
                            minimum: 0
                            type: integer
                          waitSeconds:
                            description: The sum of their waits.
                            minimum: 0
                            type: number
                          waited:
                            description: Requests that waited for a start or at a busy model.
                            format: int64
                            minimum: 0
                            type: integer
                        type: object
                    required:
                    - since
                    - total
                    - gateways
                    type: object
                  waitSeconds:
                    description: Total time that the service waited for accelerators.
                    minimum: 0
                    type: number
                  waits:
                    description: Times that the service waited for accelerators.
                    format: int64
                    minimum: 0
                    type: integer
                  wakes:
                    description: Wakes from standby that succeeded.
                    format: int64
                    minimum: 0
                    type: integer
                required:
                - since
                - asOf
                type: object
              variants:
                description: The state of each entry of spec.variants.
                items:
                  description: What is true of one variant now.
                  properties:
                    digest:
                      description: The version of the adapter that answers, if any.
                      type: string
                    engineError:
                      description: The error in the engine's log, if it can't start with this adapter.
                      type: string
                    message:
                      description: Why the variant is Pending or Failed, or what the engine ignores of
                        a Ready one.
                      type: string
                    name:
                      description: Name of the variant.
                      type: string
                    rank:
                      description: The rank of that version.
                      format: int32
                      maximum: 2147483647
                      minimum: -2147483648
                      type: integer
                    state:
                      description: The state of what the spec asks for. While it is Pending or Failed,
                        the version in digest still answers.
                      enum:
                      - Pending
                      - Ready
                      - Failed
                      type: string
                  required:
                  - name
                  - state
                  type: object
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name may have at most 54 characters, because names of other objects are derived
            from it
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.size() <= 54
        - message: metadata.name must begin with a lower-case letter, go on with lower-case letters, digits
            and dashes, and not end with a dash, because Services are named after it
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
