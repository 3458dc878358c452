---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: llmgateways.serving.noctaya.io
spec:
  conversion:
    strategy: None
  group: serving.noctaya.io
  names:
    categories:
    - noctaya
    kind: LLMGateway
    listKind: LLMGatewayList
    plural: llmgateways
    shortNames:
    - llmgw
    singular: llmgateway
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.services
      name: Services
      type: integer
    - jsonPath: .status.readyReplicas
      name: Replicas
      type: integer
    - jsonPath: .status.endpointURL
      name: URL
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One address for many LLMServices. Each request goes to the model that it names, and
          wakes it.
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
            default: {}
            description: Desired state.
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
              aliases:
                additionalProperties:
                  x-kubernetes-preserve-unknown-fields: true
                description: Maps extra model names to an LLMService's name, or to a list of up to 16,
                  of which the first that is awake answers. A * in a key matches any text. An invalid
                  alias is ignored, and reported in status.unreachableNames.
                maxProperties: 1000
                type: object
              authentication:
                description: API keys for services that have none of their own. A service keeps these
                  keys even if it leaves the gateway or this field is removed, until it gets other keys
                  or sets endpoint.public.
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
                    required:
                    - name
                    - key
                    type: object
                required:
                - secretRef
                type: object
              commonMetadata:
                description: Labels and annotations for the objects and Pods that are made for the gateway.
                  Its services have their own.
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
              cors:
                description: CORS settings for services without their own.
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
              drainTimeout:
                default: 2m
                description: How long a terminating gateway Pod has to finish its requests.
                type: string
              externalScaler:
                description: Settings of the endpoint that KEDA asks for the demand of all services.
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
                        description: Secret with tls.crt, tls.key and ca.crt, in the namespace of the
                          service.
                        minLength: 1
                        type: string
                    required:
                    - serverSecretName
                    - authenticationRef
                    type: object
                type: object
              imagePullSecrets:
                description: Secrets for pulling the images of the gateway and of its scaler.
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
              operationsPort:
                description: Pod port for /metrics and /noctaya/*, which no Service exposes. Defaults
                  to the operator's gateway.operationsPort; without either, every client can read them.
                format: int32
                maximum: 65535
                minimum: 1024
                type: integer
              remoteModels:
                additionalProperties:
                  description: A model on another server with OpenAI's API. It has no Pod and is always
                    awake.
                  properties:
                    caRef:
                      description: Authorities to trust for that server, in place of the public ones.
                      properties:
                        key:
                          description: Key that holds the certificates as PEM.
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
                    context:
                      description: The model's context in tokens, which the lists of models tell clients.
                        It limits no request.
                      format: int32
                      maximum: 2147483647
                      minimum: 1
                      type: integer
                    keyRef:
                      description: API key for that server. A changed Secret takes effect without a restart.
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
                    model:
                      description: The model's name on that server; the entry's name if absent.
                      maxLength: 512
                      minLength: 1
                      type: string
                    public:
                      description: If true, the model is served even if the LLMGateway has no authentication,
                        so that every client can use it at your cost.
                      type: boolean
                    url:
                      description: Base URL of the API, such as https://api.example.com/v1, without credentials,
                        a query or a fragment.
                      maxLength: 2048
                      pattern: ^https?://[^/?#@\s]+(/[^?#\s]*)?$
                      type: string
                  required:
                  - url
                  type: object
                description: Models on other servers, by the names that clients, aliases and fallbacks
                  use. An entry that can't be served is reported in status.unreachableNames.
                maxProperties: 100
                type: object
              replicas:
                default: 1
                description: Gateway Pods.
                format: int32
                maximum: 2147483647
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
                  rule: '!has(self.requests) || !has(self.limits) || !has(self.requests.memory) || !has(self.limits.memory)
                    || !quantity(string(self.requests.memory)).isGreaterThan(quantity(string(self.limits.memory)))'
              serviceSelector:
                description: Selects the LLMServices to serve; all in the namespace if absent.
                properties:
                  matchExpressions:
                    description: Further conditions on labels.
                    items:
                      description: One expression about a label.
                      properties:
                        key:
                          description: Name of the label.
                          minLength: 1
                          type: string
                        operator:
                          description: How its value is compared.
                          enum:
                          - In
                          - NotIn
                          - Exists
                          - DoesNotExist
                          type: string
                        values:
                          description: Values for In and NotIn.
                          items:
                            type: string
                          type: array
                      required:
                      - key
                      - operator
                      type: object
                      x-kubernetes-validations:
                      - message: values must be given for In and NotIn, and only for them
                        rule: (self.operator == 'In' || self.operator == 'NotIn') == (has(self.values)
                          && size(self.values) > 0)
                    maxItems: 32
                    type: array
                  matchLabels:
                    additionalProperties:
                      type: string
                    description: Labels that an object must have, with their values.
                    type: object
                type: object
            type: object
            x-kubernetes-validations:
            - message: drainTimeout must be a duration that is not negative, such as 2m
              rule: '!has(self.drainTimeout) || duration(self.drainTimeout) >= duration(''0s'')'
            - message: operationsPort must not be 8080 or 9090, which gateways use for clients and KEDA
              rule: '!has(self.operationsPort) || !(self.operationsPort in [8080, 9090])'
          status:
            default:
              observedGeneration: 0
            description: Observed state.
            properties:
              conditions:
                description: Ready, with the reason if the gateway cannot serve; also Stalled during a
                  failure.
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
              endpointURL:
                description: In-cluster URL for OpenAI clients.
                type: string
              observedGeneration:
                description: The metadata.generation this status was computed from.
                format: int64
                minimum: 0
                type: integer
              readyReplicas:
                description: Number of ready gateway Pods.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
              replicas:
                description: Number of gateway Pods.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
              services:
                description: Number of LLMServices behind this gateway.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
              unreachableNames:
                additionalProperties:
                  type: string
                description: Model names and aliases that are invalid, lack a service or conflict, with
                  the reason.
                type: object
            type: object
        required: []
        type: object
        x-kubernetes-validations:
        - message: metadata.name may have at most 45 characters, because names of other objects are derived
            from it
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.size() <= 45
        - message: metadata.name must begin with a lower-case letter, go on with lower-case letters, digits
            and dashes, and not end with a dash, because Services are named after it
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
