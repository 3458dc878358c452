# yaml-language-server: $schema=file:///opt/noctaya/libs/noctaya-cli/src/noctaya_cli/models/file/models.schema.json
models:
  small:
    source: /home/user/gguf/small.gguf
    concurrency: 1
    memory: 1Gi
  Coder3.5:
    source: "/home/user/gguf/My Coder-Q4_K_M.gguf"
    context: 8k
    concurrency: 2
    minReplicas: 2
    maxReplicas: 3
    memory: 2Gi
keys: keys.txt
