apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: noctaya-platform, namespace: flux-system}
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./clusters/home/noctaya/platform
  interval: 1h
  retryInterval: 1m
  prune: true
  wait: true                   # until both charts are installed
  timeout: 15m
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: noctaya-models, namespace: flux-system}
spec:
  dependsOn: [{name: noctaya-platform}]
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./clusters/home/noctaya/models
  interval: 1h
  retryInterval: 1m
  prune: true                  # removing a model deletes its weights
  wait: true
  timeout: 1h                  # covers a download and a start
