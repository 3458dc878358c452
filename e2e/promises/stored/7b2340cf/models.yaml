# yaml-language-server: $schema=file:///opt/noctaya/libs/noctaya-cli/src/noctaya_cli/models/file/models.schema.json
models:
  Coder3.5:
    source: "/home/user/gguf/My Coder-Q4_K_M.gguf"
    context: 8k
    concurrency: 1
    memory: 2Gi
    standby: false
    promptCacheDisk: 40Gi
  small:
    source: /home/user/small.gguf
    concurrency: auto
    memory: 1Gi
keys: keys.txt
