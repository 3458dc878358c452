# yaml-language-server: $schema=file:///opt/noctaya/libs/noctaya-cli/src/noctaya_cli/models/file/models.schema.json
listNames: written
localUpdatePolicy: Rollback
models:
  Coder3.5:
    source: "/home/user/gguf/My Coder-Q4_K_M.gguf"
    memory: 2Gi
    standby: false
    variants:
      sql:
        adapter: /home/user/gguf/sql.gguf
      fast: {defaults: {temperature: 0}, overrides: {max_tokens: 1}}
keys: keys.txt
