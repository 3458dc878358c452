# The provider adds the nodes.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
featureGates: { DRAConsumableCapacity: true } # needs a node image of Kubernetes 1.34 or later
# The same settings as with provider host. Without an apiVersion, a patch fits the kubeadm of any node image.
# A leader would exit whenever a busy machine or a test stalls the API server.
kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    controllerManager:
      extraArgs: { horizontal-pod-autoscaler-sync-period: 5s, leader-elect: "false" }
    scheduler:
      extraArgs: { leader-elect: "false" }
  - |
    kind: KubeletConfiguration
    syncFrequency: 10s
