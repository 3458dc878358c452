keys: keys.txt
defaults:
  labels: {cost-centre: 0471}
models:
  chat:
    source: hf://org/a
    maxReplicas: 2
    labels: {team: search}
  code:
    source: hf://org/b-GGUF
    promptCacheDisk: 1Gi
    labels: {cost-centre: 12}
