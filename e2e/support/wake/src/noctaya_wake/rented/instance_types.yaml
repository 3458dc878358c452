# What the cloud offers, with the labels that Karpenter's provider for AWS gives to such nodes.
name: m7i.2xlarge
price: 0.4
zones: [zone-a, zone-b]
resources: {cpu: "8", memory: 32Gi}
labels: {instance-family: m7i}
---
name: g6.4xlarge
price: 1.3
zones: [zone-a, zone-b]
resources: {cpu: "16", memory: 64Gi, nvidia.com/gpu: "1"}
labels:
  instance-family: g6
  instance-gpu-name: l4
  instance-gpu-manufacturer: nvidia
  instance-gpu-count: "1"
  instance-gpu-memory: "22888"
---
name: g5.4xlarge
price: 1.6
zones: [zone-a, zone-b]
resources: {cpu: "16", memory: 64Gi, nvidia.com/gpu: "1"}
labels:
  instance-family: g5
  instance-gpu-name: a10g
  instance-gpu-manufacturer: nvidia
  instance-gpu-count: "1"
  instance-gpu-memory: "22888"
---
# A cache in the other zone would keep a model from this card.
name: p5.4xlarge
price: 6.9
zones: [zone-b]
resources: {cpu: "16", memory: 256Gi, nvidia.com/gpu: "1"}
labels:
  instance-family: p5
  instance-gpu-name: h100
  instance-gpu-manufacturer: nvidia
  instance-gpu-count: "1"
  instance-gpu-memory: "81920"
