keys: keys.txt
models:
  chat:
    source: hf://org/a
    concurrency: 8
    maxReplicas: 3
    fallback: code
    overflowAfter: 5s
  code: {source: hf://org/b-GGUF, concurrency: 2, minReplicas: 1, maxReplicas: 2}
  plain-vllm: hf://org/c
  plain-llama: hf://org/d-GGUF
