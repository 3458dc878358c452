apiVersion: scheduling.volcano.sh/v1beta1
kind: Queue
metadata:
  name: team
spec:
  capability:
    nvidia.com/gpu: 1
