apiVersion: v2
name: noctaya-prewarm-agent
description: Brings model weights onto an existing claim, once, whole and verified - Noctaya without its operator
type: application
version: 0.13.0
appVersion: 0.13.0
kubeVersion: ">=1.30.0-0"
keywords: [llm, model, weights, download, huggingface, modelscope, oci, s3]
annotations:
  artifacthub.io/license: Apache-2.0
