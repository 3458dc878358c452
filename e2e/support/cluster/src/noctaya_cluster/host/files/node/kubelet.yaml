apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/$node/containerd.sock
authentication:
  anonymous: { enabled: false }
  webhook: { enabled: true }
  x509: { clientCAFile: $state/pki/ca.crt }
authorization: { mode: Webhook }
clusterDNS: [$dns]
clusterDomain: cluster.local
resolvConf: $folder/resolv.conf
podLogsDir: $folder/logs
volumePluginDir: $folder/volume-plugins
cgroupDriver: cgroupfs
cgroupsPerQOS: false
enforceNodeAllocatable: []
# Without cgroups a resize is impossible, and kubelet 1.34 crashes when it takes a starting container for one.
featureGates: { InPlacePodVerticalScaling: false, DRAConsumableCapacity: true }
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
# A full disk or little memory of a developer's machine is no reason to evict.
evictionHard: { memory.available: 50Mi, nodefs.available: 1%, nodefs.inodesFree: 1%, imagefs.available: 1% }
imageGCHighThresholdPercent: 100
imageGCLowThresholdPercent: 99
syncFrequency: 10s # Secrets reach pods within seconds; the default is a minute
# A renewal every 5 s, so that a pause of the API server leaves more of the 50 s after which a node is lost.
nodeLeaseDurationSeconds: 20
registryPullQPS: 0
eventRecordQPS: 0
