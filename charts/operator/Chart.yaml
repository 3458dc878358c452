apiVersion: v2
name: noctaya
description: Operator and CRDs of Noctaya - model servers that scale to zero and come back on the next request
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.30.0-0"
keywords: [llm, inference, scale-to-zero, keda, vllm]
annotations:
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
