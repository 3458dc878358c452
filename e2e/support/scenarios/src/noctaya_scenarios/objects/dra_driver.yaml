# A fake DRA driver: its Pod's spec, its class and its one device, with the attributes of NVIDIA's driver.
nodeSelector: {kubernetes.io/hostname: $node}
tolerations: [{operator: Exists}]
securityContext: {runAsUser: 0}
volumes: [{name: registry, hostPath: {path: $registry, type: Directory}}]
containers:
  - name: plugin
    image: $image
    command: [python3, -I, -c, $script, $driver, $socket]
    volumeMounts: [{name: registry, mountPath: /registry}]
---
apiVersion: resource.k8s.io/v1
kind: DeviceClass
metadata: {name: $driver}
spec:
  selectors: [{cel: {expression: $selector}}]
---
apiVersion: resource.k8s.io/v1
kind: ResourceSlice
metadata: {name: $driver}
spec:
  driver: $driver
  nodeName: $node
  pool: {name: $node, generation: 1, resourceSliceCount: 1}
  devices:
    - name: gpu-0
      allowMultipleAllocations: $shared
      attributes:
        type: {string: gpu}
        productName: {string: NVIDIA A10}
        architecture: {string: Ampere}
        cudaComputeCapability: {version: 8.6.0}
      capacity:
        memory: {value: 24Gi}
