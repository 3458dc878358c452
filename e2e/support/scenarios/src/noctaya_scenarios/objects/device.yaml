# The folder of a fake accelerator, and a Pod on its node through which a scenario reads it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: device, namespace: $namespace}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 10Mi}}
---
nodeSelector: {kubernetes.io/hostname: $node}
terminationGracePeriodSeconds: 0
volumes: [{name: device, persistentVolumeClaim: {claimName: device}}]
containers:
  - name: visitor
    image: $image
    command: [sleep, infinity]
    volumeMounts: [{name: device, mountPath: /device}]
---
# What a runtime needs for standby on that device. The folder also has the device's nvidia-smi.
container:
  command: [noctaya-model-stub]
  args: ["{{ .Model.Path }}", --served-model-name, "{{ .Service.Name }}", --gpu-memory-utilization, "0.8"]
accelerator: {resourceName: $resource}
podTemplate:
  spec:
    volumes: [{name: device, persistentVolumeClaim: {claimName: device}}]
    containers:
      - name: $container
        volumeMounts: [{name: device, mountPath: /device}]
        env:
          - {name: PATH, value: "/device:/opt/noctaya/bin:/usr/local/bin:/usr/bin:/bin"}
          - {name: STUB_DEVICE_DIR, value: /device}
          - {name: STUB_GPU, value: "true"}
