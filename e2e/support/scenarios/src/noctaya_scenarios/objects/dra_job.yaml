# Another workload, which holds some of a device's memory until it is deleted.
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: $name, namespace: $namespace}
spec:
  spec:
    devices:
      requests:
        - name: gpu
          exactly: {deviceClassName: $driver, capacity: {requests: {memory: $memory}}}
---
apiVersion: batch/v1
kind: Job
metadata: {name: $name, namespace: $namespace}
spec:
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      resourceClaims: [{name: gpu, resourceClaimTemplateName: $name}]
      containers:
        - name: work
          image: $image
          command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
          resources: {claims: [{name: gpu}], requests: {memory: $ram}}
