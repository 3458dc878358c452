---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.21.0
  name: inferenceruntimes.serving.noctaya.io
spec:
  conversion:
    strategy: None
  group: serving.noctaya.io
  names:
    categories:
    - noctaya
    kind: InferenceRuntime
    listKind: InferenceRuntimeList
    plural: inferenceruntimes
    shortNames:
    - ir
    singular: inferenceruntime
  scope: Cluster
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.family
      name: Family
      type: string
    - jsonPath: .spec.vendor
      name: Vendor
      type: string
    - jsonPath: .spec.container.image
      name: Image
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: How an inference engine runs on one kind of accelerator.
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
            description: How the engine runs.
            properties:
              accelerator:
                default: {}
                description: The device and the nodes that have it.
                properties:
                  deviceClassName:
                    description: DeviceClass of dynamic resource allocation, for example gpu.nvidia.com,
                      in place of resourceName.
                    maxLength: 253
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$
                    type: string
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Labels of the nodes to run on.
                    type: object
                  nodeSelectorIn:
                    additionalProperties:
                      items:
                        maxLength: 63
                        pattern: ^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$
                        type: string
                      maxItems: 32
                      minItems: 1
                      type: array
                    description: Further labels of the nodes to run on, each with the values that it may
                      have, for example several kinds of GPU.
                    maxProperties: 8
                    type: object
                  resourceName:
                    description: Extended resource of the device, for example nvidia.com/gpu. Not needed
                      for the vendor cpu, or with deviceClassName.
                    minLength: 1
                    type: string
                  scheduler:
                    description: Custom scheduler for the Pods.
                    properties:
                      name:
                        description: Scheduler of the Pods; the cluster's default if absent.
                        type: string
                      queue:
                        description: Queue of the scheduler; only for the scheduler volcano.
                        type: string
                    type: object
                  sharing:
                    description: Whether accelerators can be shared.
                    properties:
                      deviceMemory:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Memory of a time-sliced device that services with standby and a fraction
                          may take together. Defaults to the total that nvidia-smi reports. If the memory
                          is unknown, only one service is awake at a time.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                        x-kubernetes-validations:
                        - message: must be a quantity that is not negative, such as 500m or 16Gi
                          rule: isQuantity(string(self)) && !quantity(string(self)).isLessThan(quantity('0'))
                      memoryFactor:
                        description: MiB in one unit of the memory resource of HAMi or Volcano, such as
                          the gpuMemoryFactor of Volcano's device plugin. Defaults to 1.
                        format: int32
                        maximum: 2147483647
                        minimum: 1
                        type: integer
                      method:
                        description: 'How a Pod requests a service''s resources.fraction: from HAMi, from
                          Volcano''s vGPU, with DRA as consumable capacity of deviceClassName, or with
                          ExtendedResource as the node''s resource noctaya.io/gpu-memory, beside one share
                          of resourceName.'
                        enum:
                        - HAMi
                        - Volcano
                        - DRA
                        - ExtendedResource
                        type: string
                      supported:
                        description: For information only.
                        type: boolean
                      timeSliced:
                        description: Whether the device is time-sliced. The scheduler then doesn't count
                          its memory, so a rollout stops the old replica first. Defaults to true if resourceName
                          ends in .shared, unless the method is ExtendedResource.
                        type: boolean
                    type: object
                  tolerations:
                    description: Tolerations for the accelerator nodes.
                    items:
                      description: A taint that the Pods of the runtime accept.
                      properties:
                        effect:
                          description: NoSchedule, PreferNoSchedule or NoExecute; absent means all of
                            them.
                          type: string
                        key:
                          description: Key of the taint; absent with Exists means every taint.
                          type: string
                        operator:
                          description: Exists or Equal; Equal if absent.
                          type: string
                        tolerationSeconds:
                          description: How long a NoExecute taint is tolerated; absent means for ever.
                          format: int64
                          type: integer
                        value:
                          description: Value of the taint, for Equal.
                          type: string
                      type: object
                    type: array
                type: object
                x-kubernetes-validations:
                - message: set either resourceName or deviceClassName
                  rule: '!has(self.resourceName) || !has(self.deviceClassName)'
                - message: sharing.method DRA needs deviceClassName; the other methods need resourceName
                  rule: '!has(self.sharing) || !has(self.sharing.method) || (self.sharing.method == ''DRA'')
                    == has(self.deviceClassName)'
                - message: sharing.timeSliced can't be true with sharing.method or deviceClassName
                  rule: '!has(self.sharing) || !has(self.sharing.timeSliced) || !self.sharing.timeSliced
                    || !(has(self.sharing.method) || has(self.deviceClassName))'
                - message: nodeSelectorIn must have keys such as pool or node.kubernetes.io/instance-type
                  rule: '!has(self.nodeSelectorIn) || self.nodeSelectorIn.all(key, size(key) <= 253 &&
                    key.matches(''^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$''))'
                - message: a label can't be in both nodeSelector and nodeSelectorIn
                  rule: '!has(self.nodeSelectorIn) || !has(self.nodeSelector) || self.nodeSelectorIn.all(key,
                    !(key in self.nodeSelector))'
              allowedAdminPaths:
                description: Administrative paths of the engine that every API key may use; * matches
                  any text. Other administrative paths need a key with admin=true. A service without API
                  keys allows all administrative paths.
                items:
                  pattern: ^/[!-+\--~]*$
                  type: string
                type: array
              container:
                description: The serving container.
                properties:
                  args:
                    description: Arguments. {{ .Model.Path }}, {{ .Model.File }}, {{ .Service.Name }}
                      and {{ .Service.Namespace }} are replaced.
                    items:
                      type: string
                    type: array
                  command:
                    description: Program to run instead of the image's entrypoint; template actions are
                      rendered.
                    items:
                      type: string
                    type: array
                  env:
                    description: Environment variables; literal values are rendered like arguments.
                    items:
                      description: One environment variable.
                      properties:
                        name:
                          description: Name of the variable.
                          type: string
                        value:
                          description: Literal value; may contain template actions.
                          type: string
                        valueFrom:
                          description: Source of the value instead of a literal.
                          properties:
                            configMapKeyRef:
                              description: A key of a ConfigMap.
                              properties:
                                key:
                                  description: Key to read.
                                  type: string
                                name:
                                  default: ''
                                  description: Name of the object, in the same namespace.
                                  type: string
                                optional:
                                  description: Whether the container may start without it.
                                  type: boolean
                              required:
                              - key
                              type: object
                              x-kubernetes-map-type: atomic
                            fieldRef:
                              description: A field of the Pod.
                              properties:
                                apiVersion:
                                  description: API version the path is written for; v1 if absent.
                                  type: string
                                fieldPath:
                                  description: Path of the field, for example metadata.name.
                                  type: string
                              required:
                              - fieldPath
                              type: object
                              x-kubernetes-map-type: atomic
                            fileKeyRef:
                              description: A key of a file in a volume.
                              properties:
                                key:
                                  description: Variable to read from the file.
                                  type: string
                                optional:
                                  default: false
                                  description: Whether the container may start without the file or key.
                                  type: boolean
                                path:
                                  description: Path of the file, relative to the volume, without dot-dot
                                    components.
                                  type: string
                                volumeName:
                                  description: Volume that holds the file.
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                              x-kubernetes-map-type: atomic
                            resourceFieldRef:
                              description: A resource request or limit of a container.
                              properties:
                                containerName:
                                  description: Container to look at; required in volumes only.
                                  type: string
                                divisor:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  description: Unit of the value; 1 if absent.
                                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                  x-kubernetes-int-or-string: true
                                resource:
                                  description: Resource to read, for example limits.memory.
                                  type: string
                              required:
                              - resource
                              type: object
                              x-kubernetes-map-type: atomic
                            secretKeyRef:
                              description: A key of a Secret.
                              properties:
                                key:
                                  description: Key to read.
                                  type: string
                                name:
                                  default: ''
                                  description: Name of the object, in the same namespace.
                                  type: string
                                optional:
                                  description: Whether the container may start without it.
                                  type: boolean
                              required:
                              - key
                              type: object
                              x-kubernetes-map-type: atomic
                          type: object
                      required:
                      - name
                      type: object
                    type: array
                  image:
                    description: Image of the engine.
                    minLength: 1
                    type: string
                  port:
                    description: The port the engine listens on.
                    properties:
                      containerPort:
                        default: 8000
                        description: Number of the port.
                        format: int32
                        maximum: 65535
                        minimum: 1
                        type: integer
                      name:
                        default: http
                        description: Name of the port.
                        maxLength: 15
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                    type: object
                required:
                - image
                - port
                type: object
              family:
                default: vllm
                description: 'The engine in the image: tgi is Text Generation Inference, tei is Text Embeddings
                  Inference, custom is any engine that is not listed. The family gives defaults for environment,
                  arguments, probes, drain and caches; the runtime''s own values win.'
                enum:
                - vllm
                - sglang
                - llamacpp
                - tgi
                - ollama
                - tei
                - custom
                type: string
              health:
                description: Probes of the serving container.
                properties:
                  liveness:
                    description: When a replica is restarted; never if absent.
                    properties:
                      exec:
                        description: Run a command.
                        properties:
                          command:
                            description: Program and arguments; no shell is involved. Exit status 0 means
                              healthy.
                            items:
                              type: string
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      failureThreshold:
                        description: Failures in a row that make the probe fail; 3 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      grpc:
                        description: Call the gRPC health service.
                        properties:
                          port:
                            description: Port number.
                            format: int32
                            maximum: 2147483647
                            minimum: -2147483648
                            type: integer
                          service:
                            default: ''
                            description: Service name put into the health request.
                            type: string
                        required: &id001
                        - port
                        type: object
                      httpGet:
                        description: Send an HTTP GET.
                        properties:
                          host:
                            description: Host to connect to; the Pod's address if absent.
                            type: string
                          httpHeaders:
                            description: Additional request headers.
                            items:
                              description: One request header of a probe.
                              properties:
                                name:
                                  description: Name of the header.
                                  type: string
                                value:
                                  description: Value of the header.
                                  type: string
                              required: &id002
                              - name
                              - value
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                          path:
                            description: Path to request; / if absent.
                            type: string
                          port:
                            anyOf: &id003
                            - type: integer
                            - type: string
                            description: Port number, or name of a container port.
                            x-kubernetes-int-or-string: true
                          scheme:
                            description: HTTP or HTTPS; HTTP if absent.
                            type: string
                        required: &id004
                        - port
                        type: object
                      initialDelaySeconds:
                        description: Seconds before the first attempt; 0 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      periodSeconds:
                        description: Seconds between attempts; 10 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      successThreshold:
                        description: Successes in a row that make a failed probe succeed; 1 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      tcpSocket:
                        description: Open a TCP connection.
                        properties:
                          host:
                            description: Host to connect to; the Pod's address if absent.
                            type: string
                          port:
                            anyOf: &id005
                            - type: integer
                            - type: string
                            description: Port number, or name of a container port.
                            x-kubernetes-int-or-string: true
                        required: &id006
                        - port
                        type: object
                      terminationGracePeriodSeconds:
                        description: Grace in seconds after this probe killed the container; the Pod's
                          if absent.
                        format: int64
                        type: integer
                      timeoutSeconds:
                        description: Seconds an attempt may take; 1 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                    type: object
                    x-kubernetes-validations: &id007
                    - message: a probe needs exactly one of exec, httpGet, tcpSocket and grpc
                      rule: '[has(self.exec), has(self.httpGet), has(self.tcpSocket), has(self.grpc)].exists_one(x,
                        x)'
                  readiness:
                    description: 'When a replica takes requests; GET /health (ollama: /) if absent.'
                    properties:
                      exec:
                        description: Run a command.
                        properties:
                          command:
                            description: Program and arguments; no shell is involved. Exit status 0 means
                              healthy.
                            items:
                              type: string
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      failureThreshold:
                        description: Failures in a row that make the probe fail; 3 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      grpc:
                        description: Call the gRPC health service.
                        properties:
                          port:
                            description: Port number.
                            format: int32
                            maximum: 2147483647
                            minimum: -2147483648
                            type: integer
                          service:
                            default: ''
                            description: Service name put into the health request.
                            type: string
                        required: *id001
                        type: object
                      httpGet:
                        description: Send an HTTP GET.
                        properties:
                          host:
                            description: Host to connect to; the Pod's address if absent.
                            type: string
                          httpHeaders:
                            description: Additional request headers.
                            items:
                              description: One request header of a probe.
                              properties:
                                name:
                                  description: Name of the header.
                                  type: string
                                value:
                                  description: Value of the header.
                                  type: string
                              required: *id002
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                          path:
                            description: Path to request; / if absent.
                            type: string
                          port:
                            anyOf: *id003
                            description: Port number, or name of a container port.
                            x-kubernetes-int-or-string: true
                          scheme:
                            description: HTTP or HTTPS; HTTP if absent.
                            type: string
                        required: *id004
                        type: object
                      initialDelaySeconds:
                        description: Seconds before the first attempt; 0 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      periodSeconds:
                        description: Seconds between attempts; 10 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      successThreshold:
                        description: Successes in a row that make a failed probe succeed; 1 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      tcpSocket:
                        description: Open a TCP connection.
                        properties:
                          host:
                            description: Host to connect to; the Pod's address if absent.
                            type: string
                          port:
                            anyOf: *id005
                            description: Port number, or name of a container port.
                            x-kubernetes-int-or-string: true
                        required: *id006
                        type: object
                      terminationGracePeriodSeconds:
                        description: Grace in seconds after this probe killed the container; the Pod's
                          if absent.
                        format: int64
                        type: integer
                      timeoutSeconds:
                        description: Seconds an attempt may take; 1 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                    type: object
                    x-kubernetes-validations: *id007
                  startup:
                    description: How long loading may take; GET /health each second for 10 minutes if
                      absent.
                    properties:
                      exec:
                        description: Run a command.
                        properties:
                          command:
                            description: Program and arguments; no shell is involved. Exit status 0 means
                              healthy.
                            items:
                              type: string
                            type: array
                            x-kubernetes-list-type: atomic
                        type: object
                      failureThreshold:
                        description: Failures in a row that make the probe fail; 3 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      grpc:
                        description: Call the gRPC health service.
                        properties:
                          port:
                            description: Port number.
                            format: int32
                            maximum: 2147483647
                            minimum: -2147483648
                            type: integer
                          service:
                            default: ''
                            description: Service name put into the health request.
                            type: string
                        required: *id001
                        type: object
                      httpGet:
                        description: Send an HTTP GET.
                        properties:
                          host:
                            description: Host to connect to; the Pod's address if absent.
                            type: string
                          httpHeaders:
                            description: Additional request headers.
                            items:
                              description: One request header of a probe.
                              properties:
                                name:
                                  description: Name of the header.
                                  type: string
                                value:
                                  description: Value of the header.
                                  type: string
                              required: *id002
                              type: object
                            type: array
                            x-kubernetes-list-type: atomic
                          path:
                            description: Path to request; / if absent.
                            type: string
                          port:
                            anyOf: *id003
                            description: Port number, or name of a container port.
                            x-kubernetes-int-or-string: true
                          scheme:
                            description: HTTP or HTTPS; HTTP if absent.
                            type: string
                        required: *id004
                        type: object
                      initialDelaySeconds:
                        description: Seconds before the first attempt; 0 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      periodSeconds:
                        description: Seconds between attempts; 10 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      successThreshold:
                        description: Successes in a row that make a failed probe succeed; 1 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                      tcpSocket:
                        description: Open a TCP connection.
                        properties:
                          host:
                            description: Host to connect to; the Pod's address if absent.
                            type: string
                          port:
                            anyOf: *id005
                            description: Port number, or name of a container port.
                            x-kubernetes-int-or-string: true
                        required: *id006
                        type: object
                      terminationGracePeriodSeconds:
                        description: Grace in seconds after this probe killed the container; the Pod's
                          if absent.
                        format: int64
                        type: integer
                      timeoutSeconds:
                        description: Seconds an attempt may take; 1 if absent.
                        format: int32
                        maximum: 2147483647
                        minimum: -2147483648
                        type: integer
                    type: object
                    x-kubernetes-validations: *id007
                type: object
              keepImage:
                description: Keep the engine's image on the nodes that may run it, also while no replica
                  runs.
                type: boolean
              lifecycle:
                description: How a replica shuts down.
                properties:
                  engineDrains:
                    description: Whether the engine finishes its requests after SIGTERM; vllm then gets
                      --shutdown-timeout. If false, SIGTERM is sent only after the last connection has
                      closed. Defaults to true for tei and for official vLLM images from 0.18. For sglang
                      it defaults to true only if shell is false.
                    type: boolean
                  preStopDrain:
                    description: Let a terminating replica finish its requests, for up to the service's
                      drainTimeout. Off by default.
                    type: boolean
                  shell:
                    description: Whether the image has /bin/sh, cat and sleep, which the drain hook needs.
                      If both this and engineDrains are false, a replica stops only after the whole drainTimeout.
                      Defaults to true. For the families llamacpp and custom, it defaults to true only
                      with an official Ollama or llama.cpp image or a shell command.
                    type: boolean
                  terminationGracePeriodSeconds:
                    description: Seconds between SIGTERM and SIGKILL, apart from draining.
                    format: int64
                    minimum: 1
                    type: integer
                type: object
              metrics:
                description: Names of the engine's metrics, for dashboards.
                properties:
                  kvCacheUtil:
                    description: Metric of the KV cache in use.
                    type: string
                  path:
                    default: /metrics
                    description: Path of the metrics.
                    type: string
                  port:
                    default: http
                    description: Name of the port that serves them.
                    type: string
                  queueDepth:
                    description: Metric of waiting requests.
                    type: string
                  running:
                    description: Metric of requests in flight.
                    type: string
                  ttft:
                    description: Metric of the time to the first token.
                    type: string
                required:
                - queueDepth
                type: object
              podSecurity:
                description: Pod Security level and user of the engine. Defaults to baseline and the image's
                  user.
                properties:
                  fsGroup:
                    description: Group that the cache belongs to, for the engine and for prewarming; 65532
                      if absent.
                    format: int64
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  level:
                    default: baseline
                    description: restricted runs the engine as non-root, without capabilities.
                    enum:
                    - baseline
                    - restricted
                    type: string
                  runAsGroup:
                    description: Group of the engine; the image's own if absent.
                    format: int64
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                  runAsUser:
                    description: User id of the engine; the image's if absent. Sets HOME=/tmp unless container.env
                      overrides it.
                    format: int64
                    maximum: 2147483647
                    minimum: 0
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: runAsUser can't be 0 at the level restricted
                  rule: self.level != 'restricted' || !has(self.runAsUser) || self.runAsUser > 0
              podTemplate:
                description: A PodTemplateSpec that is merged over the engine's Pod of every service that
                  uses the runtime. The engine's container is `serving`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              priority:
                default: 0
                description: The highest priority wins among runtimes of one vendor.
                format: int32
                maximum: 2147483647
                minimum: -2147483648
                type: integer
              vendor:
                description: Vendor of the accelerator, by which services select runtimes.
                enum:
                - nvidia
                - ascend
                - amd
                - intel
                - cpu
                type: string
              wakePaths:
                description: Extra paths on which a POST wakes the model; * matches any text.
                items:
                  pattern: ^/[!-+\--~]*$
                  type: string
                type: array
            required:
            - vendor
            - container
            type: object
            x-kubernetes-validations:
            - message: accelerator.resourceName must be given unless the vendor is cpu, or deviceClassName
                is set
              rule: self.vendor == 'cpu' || has(self.accelerator.resourceName) || has(self.accelerator.deviceClassName)
            - message: accelerator.deviceClassName can't be set with the vendor cpu
              rule: self.vendor != 'cpu' || !has(self.accelerator.deviceClassName)
            - message: accelerator.sharing.method HAMi and Volcano need the vendor nvidia
              rule: self.vendor == 'nvidia' || !has(self.accelerator.sharing) || !has(self.accelerator.sharing.method)
                || !(self.accelerator.sharing.method in ['HAMi', 'Volcano'])
            - message: accelerator.sharing.method ExtendedResource can't be set with the vendor cpu
              rule: self.vendor != 'cpu' || !has(self.accelerator.sharing) || !has(self.accelerator.sharing.method)
                || self.accelerator.sharing.method != 'ExtendedResource'
            - message: accelerator.sharing.method Volcano and the resourceName volcano.sh/vgpu-number
                go together
              rule: '!has(self.accelerator.sharing) || !has(self.accelerator.sharing.method) || !has(self.accelerator.resourceName)
                || (self.accelerator.sharing.method == ''Volcano'') == (self.accelerator.resourceName
                == ''volcano.sh/vgpu-number'')'
            - message: podSecurity.level can't be restricted with the vendor ascend, whose drivers are
                directories of the node
              rule: self.vendor != 'ascend' || !has(self.podSecurity) || self.podSecurity.level != 'restricted'
          status:
            default:
              observedGeneration: 0
            description: Observed state.
            properties:
              conditions:
                description: The condition Usable, with the reason if services cannot use this runtime.
                  A runtime with keepImage also has ImageKept.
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
              observedGeneration:
                description: The metadata.generation this status was computed from.
                format: int64
                minimum: 0
                type: integer
              services:
                description: How many LLMServices use the runtime.
                format: int32
                maximum: 2147483647
                minimum: 0
                type: integer
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: metadata.name may have at most 63 characters, because it becomes a label
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.size() <= 63
        - message: metadata.name must consist of lower-case letters, digits, dashes and dots
          optionalOldSelf: true
          rule: oldSelf.hasValue() || self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')
    served: true
    storage: true
    subresources:
      status: {}
