two models that fit on the second card: &second
  file: |
    defaults: {context: 16k, env: {CUDA_VISIBLE_DEVICES: "1"}}
    models: {first: 8gib.gguf, second: 8gib.gguf}
  files: [8gib.gguf, 15gib.gguf]
  card: 24
  cards: 2
  names_one_card: true
two models that take turns on the second card:
  <<: *second
  file: |
    defaults: {context: 16k, env: {CUDA_VISIBLE_DEVICES: "1"}}
    models: {first: 15gib.gguf, second: 15gib.gguf}
