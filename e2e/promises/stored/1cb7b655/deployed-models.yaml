keys: keys.txt
models:
  chat:
    source: hf://org/a
    args: [--chat-template, ./chat.jinja]
    variants:
      sql: hf://org/sql-lora
      fast: {overrides: {max_tokens: 1}}
  code:
    source: hf://org/b-GGUF
  mended:
    source: hf://org/c
