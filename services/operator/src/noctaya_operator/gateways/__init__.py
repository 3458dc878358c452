"""LLMGateways: one gateway for many services.

`move` decides how a service gets into a gateway and out of it, `document` says what gateways read of it.
`reconciler` keeps an LLMGateway's objects, `documents` and `courier` bring the documents to its Pods.
"""
