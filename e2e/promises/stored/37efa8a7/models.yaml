# yaml-language-server: $schema=file:///opt/noctaya/libs/noctaya-cli/src/noctaya_cli/models/file/models.schema.json
listNames: written
localUpdatePolicy: Rollback
models:
  Coder3.5:
    source: "/home/user/gguf/My Coder-Q4_K_M.gguf"
    memory: 2Gi
    standby: false
    readAhead: false
keys: keys.txt
