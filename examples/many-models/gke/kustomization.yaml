apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../gateway-api
  - policies.yaml
patches:
  - target: { kind: HTTPRoute }    # this load balancer does not support a route's timeouts
    patch: |
      - { op: remove, path: /spec/rules/0/timeouts }
