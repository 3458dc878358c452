# A namespace with six rules: Pod Security, a quota, a LimitRange, default deny, a label and a registry.
apiVersion: v1
kind: Namespace
metadata:
  name: $namespace
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: team-quota, namespace: $namespace}
spec:
  hard: {limits.cpu: "16", limits.memory: $quota}
---
apiVersion: v1
kind: LimitRange
metadata: {name: team-limits, namespace: $namespace}
spec:
  limits:
    - type: Container
      min: {cpu: 10m, memory: 32Mi}
      max: {cpu: "2", memory: $most}
      default: {cpu: 500m, memory: 64Mi}
      defaultRequest: {cpu: 10m, memory: 64Mi}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-all, namespace: $namespace}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: $label_policy}
spec:
  matchConstraints:
    resourceRules:
      - apiGroups: ["", apps, batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, services, persistentvolumeclaims, deployments, jobs]
  validations:
    - expression: 'has(object.metadata.labels) && $label in object.metadata.labels'
      message: 'the label $label is required'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: $label_policy}
spec:
  policyName: $label_policy
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: $namespace}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: $registry_policy}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  validations:
    - expression: >-
        (object.spec.containers + object.spec.?initContainers.orValue([]))
        .all(container, container.image.startsWith($registry + "/"))
      message: 'images must come from $registry'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: $registry_policy}
spec:
  policyName: $registry_policy
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: $namespace}
