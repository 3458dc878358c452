---
# Each field in each form that commit a277aef9 accepted. models.json has what that commit read from it.
keys: ~/secrets/client keys.txt

defaults:
  engine: llamacpp
  task: generate
  context: 4096
  args: --threads 2
  env: {OMP_NUM_THREADS: 2, LOG: info}
  memory: 2Gi
  sleepAfter: 30m
  standby: 1h
  preload: false
  priority: 1

models:
  # Sources and names
  chat: hf://Qwen/Qwen3-8B   # the short form
  quantized: "hf://Qwen/Qwen3-8B-GGUF:Q4_K_M"
  Qwen/Qwen3-4B: 'hf://Qwen/Qwen3-4B@main'
  Llama3.2:3b: ollama://llama3.2:3b
  7b: modelscope://Qwen/Qwen2.5-7B-Instruct
  "3.10": s3://models/team/tuned
  My Model: ~/gguf/My Model.gguf
  für_alle: ./gguf/shared.gguf
  通义千问: /srv/models/qwen
  Meta-Llama-3.1-70B-Instruct-abliterated-lorablated-Q4_K_M: ../big.gguf
  padded: {source: " hf://org/padded "}
  context:
    source: >-
      hf://org/named-like-a-field

  # Engines and tasks
  vllm:
    source: hf://org/vllm
    engine: vLLM
    task: chat
    context: 64k
    memory: 6 GiB
    sleepAfter: 1h30m
    standby: 8h
    preload: true
    priority: 10
  sglang: {source: hf://org/sglang, engine: sglang, task: Generate, context: 32_768, memory: 8GB}
  tei: {source: hf://org/tei, engine: tei, task: embed, context: 8K, memory: 512Mi}
  tgi: {source: hf://org/tgi, engine: tgi, context: "2048", memory: 1.5Gi}
  by-title: {source: hf://org/rerank, engine: llama.cpp, task: rerank, memory: 3G}
  by-program: {source: hf://org/whisper, engine: llama-server, task: transcribe, memory: 1073741824}

  # Times, switches and priorities
  seconds: {source: hf://org/a, sleepAfter: 90s, standby: false, preload: yes, priority: -5}
  spaced: {source: hf://org/a, sleepAfter: 1h 15 m, standby: off, preload: on, priority: +3}
  fraction: {source: hf://org/a, sleepAfter: 1.5h, standby: No, preload: "True", priority: "7"}
  longest: {source: hf://org/a, sleepAfter: 8760h, standby: 0s, preload: 1, priority: 0}
  at-once: {source: hf://org/a, sleepAfter: 0s, standby: 120000ms, preload: no}
  unset: {source: hf://org/a, preload: null}

  # Arguments
  flow-list:
    source: hf://org/a
    args: [--flash-attn, on, --top-p, 0.90, --seed, 010, --tensor-split, "3,1", --min-p=0.05, -ngl, -1]
  block-list:
    source: hf://org/a
    args:
      - --cache-type-k q8_0
      - --alias "two words"
      - --chat-template-kwargs
      - '{"enable_thinking": false}'
      - --system-prompt
      - Answer in one line.
  one-line:
    source: hf://org/a
    args: --temp 0.7 --chat-template-kwargs '{"a":"b c"}' --reverse-prompt '#'
  continued:
    source: hf://org/a
    args: |
      --batch-size 512 \
        --ubatch-size 128
      --no-mmap
  folded:
    source: hf://org/a
    args: >
      --top-k 20
      --mlock
  modelfile:
    source: ollama://qwen3
    engine: Ollama
    args: |
      PARAMETER temperature 0.2
      SYSTEM You're brief.
  no-args: {source: hf://org/a, args: [], env: {}}

  # Variables
  env-lines:
    source: hf://org/a
    env:
      LOG: debug
      CUDA_VISIBLE_DEVICES: 0,1
      SWITCH: on
      OCTAL: 010
      EMPTY:
      _lower: "a: b"
  env-list:
    source: hf://org/a
    env: [LOG=warn, "OPTIONS=a=b", EMPTY=]

  # Anchors
  base: &base
    source: hf://org/base
    context: 16k
    args: &flags [--jinja]
  copy: *base
  merged:
    <<: *base
    context: 1k
  shared-flags: {source: hf://org/a, args: *flags}

aliases:
  gpt-4o: chat
  claude-*: Llama3.2:3b
  "*-mini": [7b, "3.10"]
  default:
    - My Model
    - 通义千问
  other-spelling: QUANTIZED
  by-service: llama3-2-3b
  vllm: [vllm, sglang]
...
