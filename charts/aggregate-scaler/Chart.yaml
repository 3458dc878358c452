apiVersion: v2
name: noctaya-aggregate-scaler
description: One view of the demand of several gateways, for KEDA - Noctaya without its operator
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.30.0-0"
keywords: [llm, inference, scale-to-zero, keda, external-scaler]
annotations:
  artifacthub.io/license: Apache-2.0
