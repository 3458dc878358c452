# Values of the chart `noctaya-prewarm-agent`. README.md and values.schema.json are generated from this file:
# `python -m noctaya_charts write`.

# Prefix of the Job name; the release's if empty. At most 55 characters.
# @schema serviceName
name: ""
# Labels of every object.
# @schema labels
commonLabels: {}
# Annotations of every object.
# @schema annotations
commonAnnotations: {}

global:
  # Registry that replaces the host of every image, for a mirror: `mirror.example.com`.
  imageRegistry: ""
  # Pull Secrets of every Pod of this release, as names or as `name: ...`.
  # @schema pullSecrets
  imagePullSecrets: []
  compatibility:
    openshift:
      # Leaves users and groups of Pods to the platform: `auto` does so on OpenShift, which refuses fixed ones.
      # @schema {enum: [auto, force, disabled]}
      adaptSecurityContext: auto

# Images are `registry/name:tag`. A name that has a tag or a digest keeps it; one that begins with a registry's host stands for itself.
image:
  # Registry and path of our images. No registry serves a name under `.invalid`: such images must be loaded into the nodes.
  registry: noctaya.invalid/noctaya
  # Image of the agent.
  # @schema {minLength: 1}
  prewarmAgent: noctaya-prewarm-agent
  # Image of the ORAS client that pulls `oci://` models.
  # @schema {minLength: 1}
  oras: ghcr.io/oras-project/oras:v1.3.0
  # Tag of our images; the chart's appVersion if empty.
  tag: ""
  # Pull policy; Kubernetes' own if empty.
  # @schema pullPolicy
  pullPolicy: ""

# Pull Secrets of the Pod.
# @schema pullSecrets
imagePullSecrets: []

source:
  # What to bring: `hf://org/name@revision`, `modelscope://org/name`, `s3://bucket/prefix`, `oci://registry/name@sha256:...`. Required.
  # @schema {pattern: "^((hf|huggingface|modelscope|s3|oci)://.+)?$"}
  uri: ""
  # Base URL of a hub's mirror, or of an S3 service that is not Amazon's; `http://` and the registry for an `oci://` registry without TLS.
  # @schema {pattern: "^(https?://.+)?$"}
  endpoint: ""
  # Region of an S3 bucket.
  region: ""
  # Pulls an `oci://` model through the proxy that `job.extraEnv` names. Other sources always use that proxy.
  pullThroughProxy: false
  # Secret with credentials: `token` for a hub, `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY` for S3, `.dockerconfigjson` for a registry; `ca.crt` is trusted besides the system's authorities. Mounted, never in arguments or environment.
  secretName: ""
  files:
    # Only files of a hub's repository or of a bucket that match one of these patterns. Without any, one copy of the weights; `*` takes every file.
    # @schema strings
    include: []
    # Skips files that match one of these patterns.
    # @schema strings
    exclude: []

claim:
  # PersistentVolumeClaim that gets the weights. Required.
  name: ""
  # Directory on the claim; the last part of the URI's name if empty.
  # @schema {pattern: "^([A-Za-z0-9_][A-Za-z0-9._-]*(/[A-Za-z0-9_][A-Za-z0-9._-]*)*)?$"}
  path: ""

job:
  # Longest time of one attempt, as a Go duration; the agent's own (12h) if empty.
  # @schema optionalDuration
  deadline: ""
  # Failed attempts before the Job fails. Each attempt resumes the download. An eviction doesn't count.
  # @schema {minimum: 0}
  backoffLimit: 4
  # Seconds after which the finished Job is deleted; kept if negative.
  # @schema {minimum: -1}
  ttlSecondsAfterFinished: -1
  # Room on the node for a pulled OCI artifact before it is verified.
  # @schema {pattern: "^[0-9]+(Mi|Gi|Ti|M|G|T)?$"}
  stagingSize: 50Gi
  # Extra environment of the agent: any variable in docs/reference/settings.md, proxies too.
  # @schema env
  extraEnv: []
  # Resources of the agent's container.
  # @schema resources
  resources: {}
  # Annotations of the Job.
  # @schema annotations
  annotations: {}
  # Labels of the Pod.
  # @schema labels
  podLabels: {}
  # Annotations of the Pod.
  # @schema annotations
  podAnnotations: {}
  # Overrides for the Pod's security context, such as `fsGroup` for a claim that belongs to another group.
  # @schema object
  podSecurityContext: {}
  # Nodes that the Pod may run on.
  # @schema labels
  nodeSelector: {}
  # Tolerations.
  # @schema objects
  tolerations: []
  # Affinity of the Pod.
  # @schema object
  affinity: {}
  # How the Pod spreads.
  # @schema objects
  topologySpreadConstraints: []
  # Priority class of the Pod.
  priorityClassName: ""
  # Scheduler of the Pod; the cluster's default if empty.
  schedulerName: ""
