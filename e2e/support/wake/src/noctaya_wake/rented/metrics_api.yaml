apiVersion: v1
kind: Service
metadata: {name: keda-metrics, namespace: default}
spec: {type: ExternalName, externalName: localhost}
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.external.metrics.k8s.io}
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  service: {name: keda-metrics, namespace: default, port: ${port}}
  # The adapter's certificate is for localhost, and not for the Service's name.
  insecureSkipTLSVerify: true
  groupPriorityMinimum: 100
  versionPriority: 100
