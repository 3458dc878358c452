keys: keys.txt
models:
  chat:
    source: hf://org/a
    nodeSelector: {nvidia.com/gpu.product: [NVIDIA-A10, NVIDIA-L4]}
    cacheCopies: 2
  code:
    source: hf://org/b-GGUF
  plain:
    source: hf://org/c
    readAhead: false
