apiVersion: nfd.k8s-sigs.io/v1alpha1
kind: NodeFeatureRule
metadata: {name: noctaya-gpu-memory}
spec:
  rules:
    - name: the models' part of the card
      matchFeatures:
        - feature: system.name
          matchExpressions:
            nodename: {op: In, value: [gpu-1]}
      extendedResources:
        noctaya.io/gpu-memory: 20Gi
