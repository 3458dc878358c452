apiVersion: config.kueue.x-k8s.io/v1beta2
kind: Configuration
health: {healthProbeBindAddress: "127.0.0.1:${health_port}"}
metrics: {bindAddress: "0"}
webhook: {host: 127.0.0.1, port: ${webhook_port}, certDir: "${folder}"}
internalCertManagement: {enable: false}
leaderElection: {leaderElect: false}
featureGates: {VisibilityOnDemand: false}
integrations:
  frameworks: [batch/job, pod, deployment]
