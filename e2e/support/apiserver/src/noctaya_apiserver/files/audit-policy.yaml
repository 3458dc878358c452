# One line for each request to a resource, without bodies.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived, Panic]
omitManagedFields: true
rules:
  - level: None
    nonResourceURLs: ["/*"]
  # A watch is logged when it starts.
  - level: Metadata
    verbs: [watch]
    omitStages: [ResponseComplete]
  - level: Metadata
