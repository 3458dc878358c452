# What differs from the plan of each release, and the wrong result that the difference corrects.

a277aef9:
  args/line with bare JSON:
    corrects: The JSON lost its quotes, and the engine refused to start.
    now:
    - it is refused
  args/line with commas between words:
    corrects: The engine got the flag with its comma, and refused to start.
    now:
    - it is refused
  args/line with the program:
    corrects: The engine got the whole line as one argument, and refused to start.
    now:
    - it is refused
  args/line with a pattern:
    corrects: The pattern lost the backslash of \d, and matched no tensor.
    now:
    - chat has arguments -ot 'blk.\d+.ffn=CPU', not -ot blk.d+.ffn=CPU
  args/line with typographic quotes:
    corrects: The quotes were part of the number, and the engine refused to start.
    now:
    - it is refused
  args/block with comments:
    corrects: The engine got the comment as arguments, and refused to start.
    now:
    - 'chat has arguments --threads 4 --mlock, not ''# for the laptop'' ''--threads 4  # all cores'' ''# --flash-attn
      on'' ''--mlock #always'''
  args/block with a comment after a flag:
    corrects: The engine got the comment as arguments, and refused to start.
    now:
    - chat has arguments --mlock --threads 4, not --mlock '#' keep it in RAM --threads 4
  args/block with a comment before a value:
    corrects: The engine got the comment as arguments, and refused to start.
    now:
    - chat has arguments --api-key secret, not --api-key '#' of the team secret
  args/block with a comment after a hash:
    corrects: The engine got the comment as arguments, and refused to start.
    now:
    - chat has arguments --reverse-prompt '###', not --reverse-prompt '###' '#' a new turn
  args/block with the continuations of Windows:
    corrects: The engine got ^ as an argument, and refused to start.
    now:
    - chat has arguments --threads 4 --top-k 20 --mlock, not --threads 4 '^' --top-k 20 '`' --mlock
  args/block with an indented keys line:
    corrects: 'The engine got keys: as an argument and refused to start, and the other models were open to
      anyone.'
    now:
    - it is refused
  args/folded with continuations:
    corrects: The engine got a flag that began with a space, and refused to start.
    now:
    - chat has arguments --threads 4 --mlock, not --threads 4 ' --mlock'
  args/folded with a comment:
    corrects: The engine got the comment as arguments, and refused to start.
    now:
    - it is refused
  args/flow list with scaled adapters:
    corrects: llama-server wants these adapters as one word, and refused to start.
    now:
    - chat has arguments --lora-scaled /adapters/a.gguf:0.5,/adapters/b.gguf:0.2, not --lora-scaled /adapters/a.gguf:0.5
      /adapters/b.gguf:0.2
  args/flow list with a split:
    corrects: llama-server wants these numbers as one word, and refused to start.
    now:
    - chat has arguments --tensor-split 3,1, not --tensor-split 3 1
  args/path beside the file:
    corrects: The engine looked in the run's working directory, found no such file, and refused to start.
    now:
    - chat has arguments --chat-template-file /home/user/noctaya/templates/chat.jinja, not --chat-template-file
      templates/chat.jinja
  args/path in the home folder:
    corrects: The engine got ~ as it is, and no engine looks for that in the home folder.
    now:
    - chat has arguments --chat-template-file /home/user/chat.jinja, not --chat-template-file '~/chat.jinja'
  args/Modelfile with an indented keys line:
    corrects: The key file was ignored in silence, so the models were open to anyone.
    now:
    - it is refused
  args/env with null:
    corrects: The value was dropped in silence. The releases disagree here, and 0.7.0 passes what was typed.
    now:
    - 'chat has variables {''FIRST'': ''null'', ''SECOND'': ''~''}, not {''FIRST'': '''', ''SECOND'': ''''}'
  args/env with typographic quotes:
    corrects: The quotes were part of the value, so the engine could not read the number.
    now:
    - it is refused
  args/env with paths:
    corrects: The engine got ~ as it is, and no engine looks for that in the home folder.
    now:
    - 'chat has variables {''LLAMA_CACHE'': ''/home/user/llama'', ''OTHER_CACHE'': ''/var/cache/llama''}, not
      {''LLAMA_CACHE'': ''~/llama'', ''OTHER_CACHE'': ''/var/cache/llama''}'
  files/keys among the variables:
    corrects: The key file was ignored in silence, so the models were open to anyone.
    now:
    - it is refused
  folders/two folders of which the first has twins:
    corrects: The name passed to other weights when a file came or went. Both releases gave it out, so it keeps
      the weights that it had in 0.7.0.
    now:
    - chat-q4 has weights b/chat-q4.gguf, not a/chat-q4.gguf
  folders/a model and its adapter:
    corrects: This file is no model, so the engine failed at each request for it.
    now:
    - style-adapter is gone
  folders/a model and its adapter on the command line:
    corrects: This file is no model, so the engine failed at each request for it.
    now:
    - style-adapter is gone
  folders/vocabularies:
    corrects: This file is no model, so the engine failed at each request for it.
    now:
    - ggml-vocab-llama is gone
  folders/one file below beside a checkpoint:
    corrects: The release left out the checkpoint in the folder, which now shares the card.
    now:
    - my-models has context 81920, not 131072
    - My Models has context 81920, not 131072
  folders/one file below beside a checkpoint on the command line:
    corrects: The release left out the checkpoint in the folder, which now shares the card.
    now:
    - chat has context 81920, not 131072
  folders/a file and a checkpoint of one name:
    corrects: The release left out the checkpoint in the folder, which now shares the card.
    now:
    - chat has context 39936, not 48128
    - coder has context 39936, not 48128
  sizes/slots on the oldest build:
    corrects: The release reported the whole context, but llama-server gave each slot a quarter of it.
    now:
    - chat has context 8192, not 32768
  sizes/slots without a context on a card of 48 GiB:
    corrects: Requests that each fit failed when they came together. The card has room for four ample contexts,
      which 0.7.0 gave it.
    now:
    - chat has context 83968, not 131072
  sizes/slots that are asked not to share:
    corrects: The release reported the whole context, but llama-server gave each slot a quarter of it.
    now:
    - chat has context 8192, not 32768
  sizes/slots with a context in args:
    corrects: The release reported the whole context, but llama-server gave each slot a quarter of it.
    now:
    - chat has context 8192, not 32768

b89481d3:
  args/texts that look like paths:
    corrects: A key that began with ~/ was taken for a path, so the engine wanted another key.
    now:
    - chat has arguments --reverse-prompt ./ --api-key '~/secret' --alias ./chat, not --reverse-prompt ./ --api-key
      /home/user/secret --alias ./chat
  args/block with a hash as a value:
    corrects: The value was dropped as a comment, so the flag took the next flag as its value or had none.
    now:
    - chat has arguments --reverse-prompt '###' --threads 4, not --reverse-prompt --threads 4
  args/block with hashes as values:
    corrects: The value was dropped as a comment, so the flag took the next flag as its value or had none.
    now:
    - chat has arguments -r '#User' --threads 4 --dry-sequence-breaker '#' --api-key '#1a2b' --reverse-prompt
      '###', not -r --dry-sequence-breaker --reverse-prompt
  args/block with continuations:
    corrects: The value was dropped as a comment, so the flag took the next flag as its value or had none.
    now:
    - chat has arguments --threads 4 --reverse-prompt '###' --top-k 20, not --threads 4 --reverse-prompt --top-k
      20
  args/flow list with two values and some spaces:
    corrects: llama-server wants two words after --spec-replace, and took the next flag as the second.
    now:
    - chat has arguments --threads 4 --spec-replace A B --control-vector-layer-range 1 20, not --threads 4
      --spec-replace A,B --control-vector-layer-range 1 20
  args/flow list with a scaled adapter of an old build:
    corrects: llama-server wants two words after this flag, and refused to start.
    now:
    - chat has arguments --lora-scaled /adapters/a.gguf 0.5, not --lora-scaled /adapters/a.gguf,0.5
  files/saved on Windows:
    corrects: The value was dropped as a comment, so the flag took the next flag as its value or had none.
    now:
    - chat has arguments --threads 4 -r '###', not --threads 4 -r
  sizes/slots on the oldest build:
    corrects: Four contexts needed 21.6 GiB of 16 GiB. These slots can't share a context, so they divide it,
      as in 0.6.0.
    now:
    - chat has context 8192, not 32768
  sizes/slots that are asked not to share:
    corrects: Four contexts needed 21.6 GiB of 16 GiB. These slots can't share a context, so they divide it,
      as in 0.6.0.
    now:
    - chat has context 8192, not 32768

3134a243: {}

7b2340cf: {}

dd57bbe9: {}

1cb7b655: {}

37efa8a7: {}
