# kraftlet's image. images/build.sh builds the same image from this file without a container daemon. To build it with Docker,
# from a FOLDER with the static binary and images/ssl-engine/ssl-engine.jar:
# docker build -f images/Dockerfile --build-arg VERSION=0.3.0 FOLDER
FROM scratch
ARG VERSION
COPY kraftlet /kraftlet
# The binary has the jar too. This copy is for manifests and image builds that name its path.
COPY ssl-engine.jar /usr/share/kraftlet/ssl-engine.jar
LABEL org.opencontainers.image.title=kraftlet \
      org.opencontainers.image.description="An agent beside every Kafka pod" \
      org.opencontainers.image.licenses=Apache-2.0 \
      org.opencontainers.image.version=$VERSION
# For `kubectl exec POD -c kraftlet -- kraftlet status`.
ENV PATH=/
USER 65532:65532
ENTRYPOINT ["/kraftlet"]
