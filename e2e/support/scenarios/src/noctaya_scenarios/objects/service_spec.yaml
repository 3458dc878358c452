# The spec of an LLMService, with times that suit a test.
model:
  source: {uri: "hf://stub/model"}
runtime: {name: $runtime}
cache: {strategy: None}
scaling:
  min: 0
  max: 1
  target: 10
  activationTimeout: 90s
  scaleDownStabilization: 5s
  drainTimeout: 5s # every terminating Pod sleeps this long, even without streams
endpoint:
  coldStart: {heartbeatInterval: 500ms}
