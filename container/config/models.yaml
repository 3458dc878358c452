# An edit applies without a restart. See docs/reference/models-file.md.
models:
  chat: hf://Qwen/Qwen3-0.6B-GGUF:Q8_0
