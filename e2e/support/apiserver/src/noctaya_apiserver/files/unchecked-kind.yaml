apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ${plural}.${group}
  annotations:
    # Required in the groups that belong to Kubernetes.
    api-approved.kubernetes.io: unapproved, a stand-in for tests
spec:
  group: ${group}
  names:
    kind: ${kind}
    plural: ${plural}
  scope: Namespaced
  versions:
    - name: ${version}
      served: true
      storage: true
      schema:
        openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
