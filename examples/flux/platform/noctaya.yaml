apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata: {name: noctaya, namespace: flux-system}
spec:
  url: oci://ghcr.io/OWNER/charts/noctaya
  ref: {tag: 0.13.0}
  layerSelector: {mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip, operation: copy}
  interval: 24h
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: noctaya, namespace: flux-system}
spec:
  dependsOn: [{name: keda}]
  chartRef: {kind: OCIRepository, name: noctaya}
  releaseName: noctaya
  targetNamespace: noctaya-system
  storageNamespace: noctaya-system
  interval: 1h
  install: {createNamespace: true, remediation: {retries: 3}}
  values:
    image: {registry: ghcr.io/OWNER}
