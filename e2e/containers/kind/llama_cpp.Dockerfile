# Stands in for llama.cpp's image. The context is conda-forge's package, so nothing has to be compiled.
FROM python:3.11-slim-bookworm
RUN apt-get update && apt-get install --yes --no-install-recommends curl
COPY . /opt/llama.cpp
WORKDIR /app
RUN ln -s /opt/llama.cpp/bin/llama-server .
ENV LLAMA_ARG_HOST=0.0.0.0 MKL_THREADING_LAYER=sequential MKL_ENABLE_INSTRUCTIONS=AVX2
# One thread and short answers save time on two busy cores.
ENV LLAMA_ARG_THREADS=1 LLAMA_ARG_N_PREDICT=32
HEALTHCHECK CMD curl --fail http://localhost:8080/health
ENTRYPOINT ["/app/llama-server"]
