# Packs a static binary, images/ssl-engine/ssl-engine.jar and the files of images/jmx-exporter.sh from a FOLDER. images/build.sh reads
# this file, and needs no container daemon. The Dockerfile in the root folder also compiles the binary.
# docker build -f images/Dockerfile --build-arg VERSION=0.11.0 FOLDER
FROM scratch
ARG VERSION
COPY kraftlet /kraftlet
# The binary has the jar too. This copy is for manifests and image builds that name its path.
COPY ssl-engine.jar /usr/share/kraftlet/ssl-engine.jar
# For Kafka's own metrics.
COPY jmx-agent.jar /usr/share/kraftlet/jmx-agent.jar
COPY jmx-rules.yaml /usr/share/kraftlet/jmx-rules.yaml
LABEL org.opencontainers.image.title=kraftlet \
      org.opencontainers.image.description="An agent beside every Kafka pod" \
      org.opencontainers.image.licenses=Apache-2.0 \
      org.opencontainers.image.version=$VERSION
# For `kubectl exec POD -c kraftlet -- kraftlet status`.
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/kraftlet"]
