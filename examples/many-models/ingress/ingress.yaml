# The one URL from outside the cluster. Change the host name.
# Traefik needs no settings: by default it neither buffers an answer nor limits the wait for it.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: models
spec:
  ingressClassName: traefik
  rules:
    - host: models.example.com
      http:
        paths:
          - path: /v1
            pathType: Prefix
            backend:
              service:
                name: models                                  # the LLMGateway's
                port: { name: http }
