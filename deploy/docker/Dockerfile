# The build context is a directory with the fencekv binary for Linux. `make image` prepares one.

# A new volume gets the owner of its directory in the image. Without a shell, only WORKDIR can make
# a directory, and only COPY can change its owner.
FROM scratch AS directories
WORKDIR /empty/data

FROM scratch
LABEL org.opencontainers.image.title="fencekv" org.opencontainers.image.licenses="Apache-2.0"
COPY --from=directories --chown=65532:65532 /empty/ /
COPY fencekv /usr/bin/fencekv

# A number, so that Kubernetes can tell that it is not root.
USER 65532:65532
ENV FENCEKV_DATA=/data/node
EXPOSE 8700 8701

# With TLS, give the container FENCEKV_ADDR=https://localhost:8700 and FENCEKV_CACERT.
HEALTHCHECK --interval=5s --timeout=5s --retries=3 --start-period=1m \
  CMD ["fencekv", "ready", "--timeout=3s"]

ENTRYPOINT ["fencekv"]
CMD ["help"]
