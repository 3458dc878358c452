# docker build -f e2e/model_servers/stub/Dockerfile .        (from the root of the repository)
# or, without an image registry: python -m noctaya_engine build model-stub
ARG PYTHON_IMAGE=python:3.11-slim-bookworm

# What the service runs on: this Python, its libraries, certificates; a shell, as most engines have one.
FROM ${PYTHON_IMAGE} AS runtime
COPY services/image/runtime.py /
RUN python3 /runtime.py /runtime sh cat sleep

FROM ${PYTHON_IMAGE} AS build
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
# What the service needs, in a layer that only a change of its needs renews.
COPY services/image/requirements.py services/image/
COPY libs/noctaya-api/pyproject.toml libs/noctaya-api/
COPY e2e/model_servers/stub/pyproject.toml e2e/model_servers/stub/
RUN --mount=type=secret,id=pip,target=/etc/pip.conf \
    --mount=type=secret,id=ca \
    --mount=type=secret,id=netrc,target=/root/.netrc \
    --mount=type=cache,target=/root/.cache/pip \
    python3 services/image/requirements.py e2e/model_servers/stub libs/noctaya-api > /requirements.txt \
 && /tools/bin/pip --python /opt/noctaya/bin/python3 install --quiet --no-compile \
      --constraint constraints.txt --requirement /requirements.txt \
 && python3 -m compileall -q --invalidation-mode unchecked-hash /opt/noctaya/lib
# The service itself, below /app, in a layer of its own.
COPY libs/noctaya-api/src libs/noctaya-api/src
COPY e2e/model_servers/stub/src e2e/model_servers/stub/src
COPY services/image/imports.py services/image/bill.py services/image/
COPY LICENSE /app/opt/noctaya/
RUN --mount=type=bind,from=runtime,source=/runtime,target=/runtime \
    touch libs/noctaya-api/README.md e2e/model_servers/stub/README.md \
 && /tools/bin/pip wheel --quiet --no-deps --no-index --no-build-isolation --wheel-dir /wheels \
      ./libs/noctaya-api ./e2e/model_servers/stub \
 && /tools/bin/pip --python /opt/noctaya/bin/python3 install --quiet --no-deps --no-compile --no-index \
      --find-links /wheels --root /app noctaya-api noctaya-model-stub \
 && python3 -m compileall -q --invalidation-mode unchecked-hash -s /app -p / /app/opt/noctaya/lib \
 && PYTHONPATH=$(echo /app/opt/noctaya/lib/python3*/site-packages) \
      /opt/noctaya/bin/python3 -B services/image/imports.py noctaya_model_stub \
 && python3 services/image/bill.py noctaya-model-stub /runtime /opt/noctaya /app > /app/opt/noctaya/bill.cdx.json

FROM scratch
COPY --from=runtime /runtime /
COPY --from=build /opt/noctaya /opt/noctaya
COPY --from=build /app/opt/noctaya /opt/noctaya
ENV PATH=/opt/noctaya/bin:/usr/local/bin:/usr/bin:/bin LANG=C.UTF-8 PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 \
    STUB_HOST=0.0.0.0
USER 65532:65532
EXPOSE 8000
ENTRYPOINT ["/opt/noctaya/bin/noctaya-model-stub"]
ARG PYTHON_IMAGE
ARG VERSION=0.5.0
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.title="noctaya-model-stub" \
      org.opencontainers.image.description="Stand-in for a model server, for tests" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}" \
      org.opencontainers.image.vendor="Noctaya" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.base.name="${PYTHON_IMAGE}"
