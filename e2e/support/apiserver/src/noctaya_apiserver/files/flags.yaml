# The flags of each program of the control plane. ControlPlane fills in the {placeholders}.
etcd:
  - --data-dir={folder}/etcd
  - --listen-client-urls={etcd}
  - --advertise-client-urls={etcd}
  - --listen-peer-urls={peer}
  - --initial-advertise-peer-urls={peer}
  - --initial-cluster=default={peer}
  - --unsafe-no-fsync
  - --log-level=warn
kube-apiserver:
  - --etcd-servers={etcd}
  - --bind-address=127.0.0.1
  - --secure-port={port}
  - --advertise-address=127.0.0.1
  - --endpoint-reconciler-type=none
  - --service-cluster-ip-range=10.96.0.0/16
  - --tls-cert-file={folder}/apiserver.pem
  - --tls-private-key-file={folder}/apiserver.pem
  - --token-auth-file={folder}/tokens.csv
  - --authorization-mode=RBAC
  - --service-account-issuer=https://kubernetes.default.svc
  - --service-account-key-file={folder}/apiserver.pem
  - --service-account-signing-key-file={folder}/apiserver.pem
  # Pods need no token here.
  - --disable-admission-plugins=ServiceAccount
  # Setting blockOwnerDeletion needs a permission, as on OpenShift.
  - --enable-admission-plugins=OwnerReferencesPermissionEnforcement
  - --audit-policy-file={policy}
  - --audit-log-path={folder}/audit.log
  # In megabytes. The reader can't follow a rotation, which would otherwise come at 100.
  - --audit-log-maxsize=100000
  - --audit-log-mode=blocking
  - --allow-privileged=true
  - --profiling=false
  # A few clients need no queues, and nothing reads the numbers of stored objects.
  - --enable-priority-and-fairness=false
  - --etcd-count-metric-poll-period=0
kube-controller-manager:
  - --kubeconfig={folder}/controllers.kubeconfig
  - --controllers={controllers}
  - --leader-elect=false
  - --secure-port=0
  - --use-service-account-credentials=false
  - --kube-api-qps=500
  - --kube-api-burst=1000
