# Added to a Deployment by server-side apply. libfaketime shifts the wall clock by what /clock/offset says.
apiVersion: v1
kind: ConfigMap
metadata: {name: faketime, namespace: $namespace}
binaryData:
  libfaketimeMT.so.1: $library
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: $name, namespace: $namespace}
spec:
  template:
    spec:
      containers:
        - name: $container
          env:
            - {name: LD_PRELOAD, value: /faketime/libfaketimeMT.so.1}
            - {name: FAKETIME_TIMESTAMP_FILE, value: /clock/offset}
            - {name: FAKETIME_NO_CACHE, value: "1"}
            - {name: FAKETIME_DONT_FAKE_MONOTONIC, value: "1"}
            - {name: NO_FAKE_STAT, value: "1"}
          volumeMounts:
            - {name: faketime, mountPath: /faketime}
            - {name: clock, mountPath: /clock}
      volumes:
        - {name: faketime, configMap: {name: faketime}}
        - {name: clock, emptyDir: {}}
