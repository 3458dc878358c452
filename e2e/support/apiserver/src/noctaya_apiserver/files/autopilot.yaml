# What GKE Autopilot refuses of a Pod, as far as its documentation and its published refusals tell.
# It holds in namespaces with the label `autopilot`. No published refusal names a preferred node affinity.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: autopilot}
spec:
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
  variables:
    - name: gpu
      expression: object.spec.containers.exists(c, c.resources.?limits[?'nvidia.com/gpu'].hasValue())
    - name: selector
      expression: object.spec.?nodeSelector.orValue({})
    - name: terms
      expression: >-
        object.spec.?affinity.?nodeAffinity.?requiredDuringSchedulingIgnoredDuringExecution
        .?nodeSelectorTerms.orValue([])
    - name: keys
      expression: >-
        ['kubernetes.io/os', 'kubernetes.io/arch', 'topology.kubernetes.io/region',
        'topology.kubernetes.io/zone', 'cloud.google.com/compute-class', 'cloud.google.com/machine-family',
        'cloud.google.com/gke-spot', 'cloud.google.com/gke-accelerator']
    - name: halfACore
      expression: >-
        object.spec.containers.exists(c,
        !quantity(dyn(c.resources).?requests.?cpu.orValue('0')).isLessThan(quantity('500m')))
  validations:
    - message: GPU on an init container
      expression: >-
        !object.spec.?initContainers.orValue([]).exists(c, c.resources.?limits[?'nvidia.com/gpu'].hasValue())
    - message: GPU toleration without a GPU
      expression: >-
        variables.gpu || !object.spec.?tolerations.orValue([]).exists(t, t.?key.orValue('') == 'nvidia.com/gpu')
    - message: GPU without its type
      expression: >-
        !variables.gpu || 'cloud.google.com/gke-accelerator' in variables.selector
        || 'cloud.google.com/compute-class' in variables.selector
    - message: node label
      expression: >-
        variables.selector.all(key, key in variables.keys)
        && variables.terms.all(t, t.?matchExpressions.orValue([]).all(e, e.key in variables.keys))
    - message: host path
      expression: "!object.spec.?volumes.orValue([]).exists(v, has(v.hostPath))"
    - message: more than 10Gi of disk without a GPU
      expression: >-
        variables.gpu || object.spec.containers.all(c,
        !quantity(dyn(c.resources).?requests[?'ephemeral-storage'].orValue('0')).isGreaterThan(quantity('10Gi')))
    - message: anti-affinity with less than half a core
      expression: variables.halfACore || !object.spec.?affinity.?podAntiAffinity.hasValue()
    - message: extended run time with less than half a core
      expression: >-
        variables.halfACore
        || object.metadata.?annotations[?'cluster-autoscaler.kubernetes.io/safe-to-evict'].orValue('') != 'false'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: autopilot}
spec:
  policyName: autopilot
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchExpressions: [{key: autopilot, operator: Exists}]
---
apiVersion: v1
kind: Namespace
metadata:
  name: autopilot
  labels: {autopilot: ""}
