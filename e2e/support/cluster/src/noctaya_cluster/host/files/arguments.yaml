# The arguments of each process.

# Its data need not survive a crash. The ports are free, because it has its own network.
etcd: >
  --data-dir=$state/etcd --unsafe-no-fsync --log-level=warn
  --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379

# KEDA's metrics are an aggregated API, reached at the addresses of its Pods.
# A few clients need no queues, and nothing reads the numbers of stored objects.
kube-apiserver: >
  --etcd-servers=http://127.0.0.1:2379 --advertise-address=$control --secure-port=6443
  --service-cluster-ip-range=$services --allow-privileged=true --profiling=false
  --enable-priority-and-fairness=false --etcd-count-metric-poll-period=0
  --authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction
  --feature-gates=MutatingAdmissionPolicy=true,DRAConsumableCapacity=true
  --runtime-config=admissionregistration.k8s.io/v1beta1=true
  --tls-cert-file=$pki/server.crt --tls-private-key-file=$pki/server.key
  --client-ca-file=$pki/ca.crt --token-auth-file=$pki/tokens.csv
  --kubelet-client-certificate=$pki/server.crt --kubelet-client-key=$pki/server.key
  --kubelet-preferred-address-types=InternalIP
  --enable-aggregator-routing=true --requestheader-client-ca-file=$pki/ca.crt
  --requestheader-allowed-names=kube-apiserver --requestheader-extra-headers-prefix=X-Remote-Extra-
  --requestheader-group-headers=X-Remote-Group --requestheader-username-headers=X-Remote-User
  --proxy-client-cert-file=$pki/server.crt --proxy-client-key-file=$pki/server.key
  --service-account-issuer=https://kubernetes.default.svc.cluster.local
  --service-account-key-file=$pki/server.key --service-account-signing-key-file=$pki/server.key

# Each node has a fixed Pod network. Tests need a quick autoscaler.
# A drain must reach the EndpointSlices within the 5 s for which a stopping gateway still accepts requests.
kube-controller-manager: >
  --kubeconfig=$state/kubeconfig --leader-elect=false --feature-gates=DRAConsumableCapacity=true
  --root-ca-file=$pki/ca.crt --service-account-private-key-file=$pki/server.key
  --use-service-account-credentials=true --allocate-node-cidrs=false
  --horizontal-pod-autoscaler-sync-period=5s
  --kube-api-qps=200 --kube-api-burst=300 --concurrent-service-endpoint-syncs=20

kube-scheduler: >
  --kubeconfig=$state/kubeconfig --leader-elect=false --feature-gates=DRAConsumableCapacity=true

coredns: >
  -conf $state/control/Corefile

containerd: >
  --config=$folder/containerd.toml

kubelet: >
  --config=$folder/kubelet.yaml --kubeconfig=$pki/$node.kubeconfig --root-dir=$folder/kubelet
  --cert-dir=$folder/pki --hostname-override=$node --node-ip=$node_address

# The conntrack limits belong to the whole machine, so they stay unchanged.
kube-proxy: >
  --kubeconfig=$state/kubeconfig --hostname-override=$node --cluster-cidr=$pods
  --proxy-mode=iptables --iptables-min-sync-period=100ms
  --conntrack-max-per-core=0 --conntrack-min=0
  --conntrack-tcp-timeout-established=0s --conntrack-tcp-timeout-close-wait=0s

# Only enforces NetworkPolicies.
kube-router: >
  --kubeconfig=$state/kubeconfig --hostname-override=$node
  --service-cluster-ip-range=$services --run-firewall=true
  --run-router=false --run-service-proxy=false --run-loadbalancer=false

volumes: >
  -m noctaya_cluster.host.volumes $state/kubeconfig $state/volumes
