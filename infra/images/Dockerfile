# All programs of Quorate in one image. Two ways to build it:
#   npm run images                                             from this checkout, for any builder, also offline
#   docker build -f infra/images/Dockerfile -t quorate:local . everything from the sources; needs BuildKit and the registries

# With Node 26 at /usr/local/bin/node, a shell, and glibc.
ARG BASE=node:26.15.1-bookworm-slim
# With /nats-server: `quorate member` runs a broker of its own.
ARG BROKER=nats:2.15.1

FROM ${BROKER} AS broker

# Common to both ways.
FROM ${BASE} AS runtime
COPY --from=broker /nats-server /usr/local/bin/nats-server
LABEL org.opencontainers.image.title="quorate" \
  org.opencontainers.image.description="A replicated key-value store, etcd v3 compatible." \
  org.opencontainers.image.licenses="Apache-2.0"
# Clients; brokers of other members; applications on NATS.
EXPOSE 2379 2380 4222
# A number, so that Kubernetes can tell that it is not root.
USER 10001:10001
STOPSIGNAL SIGTERM
# Asks http://127.0.0.1:2379/readyz, or QUORATE_HEALTH_URL: raft-nodes and fan-outs have no default address.
HEALTHCHECK --interval=5s --timeout=10s --start-period=60s --retries=3 CMD ["quorate-health"]
ENTRYPOINT []
CMD ["quorate", "member"]

# From the directory that build-images.mjs prepares.
FROM runtime AS bundled
COPY programs/ /
COPY --chown=10001:10001 owned/ /
WORKDIR /data
VOLUME /data

# From the sources. This stage comes last because a builder without BuildKit runs every stage above its target.
FROM ${BASE} AS build
# This image gets the portable RocksDB, as those of a release do.
RUN apt-get update && apt-get install -y --no-install-recommends g++ make libzstd-dev
WORKDIR /src
COPY . .
# The sources come without .git, so `--build-arg QUORATE_COMMIT=...` tells the commit that the programs report.
ARG QUORATE_COMMIT=unknown
RUN node infra/scripts/prepare.mjs programs && node infra/images/bundle-programs.mjs /bundle --portable

FROM runtime
COPY --from=build /bundle/programs/ /
COPY --from=build --chown=10001:10001 /bundle/owned/ /
WORKDIR /data
VOLUME /data
