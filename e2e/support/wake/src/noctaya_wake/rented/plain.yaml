# A workload that needs a GPU and has nothing to do with Noctaya.
apiVersion: apps/v1
kind: Deployment
metadata: {name: plain, namespace: default}
spec:
  replicas: ${replicas}
  selector:
    matchLabels: {app: plain}
  template:
    metadata:
      labels: {app: plain}
    spec:
      nodeSelector: {karpenter.sh/nodepool: l4}
      tolerations: [{key: nvidia.com/gpu, operator: Exists}]
      containers:
        - name: plain
          image: example.com/plain:1
          resources:
            limits: {nvidia.com/gpu: 1}
