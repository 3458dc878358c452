apiVersion: v2
name: noctaya-gateway
description: A gateway in front of an existing model server, which KEDA scales to zero and back - Noctaya without its operator
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.30.0-0"
keywords: [llm, inference, gateway, scale-to-zero, keda, openai]
annotations:
  artifacthub.io/license: Apache-2.0
