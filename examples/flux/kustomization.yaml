# Flux applies the two folders by itself, in the order that this file states.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - order.yaml
