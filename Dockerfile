# Compiles kraftlet's image from the source, on any machine with Docker or Podman:
#   docker build -t docker.io/library/kraftlet:0.11.0 .
# With buildx or Podman, --platform selects linux/amd64, linux/arm64 or both. That needs no emulation.
# The last stage equals images/Dockerfile, which packs a binary that is built already.

# On arm64, the cross compiler of Debian 12 cannot link a static program for amd64: its libm.a names a wrong folder.
ARG RUST_IMAGE=docker.io/library/rust:1.100.1-trixie
ARG MAVEN_IMAGE=docker.io/library/maven:3.10-eclipse-temurin-25

# Docker without buildx sets neither BUILDPLATFORM nor TARGETARCH. The defaults select the processor of the machine.
FROM --platform=${BUILDPLATFORM:-linux} $MAVEN_IMAGE AS exporter
WORKDIR /source
COPY images images
COPY manifests/monitoring/jmx-rules.yaml manifests/monitoring/
RUN images/jmx-exporter.sh /built

FROM --platform=${BUILDPLATFORM:-linux} $RUST_IMAGE AS build
ARG TARGETARCH
WORKDIR /source
COPY . .
RUN set -e; \
    export KRAFTLET_MACHINE="$(echo "${TARGETARCH:-$(uname -m)}" | sed 's/amd64/x86_64/; s/arm64/aarch64/')"; \
    if [ "$KRAFTLET_MACHINE" != "$(uname -m)" ]; then \
        rustup target add "$KRAFTLET_MACHINE-unknown-linux-gnu"; \
        apt-get update; \
        apt-get install --yes --no-install-recommends "crossbuild-essential-$TARGETARCH"; \
    fi; \
    binary="$(images/binary.sh)"; \
    mkdir /built; \
    cp "$binary" images/ssl-engine/ssl-engine.jar /built

FROM scratch
ARG VERSION=0.11.0
COPY --from=build /built/kraftlet /kraftlet
# The binary has the jar too. This copy is for manifests and image builds that name its path.
COPY --from=build /built/ssl-engine.jar /usr/share/kraftlet/ssl-engine.jar
# For Kafka's own metrics.
COPY --from=exporter /built/jmx-agent.jar /usr/share/kraftlet/jmx-agent.jar
COPY --from=exporter /built/jmx-rules.yaml /usr/share/kraftlet/jmx-rules.yaml
LABEL org.opencontainers.image.title=kraftlet \
      org.opencontainers.image.description="An agent beside every Kafka pod" \
      org.opencontainers.image.licenses=Apache-2.0 \
      org.opencontainers.image.version=$VERSION
# For `kubectl exec POD -c kraftlet -- kraftlet status`.
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/kraftlet"]
