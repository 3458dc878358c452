# What the API accepts and refuses. Each case sets fields of the smallest valid object of its kind. The same table is
# judged by the Python models and, in e2e/control_plane/apiserver, by a real API server; `at` is the field that the refusal names.

LLMService:
  # commonMetadata
  - {name: commonMetadata with a cost centre, set: {spec.commonMetadata: {labels: {example.com/cost-centre: "0471", app.kubernetes.io/part-of: shop, mykeda.sh/a: ""}, annotations: {owner: Ada L.}}}, accepted: true}
  - {name: commonMetadata with a number, set: {spec.commonMetadata: {labels: {centre: 471}}}, accepted: false, at: spec.commonMetadata.labels.centre}
  - {name: commonMetadata with a space in a value, set: {spec.commonMetadata: {labels: {team: a b}}}, accepted: false, at: spec.commonMetadata.labels.team}
  - {name: commonMetadata with a bad key, set: {spec.commonMetadata: {labels: {a..b/c: d}}}, accepted: false, at: spec.commonMetadata}
  - {name: commonMetadata with a bad key of an annotation, set: {spec.commonMetadata: {annotations: {a b: c}}}, accepted: false, at: spec.commonMetadata}
  - {name: commonMetadata with a selector, set: {spec.commonMetadata: {labels: {app.kubernetes.io/name: a}}}, accepted: false, at: spec.commonMetadata}
  - {name: commonMetadata with our access label, set: {spec.commonMetadata: {labels: {serving.noctaya.io/client-access: "true"}}}, accepted: false, at: spec.commonMetadata}
  - {name: commonMetadata with the hash of a ReplicaSet, set: {spec.commonMetadata: {labels: {pod-template-hash: a}}}, accepted: false, at: spec.commonMetadata}
  - {name: commonMetadata with a pause of KEDA, set: {spec.commonMetadata: {annotations: {autoscaling.keda.sh/paused: "true"}}}, accepted: false, at: spec.commonMetadata}
  - {name: commonMetadata with another network, set: {spec.commonMetadata: {annotations: {k8s.v1.cni.cncf.io/networks: a}}}, accepted: false, at: spec.commonMetadata}
  # fallback
  - {name: a fallback, set: {spec.endpoint: {fallback: hosted, fallbackAfter: 2s, requestsToWake: 3}}, accepted: true}
  - {name: one request to wake without a fallback, set: {spec.endpoint: {requestsToWake: 1}}, accepted: true}
  - {name: two requests to wake without a fallback, set: {spec.endpoint: {requestsToWake: 2}}, accepted: false, at: spec.endpoint}
  - {name: fallbackAfter without a fallback, set: {spec.endpoint: {fallbackAfter: 2s}}, accepted: false, at: spec.endpoint}
  - {name: an overflow, set: {spec.endpoint: {fallback: hosted, overflowAfter: 5s}}, accepted: true}
  - {name: overflowAfter without a fallback, set: {spec.endpoint: {overflowAfter: 5s}}, accepted: false, at: spec.endpoint}
  - {name: a negative overflowAfter, set: {spec.endpoint: {fallback: hosted, overflowAfter: -5s}}, accepted: false, at: spec.endpoint}
  - {name: a negative fallbackAfter, set: {spec.endpoint: {fallback: hosted, fallbackAfter: -2s}}, accepted: false, at: spec.endpoint}
  # model (CEL-1 to CEL-3)
  - {name: the smallest service, set: {}, accepted: true}
  - {name: neither source nor catalogRef, set: {spec.model: {}}, accepted: false, at: spec.model}
  - {name: an empty catalogRef alone, set: {spec.model: {catalogRef: ""}}, accepted: false, at: spec.model}
  - {name: catalogRef alone, set: {spec.model: {catalogRef: qwen}}, accepted: true}
  - {name: source and catalogRef, set: {spec.model.catalogRef: qwen}, accepted: false, at: spec.model}
  - {name: source and an empty catalogRef, set: {spec.model.catalogRef: ""}, accepted: true}
  - {name: a source without uri, set: {spec.model.source: {}}, accepted: false, at: spec.model.source.uri}
  - {name: an empty uri, set: {spec.model.source.uri: ""}, accepted: false, at: spec.model.source.uri}
  - {name: a uri of an unknown scheme is left to the operator, set: {spec.model.source.uri: "gs://b/k"}, accepted: true}
  - {name: secretRef with oci, set: {spec.model.source: {uri: "oci://r/a", secretRef: {name: s}}}, accepted: true}
  - {name: secretRef with upper-case OCI, set: {spec.model.source: {uri: "OCI://r/a", secretRef: {name: s}}}, accepted: true}
  - {name: secretRef with a hub, set: {spec.model.source: {uri: "hf://a/b", secretRef: {name: s}}}, accepted: true}
  - {name: secretRef with a bucket, set: {spec.model.source: {uri: "s3://bucket/a", secretRef: {name: s}}}, accepted: true}
  - {name: secretRef with a claim, set: {spec.model.source: {uri: "pvc://c", secretRef: {name: s}}}, accepted: false, at: spec.model.source}
  - {name: secretRef with an upper-case claim, set: {spec.model.source: {uri: "PVC://c", secretRef: {name: s}}}, accepted: false, at: spec.model.source}
  - {name: secretRef without a name, set: {spec.model.source: {uri: "oci://r/a", secretRef: {}}}, accepted: false, at: spec.model.source}
  - {name: secretRef with an empty name, set: {spec.model.source: {uri: "oci://r/a", secretRef: {name: ""}}}, accepted: false, at: spec.model.source}
  - {name: secretRef null counts as absent, set: {spec.model.source.secretRef: null}, accepted: true}
  - {name: endpoint of a hub, set: {spec.model.source: {uri: "hf://a/b", endpoint: "https://mirror.example.com/hf"}}, accepted: true}
  - {name: endpoint of a claim, set: {spec.model.source: {uri: "pvc://c", endpoint: "https://x"}}, accepted: false, at: spec.model.source}
  - {name: endpoint without a scheme, set: {spec.model.source: {uri: "hf://a/b", endpoint: "mirror.example.com"}}, accepted: false, at: spec.model.source.endpoint}
  - {name: endpoint with credentials, set: {spec.model.source: {uri: "hf://a/b", endpoint: "https://user:secret@mirror.example.com"}}, accepted: false, at: spec.model.source.endpoint}
  - {name: endpoint with a query, set: {spec.model.source: {uri: "hf://a/b", endpoint: "https://mirror.example.com?token=x"}}, accepted: false, at: spec.model.source.endpoint}
  - {name: endpoint with a space, set: {spec.model.source: {uri: "hf://a/b", endpoint: "https://mirror.example.com /x"}}, accepted: false, at: spec.model.source.endpoint}
  - {name: endpoint of another protocol, set: {spec.model.source: {uri: "hf://a/b", endpoint: "ftp://mirror.example.com"}}, accepted: false, at: spec.model.source.endpoint}
  - {name: region of a bucket, set: {spec.model.source: {uri: "s3://bucket", region: eu-west-1}}, accepted: true}
  - {name: region of a hub, set: {spec.model.source: {uri: "hf://a/b", region: eu-west-1}}, accepted: false, at: spec.model.source}
  - {name: region with a dot, set: {spec.model.source: {uri: "s3://bucket", region: eu.west}}, accepted: false, at: spec.model.source.region}
  - {name: files of a hub, set: {spec.model.source: {uri: "HuggingFace://a/b", files: {include: ["*.safetensors", "*.json"], exclude: ["original/*"]}}}, accepted: true}
  - {name: files of a bucket, set: {spec.model.source: {uri: "s3://bucket", files: {exclude: ["*.bin"]}}}, accepted: true}
  - {name: files of an artifact, set: {spec.model.source: {uri: "oci://r/a", files: {include: ["*"]}}}, accepted: false, at: spec.model.source}
  - {name: files of a claim, set: {spec.model.source: {uri: "pvc://c", files: {}}}, accepted: false, at: spec.model.source}
  - {name: an empty pattern, set: {spec.model.source: {uri: "hf://a/b", files: {include: [""]}}}, accepted: false, at: "spec.model.source.files.include[0]"}
  - {name: a pattern of 257 characters, set: {spec.model.source: {uri: "hf://a/b", files: {exclude: ["xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"]}}}, accepted: false, at: "spec.model.source.files.exclude[0]"}
  - {name: 65 patterns, set: {spec.model.source: {uri: "hf://a/b", files: {include: [a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a, a]}}}, accepted: false, at: spec.model.source.files.include}
  - {name: tags of an artifact, set: {spec.model.source: {uri: "oci://r/a:v1", allowTags: true}}, accepted: true}
  - {name: tags of a hub, set: {spec.model.source: {uri: "hf://a/b", allowTags: true}}, accepted: false, at: spec.model.source}
  - {name: no model, set: {spec.model: null}, accepted: false, at: spec.model}

  # runtime (CEL-4)
  - {name: no runtime, set: {spec.runtime: null}, accepted: false, at: spec.runtime}
  - {name: an empty runtime, set: {spec.runtime: {}}, accepted: false, at: spec.runtime}
  - {name: name and an empty selector, set: {spec.runtime: {name: a, selector: {}}}, accepted: true}
  - {name: an empty name and vendors, set: {spec.runtime: {name: "", selector: {vendor: [nvidia]}}}, accepted: true}
  - {name: name and vendors, set: {spec.runtime: {name: a, selector: {vendor: [nvidia]}}}, accepted: false, at: spec.runtime}
  - {name: an empty vendor list, set: {spec.runtime: {selector: {vendor: []}}}, accepted: false, at: spec.runtime.selector.vendor}
  - {name: an empty vendor list beside a name, set: {spec.runtime: {name: a, selector: {vendor: []}}}, accepted: false, at: spec.runtime.selector.vendor}
  - {name: all vendors with a duplicate, set: {spec.runtime: {selector: {vendor: [nvidia, ascend, amd, intel, cpu, cpu]}}}, accepted: true}
  - {name: an unknown vendor, set: {spec.runtime: {selector: {vendor: [tpu]}}}, accepted: false, at: "spec.runtime.selector.vendor[0]"}
  - {name: files for the engine, set: {spec.runtime.files: {chat.jinja: "{{ a }}", empty: ""}}, accepted: true}
  - {name: files with a folder, set: {spec.runtime.files: {a/b: c}}, accepted: false, at: spec.runtime}
  - {name: files with a name of the kubelet, set: {spec.runtime.files: {..data: c}}, accepted: false, at: spec.runtime}
  - {name: an argument that is not text, set: {spec.runtime.argsOverride: [1]}, accepted: false, at: "spec.runtime.argsOverride[0]"}

  # resources
  - {name: no accelerators, set: {spec.resources: {accelerators: 0}}, accepted: true}
  - {name: negative accelerators, set: {spec.resources: {accelerators: -1}}, accepted: false, at: spec.resources.accelerators}
  - {name: accelerators beyond int32, set: {spec.resources: {accelerators: 2147483648}}, accepted: false, at: spec.resources.accelerators}
  - {name: accelerators as text, set: {spec.resources: {accelerators: "1"}}, accepted: false, at: spec.resources.accelerators}
  - {name: accelerators as a boolean, set: {spec.resources: {accelerators: true}}, accepted: false, at: spec.resources.accelerators}
  - {name: cpu as an integer, set: {spec.resources: {cpu: 2}}, accepted: true}
  - {name: cpu and memory, set: {spec.resources: {cpu: 500m, memory: 32Gi}}, accepted: true}
  - {name: a cpu limit, set: {spec.resources: {cpu: 2, cpuLimit: 4000m}}, accepted: true}
  - {name: a cpu limit without a request, set: {spec.resources: {cpuLimit: 4}}, accepted: true}
  - {name: a cpu limit below the request, set: {spec.resources: {cpu: 2500m, cpuLimit: 2}}, accepted: false, at: spec.resources}
  - {name: cpu as a fraction without quotes, set: {spec.resources: {cpu: 0.5}}, accepted: false, at: spec.resources.cpu}
  - {name: cpu that is no quantity, set: {spec.resources: {cpu: lots}}, accepted: false, at: spec.resources.cpu}
  - {name: an exponent that the pattern allows and Kubernetes can't parse, set: {spec.resources: {cpu: "1e1.5"}}, accepted: false, at: spec.resources.cpu}
  - {name: a negative quantity, set: {spec.resources: {memory: "-1Gi"}}, accepted: false, at: spec.resources.memory}
  - {name: a negative integer quantity, set: {spec.resources: {memory: -1}}, accepted: false, at: spec.resources.memory}
  - {name: a quantity of zero, set: {spec.resources: {memory: "0"}}, accepted: true}
  - {name: fraction is accepted, set: {spec.resources: {fraction: {memory: 8Gi, cores: 50}}}, accepted: true}
  - {name: a fraction of no quantity, set: {spec.resources: {fraction: {memory: half}}}, accepted: false, at: spec.resources.fraction.memory}

  # scaling (CEL-5 to CEL-7 and the whole seconds of scaleDownStabilization)
  - {name: min above the default max, set: {spec.scaling: {min: 2}}, accepted: false, at: spec.scaling}
  - {name: min equal to max, set: {spec.scaling: {min: 2, max: 2}}, accepted: true}
  - {name: negative min, set: {spec.scaling: {min: -1}}, accepted: false, at: spec.scaling.min}
  - {name: max of zero, set: {spec.scaling: {max: 0}}, accepted: false, at: spec.scaling.max}
  - {name: target of zero, set: {spec.scaling: {target: 0}}, accepted: false, at: spec.scaling.target}
  - {name: the reserved metric, set: {spec.scaling: {metric: kvCacheUtil}}, accepted: true}
  - {name: an unknown metric, set: {spec.scaling: {metric: cpu}}, accepted: false, at: spec.scaling.metric}
  - {name: activationTimeout of an hour and a half, set: {spec.scaling: {activationTimeout: 1h30m}}, accepted: true}
  - {name: activationTimeout of milliseconds, set: {spec.scaling: {activationTimeout: 300ms}}, accepted: true}
  - {name: activationTimeout of zero, set: {spec.scaling: {activationTimeout: 0s}}, accepted: false, at: spec.scaling}
  - {name: negative activationTimeout, set: {spec.scaling: {activationTimeout: -1s}}, accepted: false, at: spec.scaling}
  - {name: activationTimeout that is no duration, set: {spec.scaling: {activationTimeout: abc}}, accepted: false, at: spec.scaling}
  - {name: activationTimeout in days, set: {spec.scaling: {activationTimeout: 1d}}, accepted: false, at: spec.scaling}
  - {name: activationTimeout as a number, set: {spec.scaling: {activationTimeout: 300}}, accepted: false, at: spec.scaling.activationTimeout}
  - {name: activationTimeout null gets the default, set: {spec.scaling: {activationTimeout: null}}, accepted: true}
  - {name: drainTimeout of zero, set: {spec.scaling: {drainTimeout: 0s}}, accepted: true}
  - {name: drainTimeout without a unit, set: {spec.scaling: {drainTimeout: "0"}}, accepted: true}
  - {name: negative drainTimeout, set: {spec.scaling: {drainTimeout: -1ms}}, accepted: false, at: spec.scaling}
  - {name: stallTimeout in minutes, set: {spec.endpoint: {stallTimeout: 10m}}, accepted: true}
  - {name: negative stallTimeout, set: {spec.endpoint: {stallTimeout: -1s}}, accepted: false, at: spec.endpoint}
  - {name: empty drainTimeout, set: {spec.scaling: {drainTimeout: ""}}, accepted: false, at: spec.scaling}
  - {name: turns on accelerators, set: {spec.scaling: {turns: false, priority: -5, minRunTime: 0s, maxWait: 90s}}, accepted: true}
  - {name: turns as text, set: {spec.scaling: {turns: "no"}}, accepted: false, at: spec.scaling.turns}
  - {name: negative minRunTime, set: {spec.scaling: {minRunTime: -1s}}, accepted: false, at: spec.scaling}
  - {name: negative maxWait, set: {spec.scaling: {maxWait: -1s}}, accepted: false, at: spec.scaling}
  - {name: times of a turn, set: {spec.scaling: {yieldAfterIdle: 0s, yieldTimeout: 1h}}, accepted: true}
  - {name: negative yieldAfterIdle, set: {spec.scaling: {yieldAfterIdle: -1s}}, accepted: false, at: spec.scaling}
  - {name: negative yieldTimeout, set: {spec.scaling: {yieldTimeout: -1s}}, accepted: false, at: spec.scaling}
  - {name: standby, set: {spec.scaling: {standby: 8h}}, accepted: true}
  - {name: standby for a year, set: {spec.scaling: {standby: 8760h}}, accepted: true}
  - {name: replicas by load, set: {spec.scaling: {metric: load, scaleUpStabilization: 30m}}, accepted: true}
  - {name: scale-up at once, set: {spec.scaling: {scaleUpStabilization: 0s}}, accepted: true}
  - {name: scale-up too late, set: {spec.scaling: {scaleUpStabilization: 31m}}, accepted: false, at: spec.scaling}
  - {name: negative scale-up, set: {spec.scaling: {scaleUpStabilization: -1s}}, accepted: false, at: spec.scaling}
  - {name: warm for a year, set: {spec.scaling: {keepWarm: 8760h}}, accepted: true}
  - {name: warm for longer, set: {spec.scaling: {keepWarm: 8761h}}, accepted: false, at: spec.scaling}
  - {name: warm for a negative time, set: {spec.scaling: {keepWarm: -1s}}, accepted: false, at: spec.scaling}
  - {name: standby for longer, set: {spec.scaling: {standby: 8761h}}, accepted: false, at: spec.scaling}
  - {name: standby of zero, set: {spec.scaling: {standby: 0s}}, accepted: false, at: spec.scaling}
  - {name: negative standby, set: {spec.scaling: {standby: -1h}}, accepted: false, at: spec.scaling}
  - {name: a schedule with replicas, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 1}]}}, accepted: true}
  - {name: a schedule at zero, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, asleep: true}]}}, accepted: true}
  - {name: a schedule without an effect, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC}]}}, accepted: false, at: "spec.scaling.schedules[0]"}
  - {name: a schedule with both effects, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 1, asleep: true}]}}, accepted: false, at: "spec.scaling.schedules[0]"}
  - {name: a schedule with min 0, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 0}]}}, accepted: false, at: "spec.scaling.schedules[0].min"}
  - {name: a schedule above max, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 2}]}}, accepted: false, at: "spec.scaling"}
  - {name: a schedule without a zone, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", min: 1}]}}, accepted: false, at: "spec.scaling.schedules[0].timeZone"}
  - {name: a cron line with seconds, set: {spec.scaling: {schedules: [{name: day, start: "0 0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 1}]}}, accepted: false, at: "spec.scaling.schedules[0]"}
  - {name: a cron descriptor, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "@daily", timeZone: UTC, min: 1}]}}, accepted: false, at: "spec.scaling.schedules[0]"}
  - {name: an unknown zone is left to the operator, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: Berlin, min: 1}]}}, accepted: true}
  - {name: two schedules with one name, set: {spec.scaling: {schedules: [{name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 1}, {name: day, start: "0 8 * * 1-5", end: "0 18 * * 1-5", timeZone: UTC, min: 1}]}}, accepted: false, at: "spec.scaling.schedules[1]"}
  - {name: stabilization of zero, set: {spec.scaling: {scaleDownStabilization: 0s}}, accepted: true}
  - {name: stabilization of an hour, set: {spec.scaling: {scaleDownStabilization: 1h}}, accepted: true}
  - {name: stabilization of whole seconds in other units, set: {spec.scaling: {scaleDownStabilization: 1.5m}}, accepted: true}
  - {name: stabilization of a thousand milliseconds, set: {spec.scaling: {scaleDownStabilization: 1000ms}}, accepted: true}
  - {name: negative stabilization, set: {spec.scaling: {scaleDownStabilization: -1s}}, accepted: false, at: spec.scaling}
  - {name: stabilization with a fraction of a second, set: {spec.scaling: {scaleDownStabilization: 1.5s}}, accepted: false, at: spec.scaling}
  - {name: stabilization with a nanosecond, set: {spec.scaling: {scaleDownStabilization: 1s1ns}}, accepted: false, at: spec.scaling}
  - {name: stabilization above an hour, set: {spec.scaling: {scaleDownStabilization: 61m}}, accepted: false, at: spec.scaling}
  - {name: stabilization that is no duration, set: {spec.scaling: {scaleDownStabilization: soon}}, accepted: false, at: spec.scaling}
  - {name: TLS, set: {spec.scaling: {externalScaler: {tls: {serverSecretName: s, authenticationRef: {name: a}}}}}, accepted: true}
  - {name: TLS with a cluster-wide authentication, set: {spec.scaling: {externalScaler: {tls: {serverSecretName: s, authenticationRef: {name: a, kind: ClusterTriggerAuthentication}}}}}, accepted: true}
  - {name: an external scaler without TLS, set: {spec.scaling: {externalScaler: {}}}, accepted: true}
  - {name: TLS without a Secret, set: {spec.scaling: {externalScaler: {tls: {authenticationRef: {name: a}}}}}, accepted: false, at: spec.scaling.externalScaler.tls.serverSecretName}
  - {name: TLS with an empty Secret name, set: {spec.scaling: {externalScaler: {tls: {serverSecretName: "", authenticationRef: {name: a}}}}}, accepted: false, at: spec.scaling.externalScaler.tls.serverSecretName}
  - {name: TLS without authentication, set: {spec.scaling: {externalScaler: {tls: {serverSecretName: s}}}}, accepted: false, at: spec.scaling.externalScaler.tls.authenticationRef}
  - {name: TLS with an empty authentication name, set: {spec.scaling: {externalScaler: {tls: {serverSecretName: s, authenticationRef: {name: ""}}}}}, accepted: false, at: spec.scaling.externalScaler.tls.authenticationRef.name}
  - {name: TLS with an unknown kind, set: {spec.scaling: {externalScaler: {tls: {serverSecretName: s, authenticationRef: {name: a, kind: Secret}}}}}, accepted: false, at: spec.scaling.externalScaler.tls.authenticationRef.kind}

  # cache
  - {name: every cache field, set: {spec.cache: {strategy: SharedPVC, size: 20Gi, storageClassName: rwx, prewarm: true, retain: true}}, accepted: true}
  - {name: strategy None, set: {spec.cache: {strategy: None}}, accepted: true}
  - {name: the reserved strategy, set: {spec.cache: {strategy: BakedImage}}, accepted: true}
  - {name: an unknown strategy, set: {spec.cache: {strategy: none}}, accepted: false, at: spec.cache.strategy}
  - {name: a cache size that is no quantity, set: {spec.cache: {size: 50GB}}, accepted: false, at: spec.cache.size}
  - {name: prewarm as text, set: {spec.cache: {prewarm: "yes"}}, accepted: false, at: spec.cache.prewarm}
  - {name: replace, set: {spec.cache: {replace: true}}, accepted: true}
  - {name: an existing shared claim, set: {spec.cache: {strategy: SharedPVC, claimName: models, prewarm: true}}, accepted: true}
  - {name: an existing claim by default, set: {spec.cache: {claimName: models}}, accepted: false, at: spec.cache}
  - {name: an existing claim on the node, set: {spec.cache: {strategy: HostPath, claimName: models}}, accepted: false, at: spec.cache}
  - {name: an existing claim with a size, set: {spec.cache: {strategy: SharedPVC, claimName: models, size: 1Gi}}, accepted: false, at: spec.cache}
  - {name: an existing claim with a class, set: {spec.cache: {strategy: SharedPVC, claimName: models, storageClassName: fast}}, accepted: false, at: spec.cache}
  - {name: an existing claim that is retained, set: {spec.cache: {strategy: SharedPVC, claimName: models, retain: true}}, accepted: false, at: spec.cache}
  - {name: a claim whose name is none, set: {spec.cache: {strategy: SharedPVC, claimName: Models}}, accepted: false, at: spec.cache.claimName}
  - {name: copies, set: {spec.cache: {maxCopies: 8, prewarm: true}}, accepted: true}
  - {name: no copy, set: {spec.cache: {maxCopies: 0, prewarm: true}}, accepted: false, at: spec.cache.maxCopies}
  - {name: too many copies, set: {spec.cache: {maxCopies: 9, prewarm: true}}, accepted: false, at: spec.cache.maxCopies}
  - {name: one copy of a directory, set: {spec.cache: {maxCopies: 1, strategy: HostPath}}, accepted: true}
  - {name: copies of a directory, set: {spec.cache: {maxCopies: 2, prewarm: true, strategy: HostPath}}, accepted: false, at: spec.cache}
  - {name: copies without a download, set: {spec.cache: {maxCopies: 2}}, accepted: false, at: spec}
  - {name: copies of a bucket, set: {spec.cache: {maxCopies: 2}, spec.model.source.uri: "s3://models/a"}, accepted: true}
  - {name: copies of the user's claim, set: {spec.cache: {maxCopies: 2, prewarm: true}, spec.model.source.uri: "pvc://models/a"}, accepted: false, at: spec}
  - {name: prewarmTimeout, set: {spec.cache: {prewarmTimeout: 90m}}, accepted: true}
  - {name: prewarmTimeout of zero, set: {spec.cache: {prewarmTimeout: 0s}}, accepted: false, at: spec.cache}
  - {name: prewarmTimeout that is no duration, set: {spec.cache: {prewarmTimeout: soon}}, accepted: false, at: spec.cache}
  - {name: prewarmTimeout as a number, set: {spec.cache: {prewarmTimeout: 60}}, accepted: false, at: spec.cache.prewarmTimeout}

  # endpoint (CEL-8)
  - {name: maxQueue of zero, set: {spec.endpoint: {maxQueue: 0}}, accepted: false, at: spec.endpoint.maxQueue}
  - {name: gateway resources, set: {spec.endpoint: {resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 1Gi}}}}, accepted: true}
  - {name: a gateway quantity with a wrong suffix, set: {spec.endpoint: {resources: {requests: {cpu: 100x}}}}, accepted: false, at: spec.endpoint.resources.requests.cpu}
  - {name: a gateway request equal to the limit in another spelling, set: {spec.endpoint: {resources: {requests: {memory: 2048Mi, cpu: 1}, limits: {memory: 2Gi, cpu: 1000m}}}}, accepted: true}
  - {name: a gateway cpu request above the limit, set: {spec.endpoint: {resources: {requests: {cpu: 2}, limits: {cpu: 500m}}}}, accepted: false, at: spec.endpoint.resources}
  - {name: a gateway memory request above the limit, set: {spec.endpoint: {resources: {requests: {memory: 1Gi}, limits: {memory: 1G}}}}, accepted: false, at: spec.endpoint.resources}
  - {name: authentication, set: {spec.endpoint: {authentication: {secretRef: {name: s, key: k}}}}, accepted: true}
  - {name: a public service with an isolated engine, set: {spec.endpoint: {public: true, isolateEngine: true}}, accepted: true}
  - {name: authentication and not public, set: {spec.endpoint: {public: false, authentication: {secretRef: {name: s, key: k}}}}, accepted: true}
  - {name: authentication and public, set: {spec.endpoint: {public: true, authentication: {secretRef: {name: s, key: k}}}}, accepted: false, at: spec.endpoint}
  - {name: authentication without secretRef, set: {spec.endpoint: {authentication: {}}}, accepted: false, at: spec.endpoint.authentication.secretRef}
  - {name: authentication without a key, set: {spec.endpoint: {authentication: {secretRef: {name: s}}}}, accepted: false, at: spec.endpoint.authentication.secretRef.key}
  - {name: authentication with an empty key, set: {spec.endpoint: {authentication: {secretRef: {name: s, key: ""}}}}, accepted: false, at: spec.endpoint.authentication.secretRef.key}
  - {name: origins that may call, set: {spec.endpoint: {cors: {origins: ["https://app.example.com:8443", "http://localhost:3000", "*"]}}}, accepted: true}
  - {name: cors without origins, set: {spec.endpoint: {cors: {}}}, accepted: false, at: spec.endpoint.cors.origins}
  - {name: cors with an empty list, set: {spec.endpoint: {cors: {origins: []}}}, accepted: false, at: spec.endpoint.cors.origins}
  - {name: an origin with a path, set: {spec.endpoint: {cors: {origins: ["https://app.example.com/"]}}}, accepted: false, at: "spec.endpoint.cors.origins[0]"}
  - {name: two origins in one, set: {spec.endpoint: {cors: {origins: ["https://a.example.com,https://b.example.com"]}}}, accepted: false, at: "spec.endpoint.cors.origins[0]"}
  - {name: the engine's key, set: {spec.endpoint: {engineKeyRef: {name: s, key: k}}}, accepted: true}
  - {name: the engine's key without its name in the Secret, set: {spec.endpoint: {engineKeyRef: {name: s}}}, accepted: false, at: spec.endpoint.engineKeyRef.key}
  - {name: reject mode without heartbeats, set: {spec.endpoint: {coldStart: {mode: reject, heartbeats: false}}}, accepted: true}
  - {name: an unknown cold-start mode, set: {spec.endpoint: {coldStart: {mode: wait}}}, accepted: false, at: spec.endpoint.coldStart.mode}
  - {name: heartbeatInterval of zero, set: {spec.endpoint: {coldStart: {heartbeatInterval: 0s}}}, accepted: false, at: spec.endpoint.coldStart}
  - {name: heartbeatInterval that is no duration, set: {spec.endpoint: {coldStart: {heartbeatInterval: 10}}}, accepted: false, at: spec.endpoint.coldStart.heartbeatInterval}
  - {name: heartbeatInterval in days, set: {spec.endpoint: {coldStart: {heartbeatInterval: 1d}}}, accepted: false, at: spec.endpoint.coldStart}
  - {name: nulls everywhere, set: {spec.endpoint: null, spec.scaling: null, spec.cache: null, spec.resources: null, spec.imagePullSecrets: null}, accepted: true}
  - {name: image pull Secrets, set: {spec.imagePullSecrets: [{name: a}, {}]}, accepted: true}

  # names from which Service names are derived
  - {name: a name of 54 characters, set: {metadata.name: abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzab}, accepted: true}
  - {name: a name of 55 characters, set: {metadata.name: abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabc}, accepted: false, at: ""}
  - {name: a name with a dot, set: {metadata.name: qwen2.5}, accepted: false, at: ""}
  - {name: a name that begins with a digit, set: {metadata.name: 7b}, accepted: false, at: ""}
  - {name: a name that ends with a dash, set: {metadata.name: chat-}, accepted: false, at: ""}
  - {name: a name with upper case, set: {metadata.name: Chat}, accepted: false, at: ""}
  - {name: a name of one letter, set: {metadata.name: a}, accepted: true}
  - {name: served names, set: {spec.model.servedNames: [org/chat, "sql:v2", my model]}, accepted: true}
  - {name: an empty served name, set: {spec.model.servedNames: [""]}, accepted: false, at: "spec.model.servedNames[0]"}
  - {name: two served names in one, set: {spec.model.servedNames: [chat, "a,b"]}, accepted: false, at: "spec.model.servedNames[1]"}
  - {name: a task, set: {spec.model.task: rerank}, accepted: true}
  - {name: an unknown task, set: {spec.model.task: chat}, accepted: false, at: spec.model.task}

InferenceRuntime:
  - {name: the smallest runtime, set: {}, accepted: true}
  - {name: every family, set: {spec.family: sglang}, accepted: true}
  - {name: family llamacpp, set: {spec.family: llamacpp}, accepted: true}
  - {name: family custom, set: {spec.family: custom}, accepted: true}
  - {name: family null gets the default, set: {spec.family: null}, accepted: true}
  - {name: family tgi, set: {spec.family: tgi}, accepted: true}
  - {name: family ollama, set: {spec.family: ollama}, accepted: true}
  - {name: family tei, set: {spec.family: tei}, accepted: true}
  - {name: an unknown family, set: {spec.family: triton}, accepted: false, at: spec.family}
  - {name: no vendor, set: {spec.vendor: null}, accepted: false, at: spec.vendor}
  - {name: an unknown vendor, set: {spec.vendor: tpu}, accepted: false, at: spec.vendor}
  - {name: vendor cpu without a resource, set: {spec.vendor: cpu, spec.accelerator: {}}, accepted: true}
  - {name: vendor cpu without an accelerator, set: {spec.vendor: cpu, spec.accelerator: null}, accepted: true}
  - {name: vendor amd with a resource, set: {spec.vendor: amd, spec.accelerator: {resourceName: amd.com/gpu}}, accepted: true}
  - {name: vendor intel without a resource, set: {spec.vendor: intel, spec.accelerator: {}}, accepted: false, at: spec}
  - {name: vendor nvidia without an accelerator, set: {spec.accelerator: null}, accepted: false, at: spec}
  - {name: a list of kinds, set: {spec.accelerator.nodeSelectorIn: {example.com/card: [l4, a10g]}}, accepted: true}
  - {name: an empty list of kinds, set: {spec.accelerator.nodeSelectorIn: {card: []}}, accepted: false, at: spec.accelerator.nodeSelectorIn.card}
  - {name: a list for no label, set: {spec.accelerator.nodeSelectorIn: {a b: [l4]}}, accepted: false, at: spec.accelerator}
  - {name: a value and a list, set: {spec.accelerator.nodeSelectorIn: {card: [l4]}, spec.accelerator.nodeSelector: {card: t4}}, accepted: false, at: spec.accelerator}
  - {name: a device class, set: {spec.accelerator: {deviceClassName: gpu.nvidia.com}}, accepted: true}
  - {name: shared by DRA, set: {spec.accelerator: {deviceClassName: gpu.nvidia.com, sharing: {method: DRA}}}, accepted: true}
  - {name: shared by HAMi, set: {spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {method: HAMi, timeSliced: false}}}, accepted: true}
  - {name: shared by Volcano, set: {spec.accelerator: {resourceName: volcano.sh/vgpu-number, sharing: {method: Volcano}}}, accepted: true}
  - {name: a shared card, set: {spec.accelerator: {resourceName: nvidia.com/gpu.shared, sharing: {method: ExtendedResource}}}, accepted: true}
  - {name: a shared card of vendor intel, set: {spec.vendor: intel, spec.accelerator: {resourceName: gpu.intel.com/i915, sharing: {method: ExtendedResource}}}, accepted: true}
  - {name: a shared card of vendor cpu, set: {spec.vendor: cpu, spec.accelerator: {sharing: {method: ExtendedResource}}}, accepted: false, at: spec}
  - {name: a shared card without a resource, set: {spec.accelerator: {sharing: {method: ExtendedResource}}}, accepted: false, at: spec}
  - {name: a shared card with a device class, set: {spec.accelerator: {deviceClassName: gpu.nvidia.com, sharing: {method: ExtendedResource}}}, accepted: false, at: spec.accelerator}
  - {name: a shared card that is called uncounted, set: {spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {method: ExtendedResource, timeSliced: true}}}, accepted: false, at: spec.accelerator}
  - {name: a shared card with vGPUs, set: {spec.accelerator: {resourceName: volcano.sh/vgpu-number, sharing: {method: ExtendedResource}}}, accepted: false, at: spec}
  - {name: vGPUs without a method, set: {spec.accelerator: {resourceName: volcano.sh/vgpu-number, sharing: {supported: true}}}, accepted: true}
  - {name: the memory of a time-sliced device, set: {spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {timeSliced: true, deviceMemory: 24Gi}}}, accepted: true}
  - {name: a resource as device class, set: {spec.accelerator: {deviceClassName: nvidia.com/gpu}}, accepted: false, at: spec.accelerator.deviceClassName}
  - {name: a resource and a device class, set: {spec.accelerator: {resourceName: nvidia.com/gpu, deviceClassName: gpu.nvidia.com}}, accepted: false, at: spec.accelerator}
  - {name: DRA with a resource, set: {spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {method: DRA}}}, accepted: false, at: spec.accelerator}
  - {name: HAMi with a device class, set: {spec.accelerator: {deviceClassName: gpu.nvidia.com, sharing: {method: HAMi}}}, accepted: false, at: spec.accelerator}
  - {name: a method and time-slicing, set: {spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {method: HAMi, timeSliced: true}}}, accepted: false, at: spec.accelerator}
  - {name: a time-sliced device class, set: {spec.accelerator: {deviceClassName: gpu.nvidia.com, sharing: {timeSliced: true}}}, accepted: false, at: spec.accelerator}
  - {name: Volcano with another resource, set: {spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {method: Volcano}}}, accepted: false, at: spec}
  - {name: HAMi with vGPUs, set: {spec.accelerator: {resourceName: volcano.sh/vgpu-number, sharing: {method: HAMi}}}, accepted: false, at: spec}
  - {name: HAMi of vendor amd, set: {spec.vendor: amd, spec.accelerator: {resourceName: nvidia.com/gpu, sharing: {method: HAMi}}}, accepted: false, at: spec}
  - {name: a device class of vendor cpu, set: {spec.vendor: cpu, spec.accelerator: {deviceClassName: gpu.nvidia.com}}, accepted: false, at: spec}
  - {name: an empty resource, set: {spec.accelerator: {resourceName: ""}}, accepted: false, at: spec.accelerator.resourceName}
  - {name: an empty resource of vendor cpu, set: {spec.vendor: cpu, spec.accelerator: {resourceName: ""}}, accepted: false, at: spec.accelerator.resourceName}
  - {name: a negative priority, set: {spec.priority: -5}, accepted: true}
  - {name: no container, set: {spec.container: null}, accepted: false, at: spec.container}
  - {name: no image, set: {spec.container.image: null}, accepted: false, at: spec.container.image}
  - {name: an empty image, set: {spec.container.image: ""}, accepted: false, at: spec.container.image}
  - {name: no port, set: {spec.container.port: null}, accepted: false, at: spec.container.port}
  - {name: a port with everything, set: {spec.container.port: {name: api-1, containerPort: 65535}}, accepted: true}
  - {name: port 0, set: {spec.container.port: {containerPort: 0}}, accepted: false, at: spec.container.port.containerPort}
  - {name: port 65536, set: {spec.container.port: {containerPort: 65536}}, accepted: false, at: spec.container.port.containerPort}
  - {name: a port name of 16 characters, set: {spec.container.port: {name: abcdefghijklmnop}}, accepted: false, at: spec.container.port.name}
  - {name: a port name with upper case, set: {spec.container.port: {name: HTTP}}, accepted: false, at: spec.container.port.name}
  - {name: a port name that ends with a dash, set: {spec.container.port: {name: http-}}, accepted: false, at: spec.container.port.name}
  - {name: command and args, set: {spec.container.command: [serve], spec.container.args: ["{{ .Model.Path }}"]}, accepted: true}
  - name: every source of the environment
    accepted: true
    set:
      spec.container.env:
        - {name: A, value: "{{ .Model.Path }}"}
        - {name: B, valueFrom: {secretKeyRef: {name: s, key: k, optional: true}}}
        - {name: C, valueFrom: {configMapKeyRef: {key: k}}}
        - {name: D, valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}}
        - {name: E, valueFrom: {resourceFieldRef: {containerName: serving, resource: limits.memory, divisor: 1Mi}}}
        - {name: F, valueFrom: {fileKeyRef: {volumeName: v, path: p, key: k}}}
  - {name: a variable without a name, set: {spec.container.env: [{value: a}]}, accepted: false, at: "spec.container.env[0].name"}
  - {name: a Secret key without a key, set: {spec.container.env: [{name: A, valueFrom: {secretKeyRef: {name: s}}}]}, accepted: false, at: "spec.container.env[0].valueFrom.secretKeyRef.key"}
  - name: every accelerator field
    accepted: true
    set:
      spec.accelerator:
        resourceName: nvidia.com/gpu
        sharing: {supported: false}
        nodeSelector: {gpu: a10}
        tolerations: [{key: gpu, operator: Equal, value: "yes", effect: NoExecute, tolerationSeconds: 30}]
        scheduler: {name: volcano, queue: q}
  - {name: a label null counts as absent, set: {spec.accelerator: {resourceName: a, nodeSelector: {gpu: null, zone: a}}}, accepted: true}
  - {name: a label that is not text, set: {spec.accelerator: {resourceName: a, nodeSelector: {gpu: 1}}}, accepted: false, at: spec.accelerator.nodeSelector.gpu}
  - name: every kind of probe
    accepted: true
    set:
      spec.health:
        readiness: {httpGet: {path: /health, port: http, scheme: HTTP, host: h, httpHeaders: [{name: a, value: b}]}, periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 3, successThreshold: 1, initialDelaySeconds: 0, terminationGracePeriodSeconds: 5}
        liveness: {tcpSocket: {port: 8000}}
        startup: {exec: {command: [cat, /ready]}}
  - {name: a gRPC probe, set: {spec.health: {readiness: {grpc: {port: 9000}}}}, accepted: true}
  - {name: a probe without a handler, set: {spec.health: {readiness: {periodSeconds: 1}}}, accepted: false, at: spec.health.readiness}
  - {name: a probe with two handlers, set: {spec.health: {startup: {exec: {}, tcpSocket: {port: 1}}}}, accepted: false, at: spec.health.startup}
  - {name: a probe port that is a fraction, set: {spec.health: {startup: {tcpSocket: {port: 1.5}}}}, accepted: false, at: spec.health.startup.tcpSocket.port}
  - {name: a lifecycle, set: {spec.lifecycle: {terminationGracePeriodSeconds: 120, preStopDrain: true}}, accepted: true}
  - {name: an engine that drains, set: {spec.lifecycle: {preStopDrain: true, engineDrains: true}}, accepted: true}
  - {name: a grace of zero, set: {spec.lifecycle: {terminationGracePeriodSeconds: 0}}, accepted: false, at: spec.lifecycle.terminationGracePeriodSeconds}
  - {name: further paths that wake, set: {spec.wakePaths: ["/sdapi/v1/*", "/~a-b/c.d", "/*"]}, accepted: true}
  - {name: administrative paths for all keys, set: {spec.allowedAdminPaths: ["/sleep", "/*"]}, accepted: true}
  - {name: two administrative paths in one, set: {spec.allowedAdminPaths: ["/a,/b"]}, accepted: false, at: "spec.allowedAdminPaths[0]"}
  - {name: a path without its slash, set: {spec.wakePaths: ["ask"]}, accepted: false, at: "spec.wakePaths[0]"}
  - {name: two paths in one, set: {spec.wakePaths: ["/a,/b"]}, accepted: false, at: "spec.wakePaths[0]"}
  - {name: a path with a blank, set: {spec.wakePaths: ["/a b"]}, accepted: false, at: "spec.wakePaths[0]"}
  - {name: Pod Security by default, set: {spec.podSecurity: {}}, accepted: true}
  - {name: Pod Security with everything, set: {spec.podSecurity: {level: restricted, runAsUser: 1000, runAsGroup: 0, fsGroup: 2000}}, accepted: true}
  - {name: an unknown level of Pod Security, set: {spec.podSecurity: {level: privileged}}, accepted: false, at: spec.podSecurity.level}
  - {name: root at the level baseline, set: {spec.podSecurity: {runAsUser: 0}}, accepted: true}
  - {name: root at the level restricted, set: {spec.podSecurity: {level: restricted, runAsUser: 0}}, accepted: false, at: spec.podSecurity}
  - {name: a negative user, set: {spec.podSecurity: {runAsUser: -1}}, accepted: false, at: spec.podSecurity.runAsUser}
  - {name: a user beyond int32, set: {spec.podSecurity: {runAsUser: 2147483648}}, accepted: false, at: spec.podSecurity.runAsUser}
  - {name: a user by name, set: {spec.podSecurity: {runAsUser: "1000"}}, accepted: false, at: spec.podSecurity.runAsUser}
  - {name: drivers of the node at the level restricted, set: {spec.vendor: ascend, spec.podSecurity: {level: restricted}}, accepted: false, at: spec}
  - {name: drivers of the node and a user, set: {spec.vendor: ascend, spec.podSecurity: {runAsUser: 1000}}, accepted: true}
  - {name: metrics with the queue only, set: {spec.metrics: {queueDepth: "vllm:num_requests_waiting"}}, accepted: true}
  - {name: metrics without the queue, set: {spec.metrics: {}}, accepted: false, at: spec.metrics.queueDepth}
  - {name: a name with dots, set: {metadata.name: vllm-0.25}, accepted: true}
  - {name: a name of 64 characters, set: {metadata.name: abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrstuvwxyzabcdefghijkl}, accepted: false, at: ""}
  - {name: a name with an underscore, set: {metadata.name: vllm_a10}, accepted: false, at: ""}

LLMGateway:
  - {name: the smallest gateway, set: {}, accepted: true}
  - {name: everything, set: {spec: {serviceSelector: {matchLabels: {team: a}}, replicas: 2, resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 256Mi}}, authentication: {secretRef: {name: s, key: k}, limits: {requestsPerMinute: 60}}, aliases: {gpt-4o: qwen2-5-7b}, cors: {origins: ["https://app.example.com"]}, accessLog: all, drainTimeout: 10m, externalScaler: {tls: {serverSecretName: s, authenticationRef: {name: a}}}}}, accepted: true}
  - {name: an empty selector, set: {spec.serviceSelector: {}}, accepted: true}
  - {name: expressions, set: {spec.serviceSelector: {matchExpressions: [{key: team, operator: In, values: [a, b]}, {key: old, operator: DoesNotExist}]}}, accepted: true}
  - {name: an expression without values, set: {spec.serviceSelector: {matchExpressions: [{key: team, operator: In}]}}, accepted: false, at: "spec.serviceSelector.matchExpressions[0]"}
  - {name: an expression with values too many, set: {spec.serviceSelector: {matchExpressions: [{key: team, operator: Exists, values: [a]}]}}, accepted: false, at: "spec.serviceSelector.matchExpressions[0]"}
  - {name: an unknown operator, set: {spec.serviceSelector: {matchExpressions: [{key: team, operator: Equals, values: [a]}]}}, accepted: false, at: "spec.serviceSelector.matchExpressions[0].operator"}
  - {name: an expression without a label, set: {spec.serviceSelector: {matchExpressions: [{key: "", operator: Exists}]}}, accepted: false, at: "spec.serviceSelector.matchExpressions[0].key"}
  - {name: an operations port, set: {spec.operationsPort: 8081}, accepted: true}
  - {name: the client port for operations, set: {spec.operationsPort: 8080}, accepted: false, at: spec}
  - {name: an operations port that needs root, set: {spec.operationsPort: 80}, accepted: false, at: spec.operationsPort}
  - {name: no gateway Pod, set: {spec.replicas: 0}, accepted: false, at: spec.replicas}
  - {name: more requested than the limit, set: {spec.resources: {requests: {memory: 2Gi}, limits: {memory: 1Gi}}}, accepted: false, at: spec.resources}
  - {name: aliases with a pattern and a list, set: {spec.aliases: {"claude-*": qwen, fast: [qwen, llama]}}, accepted: true}
  - {name: invalid aliases that the status reports, set: {spec.aliases: {number: 4, empty: [], nested: [[a]], map: {a: b}}}, accepted: true}
  - {name: aliases as a list, set: {spec.aliases: [qwen]}, accepted: false, at: spec.aliases}
  - {name: a remote model, set: {spec.remoteModels: {hosted: {url: "https://api.example.com/v1", model: a/b, keyRef: {name: s, key: k}, public: true}}}, accepted: true}
  - {name: a remote model with credentials, set: {spec.remoteModels: {hosted: {url: "https://me:secret@example.com/v1"}}}, accepted: false, at: spec.remoteModels.hosted.url}
  - {name: a remote model with a query, set: {spec.remoteModels: {hosted: {url: "https://example.com/v1?key=x"}}}, accepted: false, at: spec.remoteModels.hosted.url}
  - {name: a remote model with a fragment, set: {spec.remoteModels: {hosted: {url: "https://example.com/v1#x"}}}, accepted: false, at: spec.remoteModels.hosted.url}
  - {name: a remote model with another protocol, set: {spec.remoteModels: {hosted: {url: "ftp://example.com"}}}, accepted: false, at: spec.remoteModels.hosted.url}
  - {name: no drain, set: {spec.drainTimeout: 0s}, accepted: true}
  - {name: a negative drain, set: {spec.drainTimeout: -1s}, accepted: false, at: spec}
  - {name: a name of 45 characters, set: {metadata.name: abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrs}, accepted: true}
  - {name: a name of 46 characters, set: {metadata.name: abcdefghijklmnopqrstuvwxyzabcdefghijklmnopqrst}, accepted: false, at: ""}
  - {name: a name with a dot, set: {metadata.name: my.models}, accepted: false, at: ""}
