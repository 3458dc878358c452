# Sets of values that tests render, lint and send to an API server: each chart in its usual shapes.
parts:
  placed: &placed
    nodeSelector: {pool: small}
    tolerations: [{key: small, operator: Exists}]
    topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: ScheduleAnyway}]
    priorityClassName: system-cluster-critical
    podLabels: {team: models}
    podAnnotations: {note: pod}
    annotations: {note: object}
    resources: {limits: {memory: 512Mi}, requests: {cpu: 100m}}
    extraEnv: [{name: LANG, value: C}]
    affinity:
      nodeAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          nodeSelectorTerms: [{matchExpressions: [{key: gpu, operator: DoesNotExist}]}]
  everywhere: &everywhere
    global: {imageRegistry: "mirror.example.com:5000", imagePullSecrets: [mirror]}
    imagePullSecrets: [{name: ours}]
    commonLabels: {stage: test}
    commonAnnotations: {owner: platform}
  traced: &traced
    tracing:
      endpoint: http://collector.observability:4318
      headersSecret: collector
      resourceAttributes: {deployment.environment: test}
      samplingRatio: 0.25
  backend: &backend {name: vllm, selector: {app: vllm}, targetPort: http, port: 8000}
  tls: &tls {serverSecret: scaler-tls, authenticationRef: {name: keda-client}}

operator:
  defaults: {}
  one: {operator: {replicas: 1, leaderElect: false}, metrics: {enabled: false}}
  several gateways:
    gateway: {replicas: 3}
    image: {tag: 1.2.3, operator: "noctaya@sha256:5555555555555555555555555555555555555555555555555555555555555555"}
  restricted: {namespaces: [default, kube-public], crds: {install: false}}
  borrowed rights:
    serviceAccount: {create: false, name: someone}
    rbac: {create: false, userRoles: {create: false}}
  everything:
    <<: [*everywhere, *traced]
    operator: {<<: *placed, labels: {kind: operator}, extraArgs: [--retry-period=1s]}
    crds: {annotations: {note: crd}}
    gateway: {operationsPort: 8081}
    serviceAccount: {annotations: {role: operator}}
    metrics:
      service: {labels: {scraped: "yes"}, annotations: {note: service}}
      serviceMonitor:
        enabled: true
        namespace: default
        labels: {release: prometheus}
        interval: 15s
        scrapeTimeout: 5s
        relabelings: [{action: labelmap, regex: x_(.+)}]
        metricRelabelings: [{action: drop, sourceLabels: [__name__], regex: go_.*}]
    networkPolicy:
      enabled: true
      metricsFrom: [{namespaceSelector: {matchLabels: {metrics: enabled}}}]
      egress: [{ports: [{port: 443}]}]

gateway:
  one: {backend: *backend}
  one with mutual TLS: {backend: *backend, tls: *tls, gateway: {coldStartMode: reject}}
  in front of a Service:
    backend: {name: engine, kind: StatefulSet, url: "http://engine.models.svc:8000"}
    scaling: {min: 1, max: 4, target: 2, scaleDownStabilization: 90s}
  several: {backend: *backend, gateway: {replicas: 2}, tls: *tls}
  reporting elsewhere:
    backend: {selector: {app: vllm}}
    aggregateScaler: {url: "http://qwen-scaler.models.svc:9091"}
    demandAuth: {existingSecret: qwen-demand-auth}
    networkPolicy: {enabled: true}
  everything:
    <<: [*everywhere, *traced]
    name: qwen
    image: {registry: registry.example.com/team, pullPolicy: Always}
    backend: {<<: *backend, healthPath: /ready}
    gateway:
      <<: *placed
      replicas: 2
      operationsPort: 8081
      maxQueue: 8
      activationTimeout: 90s
      heartbeats: false
      progress: true
      accessLog: all
      drainTimeout: 1m30s
      modelIds: [a, b]
      tasks: [embed, rerank]
      corsOrigins: ["*"]
      logLevel: debug
    service: {type: LoadBalancer, port: 8080, annotations: {note: service}}
    authentication: {secretName: keys, secretKey: all, allowedAdminPaths: [/sleep, "/slots/*"], limits: {requestsPerMinute: 600, concurrentRequests: 8}}
    scaling: {annotations: {autoscaling.keda.sh/paused: "true"}}
    aggregateScaler: {<<: *placed, logLevel: debug}
    serviceMonitor: {enabled: true, labels: {release: prometheus}, interval: 15s}
    networkPolicy: {enabled: true, clientsFrom: [{podSelector: {}}], metricsFrom: [{podSelector: {}}], kedaNamespace: autoscaling}

aggregate-scaler:
  usual: {backend: {name: vllm}}
  without KEDA: {scaling: {enabled: false}, demandAuth: {existingSecret: token}}
  everything:
    <<: [*everywhere, *traced]
    name: qwen
    backend: {name: engine, kind: StatefulSet}
    gateways: {count: 5, maxQueue: 8, from: [{namespaceSelector: {}}]}
    scaler: {<<: *placed, logLevel: warning}
    tls: *tls
    networkPolicy: {enabled: true}

prewarm-agent:
  hub: {source: {uri: hf://Qwen/Qwen3-8B@main}, claim: {name: models}}
  bucket:
    source:
      uri: s3://models/qwen
      secretName: s3
      region: eu-central-1
      endpoint: https://s3.example.com
      files: {include: ["*.safetensors", "*.json"], exclude: [original/*]}
    claim: {name: models, path: qwen/v1}
    job: {deadline: 2h}
  artifact:
    source: {uri: "oci://r.example.com/qwen@sha256:5555555555555555555555555555555555555555555555555555555555555555"}
    claim: {name: models}
  everything:
    <<: *everywhere
    source:
      uri: oci://r.example.com:5000/models/qwen@sha256:5555555555555555555555555555555555555555555555555555555555555555
      secretName: registry
      endpoint: http://r.example.com:5000
    claim: {name: models}
    job:
      <<: *placed
      backoffLimit: 0
      ttlSecondsAfterFinished: 60
      stagingSize: 20Gi
      podSecurityContext: {fsGroup: 1000}
      schedulerName: volcano
