apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../gateway-api
  - pool.yaml
patches:
  - target: { kind: HTTPRoute }    # leads to the pool instead of the Service
    patch: |
      - op: replace
        path: /spec/rules/0/backendRefs
        value: [{ group: inference.networking.k8s.io, kind: InferencePool, name: models }]
