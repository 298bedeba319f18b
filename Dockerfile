# Compiles kraftlet's image from the source, on any machine with Docker or Podman:
#   docker build -t docker.io/library/kraftlet:0.4.0 .
# The last stage equals images/Dockerfile, which packs a binary that is built already.
ARG RUST_IMAGE=docker.io/library/rust:1.95.0-bookworm
ARG MAVEN_IMAGE=docker.io/library/maven:3.9-eclipse-temurin-21

FROM $MAVEN_IMAGE AS exporter
WORKDIR /source
COPY images images
COPY manifests/monitoring/jmx-rules.yaml manifests/monitoring/
RUN images/jmx-exporter.sh /built

FROM $RUST_IMAGE AS build
WORKDIR /source
COPY . .
RUN mkdir /built && cp "$(images/binary.sh)" images/ssl-engine/ssl-engine.jar /built

FROM scratch
ARG VERSION=0.4.0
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
