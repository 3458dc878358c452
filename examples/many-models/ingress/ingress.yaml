# The one URL from outside the cluster. Change the host name.
# Traefik needs no settings: by default it neither buffers an answer nor limits the wait for it.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: models
  annotations:                                                # only ingress-nginx needs these
    nginx.ingress.kubernetes.io/proxy-buffering: "off"        # tokens and heartbeats go on at once
    nginx.ingress.kubernetes.io/proxy-read-timeout: "900"     # longer than a cold start without a stream
    nginx.ingress.kubernetes.io/proxy-body-size: 64m          # pictures
spec:
  ingressClassName: traefik                                   # or nginx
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
          - path: /api                                        # for Ollama's clients
            pathType: Prefix
            backend:
              service:
                name: models
                port: { name: http }
