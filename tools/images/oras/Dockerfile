# The ORAS client that prewarm Jobs pull oci:// models with, for machines without an image registry: the program
# from elsewhere under the name of the project's own image.        python -m noctaya_engine build oras
ARG PYTHON_IMAGE=python:3.11-slim-bookworm

FROM ${PYTHON_IMAGE} AS build
WORKDIR /src
COPY --from=parts oras /image/bin/oras
COPY tools/images/steps/bill.py tools/images/steps/
RUN mkdir -p /image/opt/noctaya \
 && python3 tools/images/steps/bill.py oras /image > /bill.cdx.json \
 && mv /bill.cdx.json /image/opt/noctaya/

FROM scratch
COPY --from=build /image /
WORKDIR /workspace
USER 65532:65532
ENTRYPOINT ["/bin/oras"]
ARG VERSION=0.13.0
ARG REVISION=unknown
ARG CREATED=1970-01-01T00:00:00Z
LABEL org.opencontainers.image.title="oras" \
      org.opencontainers.image.description="Stand-in for ghcr.io/oras-project/oras" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.created="${CREATED}" \
      org.opencontainers.image.source="https://github.com/oras-project/oras" \
      org.opencontainers.image.vendor="Noctaya" \
      org.opencontainers.image.licenses="Apache-2.0"
