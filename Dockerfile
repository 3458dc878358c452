# docker build --build-arg IMAGE=gateway .
# or, without an image registry: python -m noctaya_engine build gateway
#
# IMAGE is operator, gateway, aggregate-scaler or prewarm-agent; for tests, model-stub, model-hub or
# llamacpp-server. Each has two short stages here: what it is built from, and how it starts.
ARG IMAGE=operator
ARG PYTHON_IMAGE=python:3.11-slim-bookworm

FROM ${PYTHON_IMAGE} AS tools
# What a service runs on: this Python, its libraries, certificates.
COPY tools/images/steps/runtime.py /
RUN python3 /runtime.py /runtime
ENV PIP_DISABLE_PIP_VERSION_CHECK=1 PIP_NO_INPUT=1 PIP_ROOT_USER_ACTION=ignore
WORKDIR /src
# Settings of a package index are there only while a step runs that needs them.
COPY constraints.txt ./
RUN --mount=type=secret,id=pip,target=/etc/pip.conf \
    --mount=type=secret,id=ca \
    --mount=type=secret,id=netrc,target=/root/.netrc \
    --mount=type=cache,target=/root/.cache/pip \
    python3 -m venv /tools \
 && /tools/bin/pip install --quiet --constraint constraints.txt hatchling \
 && python3 -m venv --without-pip /opt/noctaya

# FOLDER holds the package, EXTRAS are its extras, and LIBRARY is the package of ours that it requires.
FROM tools AS operator-source
ENV TITLE=noctaya FOLDER=services/operator LIBRARY=libs/noctaya-api

FROM tools AS gateway-source
ENV TITLE=noctaya-gateway FOLDER=services/gateway LIBRARY=libs/noctaya-api

FROM tools AS aggregate-scaler-source
ENV TITLE=noctaya-aggregate-scaler FOLDER=services/aggregate-scaler LIBRARY=libs/noctaya-api

FROM tools AS prewarm-agent-source
ENV TITLE=noctaya-prewarm-agent FOLDER=services/prewarm-agent LIBRARY=libs/noctaya-api EXTRAS=huggingface,modelscope

FROM tools AS model-stub-source
ENV TITLE=noctaya-model-stub FOLDER=e2e/support/model_stub LIBRARY=libs/noctaya-api
# A shell, as most engines have one.
RUN rm -r /runtime && python3 /runtime.py /runtime sh cat sleep

FROM tools AS model-hub-source
ENV TITLE=noctaya-model-hub FOLDER=e2e/support/model_hub

FROM tools AS llamacpp-server-source
ENV TITLE=noctaya-llamacpp-server FOLDER=e2e/model_servers/llamacpp
# llama.cpp needs OpenMP, which neither its wheel nor the base has.
RUN apt-get update \
 && apt-get install --yes --no-install-recommends libgomp1 \
 && rm -r /runtime /var/lib/apt/lists/* \
 && python3 /runtime.py /runtime libgomp.so.1

# A stage of its own, so that a new version number doesn't install the same libraries again.
FROM ${IMAGE}-source AS requirements
COPY tools/images/steps/requirements.py tools/images/steps/
COPY libs/noctaya-api/pyproject.toml libs/noctaya-api/
COPY ${FOLDER}/pyproject.toml ${FOLDER}/
RUN python3 tools/images/steps/requirements.py "$FOLDER[$EXTRAS]" $LIBRARY > /requirements.txt

FROM ${IMAGE}-source AS build
# What the service needs, in a layer that only a change of its needs renews.
COPY tools/images/steps/trim.py tools/images/steps/libraries.py tools/images/steps/
COPY --from=requirements /requirements.txt /
RUN --mount=type=secret,id=pip,target=/etc/pip.conf \
    --mount=type=secret,id=ca \
    --mount=type=secret,id=netrc,target=/root/.netrc \
    --mount=type=cache,target=/root/.cache/pip \
    /tools/bin/pip --python /opt/noctaya/bin/python3 install --quiet --no-compile \
      --constraint constraints.txt --requirement /requirements.txt \
 && python3 tools/images/steps/trim.py /opt/noctaya/lib/python3*/site-packages \
 && python3 tools/images/steps/libraries.py /runtime /opt/noctaya \
 && python3 -m compileall -q --invalidation-mode unchecked-hash /opt/noctaya/lib
# The service itself, below /app, in a layer of its own.
COPY --from=requirements /src /src
COPY libs/noctaya-api/src libs/noctaya-api/src
COPY ${FOLDER}/src ${FOLDER}/src
COPY tools/images/steps/stoppable.py tools/images/steps/imports.py tools/images/steps/bill.py tools/images/steps/
COPY LICENSE /app/opt/noctaya/
RUN touch libs/noctaya-api/README.md $FOLDER/README.md \
 && /tools/bin/pip wheel --quiet --no-deps --no-index --no-build-isolation --wheel-dir /wheels $LIBRARY $FOLDER \
 && /tools/bin/pip --python /opt/noctaya/bin/python3 install --quiet --no-deps --no-compile --no-index \
      --find-links /wheels --root /app $(ls /wheels | cut -d- -f1) \
 && python3 tools/images/steps/stoppable.py /app/opt/noctaya/bin/* \
 && python3 -m compileall -q --invalidation-mode unchecked-hash -s /app -p / /app/opt/noctaya/lib \
 && PYTHONPATH=$(echo /app/opt/noctaya/lib/python3*/site-packages) \
      /opt/noctaya/bin/python3 -B tools/images/steps/imports.py $(basename $FOLDER/src/noctaya_*/) \
 && python3 tools/images/steps/bill.py $TITLE /runtime /opt/noctaya /app > /app/opt/noctaya/bill.cdx.json

FROM scratch AS files
COPY --from=build /runtime /
COPY --from=build /opt/noctaya /opt/noctaya
COPY --from=build /app/opt/noctaya /opt/noctaya
ENV PATH=/opt/noctaya/bin:/usr/local/bin:/usr/bin:/bin LANG=C.UTF-8 PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
USER 65532:65532

# An ENTRYPOINT without a shell can't read a build argument, so each image names its own.
FROM files AS operator-image
EXPOSE 8080 8081
ENTRYPOINT ["/opt/noctaya/bin/noctaya-operator"]
LABEL org.opencontainers.image.title="noctaya" \
      org.opencontainers.image.description="Kubernetes operator that turns each LLMService into objects and reports how they are"

FROM files AS gateway-image
EXPOSE 8080 9090
ENTRYPOINT ["/opt/noctaya/bin/noctaya-gateway"]
LABEL org.opencontainers.image.title="noctaya-gateway" \
      org.opencontainers.image.description="OpenAI-compatible gateway that holds cold requests until a model is awake"

FROM files AS aggregate-scaler-image
EXPOSE 9090 9091
ENTRYPOINT ["/opt/noctaya/bin/noctaya-aggregate-scaler"]
LABEL org.opencontainers.image.title="noctaya-aggregate-scaler" \
      org.opencontainers.image.description="One view of demand over several gateways, served to KEDA"

FROM files AS prewarm-agent-image
EXPOSE 8080
ENTRYPOINT ["/opt/noctaya/bin/noctaya-prewarm"]
LABEL org.opencontainers.image.title="noctaya-prewarm-agent" \
      org.opencontainers.image.description="Delivers model weights: complete, verified, resumable"

FROM files AS model-stub-image
ENV STUB_HOST=0.0.0.0
EXPOSE 8000
ENTRYPOINT ["/opt/noctaya/bin/noctaya-model-stub"]
LABEL org.opencontainers.image.title="noctaya-model-stub" \
      org.opencontainers.image.description="Stand-in for a model server, for tests"

FROM files AS model-hub-image
ENV HUB_HOST=0.0.0.0
EXPOSE 8080 8081 8082
ENTRYPOINT ["/opt/noctaya/bin/noctaya-model-hub"]
LABEL org.opencontainers.image.title="noctaya-model-hub" \
      org.opencontainers.image.description="Stand-in for model hubs and an S3 store, for tests"

FROM files AS llamacpp-server-image
ENV LLAMACPP_HOST=0.0.0.0
EXPOSE 8000
ENTRYPOINT ["/opt/noctaya/bin/noctaya-llamacpp"]
LABEL org.opencontainers.image.title="noctaya-llamacpp-server" \
      org.opencontainers.image.description="A small OpenAI-compatible server for GGUF files on a CPU"

FROM ${IMAGE}-image
ARG PYTHON_IMAGE
ARG VERSION=0.13.0
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}" \
      org.opencontainers.image.vendor="Noctaya" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.base.name="${PYTHON_IMAGE}"
