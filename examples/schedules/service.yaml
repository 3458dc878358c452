# Awake in office hours, asleep at night, and scaled by demand in between.
# It needs an NVIDIA runtime, such as ../nvidia/a10/runtime.yaml.
apiVersion: serving.noctaya.io/v1alpha1
kind: LLMService
metadata:
  name: office-chat
spec:
  updatePolicy: Rollback
  model:
    source:
      uri: hf://Qwen/Qwen2.5-0.5B-Instruct
  runtime:
    selector:
      vendor: [nvidia]
  scaling:
    max: 2
    metric: load
    activationTimeout: 20m
    schedules:
      - name: office
        start: "45 7 * * mon-fri"  # early, so that the model is loaded by 8:00
        end: "0 18 * * mon-fri"
        timeZone: Europe/Berlin
        min: 1
      - name: nights
        start: "0 22 * * *"
        end: "0 6 * * *"
        timeZone: Europe/Berlin
        asleep: true
  cache:
    strategy: PerReplica           # lets the replicas run on different nodes
  endpoint: { stallTimeout: 10m, maxQueue: 1024 }
