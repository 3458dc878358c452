# Noctaya with llama.cpp, and Open WebUI beside it. See docs/guides/service.md.
# Put variables into .env, and other changes into compose.override.yaml.
name: noctaya

services:
  noctaya:
    build: # the image has the health check
      context: ..
      dockerfile: container/Containerfile
      args:
        ENGINE_IMAGE: ${ENGINE_IMAGE:-ghcr.io/ggml-org/llama.cpp:server}
    user: ${RUN_AS:-1000:1000} # the owner of ./config
    cap_drop: [ALL]
    security_opt: [no-new-privileges]
    environment:
      HF_TOKEN: ${HF_TOKEN:-}
    ports:
      # Add a key before you publish this on another address.
      - 127.0.0.1:8080:8080
    volumes:
      # A folder, because editors replace the models file, and a mounted file would stay the old one.
      - ./config:/config/noctaya:z
      - data:/data # weights, logs and usage
    shm_size: 8gb # vLLM needs more than Docker's 64 MB. Only what is used takes memory.
    stop_grace_period: 6m # longer than Noctaya waits for the answers in progress
    restart: unless-stopped

  open-webui:
    image: ghcr.io/open-webui/open-webui:main
    environment:
      OPENAI_API_BASE_URL: http://noctaya:8080/v1
      OPENAI_API_KEY: ${WEBUI_KEY:-none}
      ENABLE_OLLAMA_API: "false"
      # Outside the volume, each new container would make a new key, which logs everyone out.
      WEBUI_SECRET_KEY_FILE: /app/backend/data/.webui_secret_key
    ports:
      - 127.0.0.1:3000:8080
    volumes:
      - open-webui:/app/backend/data
    depends_on:
      noctaya:
        condition: service_healthy
    restart: unless-stopped

volumes:
  data:
  open-webui:
