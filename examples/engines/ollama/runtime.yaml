# Ollama on CPUs. It serves only from its own store, so a start copies the GGUF file there if the model
# is missing or has changed: the cache needs room for the weights twice.
# Each entry of a service's argsOverride is a line of the model's Modelfile.
apiVersion: serving.noctaya.io/v1alpha1
kind: InferenceRuntime
metadata:
  name: ollama
spec:
  family: ollama
  vendor: cpu
  priority: -1                     # services that select by vendor keep their runtime
  container:
    image: ollama/ollama:0.40.4
    command:
      - /bin/sh
      - -ec
      - |
        (
          for file in "$WEIGHTS" "$WEIGHTS"/*.gguf; do
            case ${file##*/} in *mmproj*) continue; esac
            [ ! -f "$file" ] || break
          done
          [ -f "$file" ] || { echo "there is no .gguf file in $WEIGHTS" >&2; exit 1; }
          scratch=$(mktemp -d)
          printf '%s\n' "FROM $file" "$@" > "$scratch/Modelfile"
          wanted=$(cat "$scratch/Modelfile"; wc -c < "$file"; date -r "$file" +%s.%N)
          imported="${OLLAMA_MODELS:-$HOME/.ollama/models}/$NAME.imported"
          # Import on a free port, so that the replica isn't ready without its model.
          : > "$scratch/log"
          OLLAMA_HOST=127.0.0.1:0 ollama serve >> "$scratch/log" 2>&1 &
          trap 'kill $! || cat "$scratch/log"; wait; rm -r "$scratch"' EXIT
          until grep -q "Listening on" "$scratch/log"; do kill -0 $!; sleep 0.1; done
          port=$(sed -n 's/.*Listening on 127.0.0.1:\([0-9]*\).*/\1/p' "$scratch/log")
          export OLLAMA_HOST=127.0.0.1:$port
          if ! ollama show "$NAME" >/dev/null 2>&1 || [ "$(cat "$imported" 2>/dev/null)" != "$wanted" ]; then
            ollama create "$NAME" -f "$scratch/Modelfile"
            # Ollama imports weights that it can't load, and is then healthy while each request fails.
            if ollama show "$NAME" | grep -q '^ *completion *$'; then
              said=$(ollama run "$NAME" < /dev/null 2>&1) ||
                { printf '%s' "$said" | tr '\n' ' ' | grep -ao 'Error: .*' >&2; exit 1; }
            fi
            printf '%s\n' "$wanted" > "$imported"
          fi
        )
        exec ollama serve
      - start                      # the script's $0
    env:
      - { name: WEIGHTS, value: "{{ .Model.File }}" }
      - { name: NAME, value: "{{ .Service.Name }}" }
      - { name: OLLAMA_MAX_QUEUE, value: "4096" }   # so that only endpoint.maxQueue limits the queue
    port:
      containerPort: 8000
  health:
    readiness:
      httpGet: { path: /, port: http }
      timeoutSeconds: 10
    liveness:                      # replaces an engine that has not answered for a minute
      httpGet: { path: /, port: http }
      timeoutSeconds: 10
      failureThreshold: 6
      terminationGracePeriodSeconds: 2
  lifecycle:
    preStopDrain: true
