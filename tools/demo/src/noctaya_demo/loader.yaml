# The claim for the weights, and a Pod through which the demo copies them.
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: models}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
# A Pod is refused without its account, and a new namespace gets `default` only some time later.
apiVersion: v1
kind: ServiceAccount
metadata: {name: loader}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Pod
metadata: {name: loader}
spec:
  serviceAccountName: loader
  securityContext:
    runAsUser: 65532
    fsGroup: 65532
    runAsNonRoot: true
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: loader
      image: IMAGE
      command: [python3, -c, "import time; time.sleep(3600)"]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      volumeMounts: [{name: models, mountPath: /models}]
  volumes: [{name: models, persistentVolumeClaim: {claimName: models}}]
