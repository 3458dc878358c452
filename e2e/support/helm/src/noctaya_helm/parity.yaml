# The operator's input in test_parity.py. Each test adds to the service's spec.
images:
  gateway: noctaya.invalid/noctaya/noctaya-gateway:0.13.0
  aggregate_scaler: noctaya.invalid/noctaya/noctaya-aggregate-scaler:0.13.0
  prewarm: noctaya.invalid/noctaya/noctaya-prewarm-agent:0.13.0
  oras: ghcr.io/oras-project/oras:v1.3.0
runtime:
  metadata: {name: engine}
  spec:
    family: custom
    vendor: cpu
    container:
      image: example.com/engine:1
      port: {name: web, containerPort: 9000}
    health:
      readiness:
        httpGet: {path: /ready, port: web}
spec:
  model:
    source: {uri: "pvc://models/qwen"}
  runtime: {name: engine}
  resources: {accelerators: 0}
  cache: {strategy: None}
