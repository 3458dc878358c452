# What each `noctaya` command asks of a cluster, and no more. The chart's viewer and editor roles are about LLMServices
# alone; these hold what the commands read besides.

# `noctaya status`, `explain`, `top`, `usage`, `logs`, `ui`. Bind it in a namespace with a RoleBinding, or for
# --all-namespaces with a ClusterRoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noctaya-observer
rules:
  - apiGroups: [serving.noctaya.io]
    resources: [llmservices]
    verbs: [get, list]
  - apiGroups: [serving.noctaya.io]
    resources: [llmgateways]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  # Metrics of gateways, through the API server. It opens every HTTP port of every Pod of the namespace: leave it out and
  # DEMAND and QUEUE stay unknown.
  - apiGroups: [""]
    resources: [pods/proxy]
    verbs: [get]
  # For `logs`. It opens the log of every Pod of the namespace: leave it out and only `logs --failed` works.
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [list]
---
# Beside noctaya-observer, where a NetworkPolicy or a firewall keeps the API server from the gateways. A port-forward
# reaches every port of every Pod of the namespace, and so an engine without an API key and past its isolation.
# Bind it with a RoleBinding, and only to people who may use every model there.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noctaya-port-forwarder
rules:
  - apiGroups: [""]
    resources: [pods/portforward]
    verbs: [get, create]
---
# `noctaya wake`, `pin`, `unpin`, `sleep`, `stop`: an annotation of the LLMService, so whoever may change the service.
# Kubernetes can't grant the annotation alone.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noctaya-keeper
rules:
  - apiGroups: [serving.noctaya.io]
    resources: [llmservices]
    verbs: [get, patch]
---
# `noctaya deploy`, `remove` and `keys`, in their namespaces: bind it with a RoleBinding. Secrets are for API keys, the keys
# of remote models, and gated models. Only `remove` and `deploy --prune` delete services.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noctaya-deployer
rules:
  - apiGroups: [serving.noctaya.io]
    resources: [llmservices]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [serving.noctaya.io]
    resources: [llmgateways]
    verbs: [get, list, create, patch, delete]
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, patch, delete]
  # For a preload: whether the replica that is ready has the new arguments.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get]
  # For a new source: the size and class of the model's cache.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get]
  # The rules of the namespace that the role is bound in. Without these, `deploy` plans as if there were none.
  - apiGroups: [""]
    resources: [limitranges, resourcequotas]
    verbs: [list]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
---
# What `noctaya deploy` reads of the whole cluster: bind it with a ClusterRoleBinding. It leaves out making runtimes,
# which is for administrators.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noctaya-planner
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  - apiGroups: [node.k8s.io]
    resources: [runtimeclasses]
    verbs: [list]
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses, resourceslices]
    verbs: [list]
  - apiGroups: [scheduling.volcano.sh]
    resources: [queues]
    verbs: [list]
  - apiGroups: [karpenter.sh]
    resources: [nodepools]
    verbs: [list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cluster-autoscaler-status]
    verbs: [get]
  # Whether KEDA serves the metric with which a model scales by load.
  - apiGroups: [apiregistration.k8s.io]
    resources: [apiservices]
    resourceNames: [v1beta1.external.metrics.k8s.io]
    verbs: [get]
  - apiGroups: [serving.noctaya.io]
    resources: [inferenceruntimes]
    verbs: [list]
---
# `noctaya doctor`, beside noctaya-observer for the whole cluster. It reads no Secrets: when a certificate of mTLS expires
# the scaler that shows it says, through pods/proxy.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: noctaya-doctor
rules:
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    verbs: [get]
  - apiGroups: [apiregistration.k8s.io]
    resources: [apiservices]
    verbs: [get]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [list]
  - apiGroups: [""]
    resources: [services]
    verbs: [list]
  - apiGroups: [discovery.k8s.io]
    resources: [endpointslices]
    verbs: [list]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [list]
  # It asks what the operator's account may do.
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  - apiGroups: [storage.k8s.io]
    resources: [storageclasses]
    verbs: [list]
  # Whether the engines of services with API keys can be reached around their gateways.
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [list]
  # For services with standby: their namespaces' Pod Security level, and how nodes share accelerators.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  - apiGroups: [""]
    resources: [nodes]
    verbs: [list]
  # For services under Volcano: whether their queues would run them.
  - apiGroups: [scheduling.volcano.sh]
    resources: [queues]
    verbs: [list]
  # For rented nodes: which pools scale, and what keeps a node.
  - apiGroups: [karpenter.sh]
    resources: [nodepools]
    verbs: [list]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [cluster-autoscaler-status]
    verbs: [get]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [list]
  # For runtimes that claim their devices through DRA.
  - apiGroups: [resource.k8s.io]
    resources: [deviceclasses, resourceslices, resourceclaimtemplates]
    verbs: [list]
  - apiGroups: [serving.noctaya.io]
    resources: [inferenceruntimes]
    verbs: [list]
