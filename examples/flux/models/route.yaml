apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: chat, namespace: models}
spec:
  parentRefs: [{name: public, namespace: network}]
  hostnames: [models.example.com]
  rules:
    - matches:
        - path: {type: PathPrefix, value: /v1}
        - path: {type: PathPrefix, value: /api}    # for Ollama's clients
      timeouts: {request: 0s}                      # no limit: a cold start can take minutes
      backendRefs: [{name: chat, port: 80}]
