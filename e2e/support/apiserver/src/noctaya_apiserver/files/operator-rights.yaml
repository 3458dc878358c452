apiVersion: v1
kind: Namespace
metadata: {name: noctaya-system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: "noctaya-${user}"}
rules: ${rules}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: "noctaya-${user}"}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "noctaya-${user}"}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: "noctaya-${user}", namespace: noctaya-system}
rules: ${lease}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: "noctaya-${user}", namespace: noctaya-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: "noctaya-${user}"}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: User, name: "${user}"}
