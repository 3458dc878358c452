# The one URL from outside the cluster. Change the host name, and `public` to the Gateway that you have.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: models
spec:
  parentRefs:
    - name: public
  hostnames: [models.example.com]
  rules:
    - matches:
        - path: { type: PathPrefix, value: /v1 }
        - path: { type: PathPrefix, value: /api }    # for Ollama's clients
      timeouts: { request: 0s }    # no limit: a cold start takes minutes, a stream as long as its answer
      backendRefs:
        - name: models             # the LLMGateway's Service
          port: 80
