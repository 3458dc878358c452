# SmolLM2-135M-Instruct, asleep until somebody asks.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: smollm2
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: pvc://models/smollm2-135m-instruct
  runtime:
    name: llamacpp-cpu
  resources:
    accelerators: 0
    cpu: 200m                    # a request, not a limit: the engine uses all free cores
    memory: 1Gi
  scaling:
    min: 0
    max: 1
    target: 4
    activationTimeout: 2m
    scaleDownStabilization: 5s   # short, to see it go back to zero; 5m is the default
    drainTimeout: 30s
  cache:
    strategy: None               # the weights are on the claim already
  endpoint:
    stallTimeout: 10m
    maxQueue: 8
    coldStart:
      mode: keepalive
      heartbeatInterval: 200ms   # short, to see heartbeats in a start of about a second; 10s is the default
