apiVersion: source.toolkit.fluxcd.io/v1
kind: HelmRepository
metadata: {name: kedacore, namespace: flux-system}
spec: {url: "https://kedacore.github.io/charts", interval: 24h}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: keda, namespace: flux-system}
spec:
  chart:
    spec:
      chart: keda
      version: 2.20.x
      sourceRef: {kind: HelmRepository, name: kedacore}
  releaseName: keda
  targetNamespace: keda
  storageNamespace: keda
  interval: 1h
  install: {createNamespace: true, remediation: {retries: 3}}
  values:                      # only beside another adapter of external metrics
    metricsServer: {enabled: false}
    certificates: {operator: {apiServicePatching: {enabled: false}}}
