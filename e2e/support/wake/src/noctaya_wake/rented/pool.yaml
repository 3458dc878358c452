apiVersion: karpenter.sh/v1
kind: NodePool
metadata: {name: "${name}"}
spec:
  template:
    spec:
      nodeClassRef: {group: karpenter.kwok.sh, kind: KWOKNodeClass, name: default}
      taints: ${taints}
      requirements:
        - {key: "karpenter.k8s.aws/${label}", operator: In, values: ${values}}
        - {key: topology.kubernetes.io/zone, operator: In, values: ${zones}}
        - {key: karpenter.sh/capacity-type, operator: In, values: ${capacity_types}}
  limits: {nvidia.com/gpu: "${gpus}"}
  disruption:
    consolidationPolicy: WhenEmptyOrUnderutilized
    consolidateAfter: ${consolidate_after}
    budgets: [{nodes: 100%}]
