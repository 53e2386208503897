# Builds the images from a clone, with nothing but Docker or Podman:
#   docker build -f Containerfile --target operator -t docker.io/quorate/quorate-operator:0.7.0 .
#   docker build -f Containerfile --target sidecar -t docker.io/quorate/quorate-sidecar:0.7.0 .
# The last two stages repeat operator/Containerfile and sidecar/Containerfile, which a test checks.
ARG BUILDER=docker.io/library/rust:1.100.1-bookworm
FROM ${BUILDER} AS build
# release builds much longer, and makes smaller and faster programs.
ARG PROFILE=clone
WORKDIR /source
COPY . .
RUN CARGO_INCREMENTAL=0 hack/release/static.sh && cp -r target/images/programs /programs

FROM scratch AS operator
ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="quorate-operator" \
      org.opencontainers.image.description="Resolves DistributedConfigs into the files that pods agree on" \
      org.opencontainers.image.source="https://github.com/quorate/quorate" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /programs/quorate-operator /quorate-operator
USER 65532:65532
EXPOSE 8080
ENTRYPOINT ["/quorate-operator"]

FROM scratch AS sidecar
ARG VERSION=unknown
ARG REVISION=unknown
LABEL org.opencontainers.image.title="quorate-sidecar" \
      org.opencontainers.image.description="Mirrors a pod's agreed configuration into files" \
      org.opencontainers.image.source="https://github.com/quorate/quorate" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"
COPY --from=build /programs/quorate-sidecar /quorate-sidecar
USER 65532:65532
EXPOSE 8081
ENTRYPOINT ["/quorate-sidecar"]
