# Schemas that values of several charts have in common, by the name that `@schema` calls them.
# What Kubernetes checks itself - affinities, peers, tolerations - is only said to be an object: the API server knows it
# better and in its own version.
labels: &strings {type: object, additionalProperties: {type: string}}
annotations: *strings
strings: {type: array, items: {type: string, minLength: 1}}
object: {type: object}
objects: {type: array, items: {type: object}}
podTemplate:
  type: object
  properties:
    metadata:
      type: object
      properties: {labels: *strings, annotations: *strings}
      additionalProperties: false
    spec: {type: object}
  additionalProperties: false
namespaces: {type: array, items: {type: string, pattern: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$"}}
pullSecrets:
  type: array
  items:
    anyOf:
      - {type: string, minLength: 1}
      - type: object
        properties: {name: {type: string, minLength: 1}}
        required: [name]
        additionalProperties: false
env:
  type: array
  items:
    type: object
    properties: {name: {type: string, minLength: 1}, value: {type: string}, valueFrom: {type: object}}
    required: [name]
    additionalProperties: false
cpuAndMemory:
  type: object
  properties:
    limits: &amounts
      type: object
      properties:
        cpu: &quantity {type: string, pattern: '^[0-9]+(\.[0-9]+)?(m|k|Ki|M|Mi|G|Gi|T|Ti)?$'}
        memory: *quantity
      additionalProperties: false
    requests: *amounts
  additionalProperties: false
resources:
  type: object
  properties:
    limits: &any {type: object, additionalProperties: {type: [string, integer]}}
    requests: *any
  additionalProperties: false
duration: {type: string, pattern: '^([0-9]+(\.[0-9]+)?(ms|s|m|h))+$'}
optionalDuration: {type: string, pattern: '^(([0-9]+(\.[0-9]+)?(ms|s|m|h))+)?$'}
# New versions of KEDA take 54 characters; releases with 55 were made before.
serviceName: {type: string, pattern: "^([a-z]([-a-z0-9]{0,53}[a-z0-9])?)?$"}
port: &port {type: integer, minimum: 1, maximum: 65535}
portOrName: {anyOf: [*port, {type: string, pattern: "^[a-z0-9]([-a-z0-9]{0,13}[a-z0-9])?$"}]}
# `--set` gives fractions as text.
ratio: {type: [number, string], minimum: 0, maximum: 1, pattern: '^(0(\.[0-9]+)?|1(\.0+)?)$'}
pullPolicy: {type: string, enum: ["", Always, IfNotPresent, Never]}
logLevel: {type: string, enum: [debug, info, warning, error, critical]}
