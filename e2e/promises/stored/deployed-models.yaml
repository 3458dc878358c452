# The models file behind deployed-file.yaml.
defaults: {priority: 2}
models:
  chat: {source: hf://Qwen/Qwen3-8B, context: 8k, sleepAfter: 90m, args: [--enforce-eager, --chat-template, "{{ x }}$y"]}
  Second.Model: {source: hf://Qwen/Qwen3-8B, engine: sglang, task: generate, memory: 21Gi, env: {A: $b}, sleepAfter: 0s}
aliases: {gpt-4o: chat}
