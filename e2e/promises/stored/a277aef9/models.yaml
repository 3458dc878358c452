# yaml-language-server: $schema=file:///opt/noctaya/libs/noctaya-cli/src/noctaya_cli/models/file/models.schema.json
models:
  chat: hf://org/Tiny-GGUF:Q8_0
  embed:
    source: hf://org/Embedder-GGUF
    task: embed
    sleepAfter: 2s
  llama3-2-3b: ollama://llama3.2:3b
  Coder3.5:
    source: "/home/user/gguf/My Coder-Q4_K_M.gguf"
    engine: llamacpp
    context: 8k
    memory: 2Gi
    sleepAfter: 1h30m
    standby: false
    preload: false
    priority: -5
    args: [--flash-attn, on, --top-p, 0.90, --tensor-split, "3,1", --chat-template-kwargs, "{\"enable_thinking\": false}"]
    env:
      OMP_NUM_THREADS: 2
      LOG: "a: b"
keys: keys.txt
