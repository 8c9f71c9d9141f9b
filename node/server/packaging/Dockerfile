# From the top of the checkout:
#
#   docker build -f node/server/packaging/Dockerfile -t messina --build-arg MESSINA_COMMIT=$(git rev-parse HEAD) .
#   docker run -p 127.0.0.1:9042:9042 -v messina:/var/lib/messina messina
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# The copy has no repository, so the commit that `--version` shows comes from outside.
ARG MESSINA_COMMIT
# Without the variable, rust-toolchain.toml would download the newest compiler.
RUN RUSTUP_TOOLCHAIN="$RUST_VERSION" cargo build --locked --profile dist

FROM debian:bookworm-slim
# A backup to S3 needs the CA certificates, in their newest version. The Jobs of the Helm chart need curl and jq.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl jq \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 999 --user-group --home-dir /var/lib/messina --create-home messina
COPY --from=build /source/target/dist/messina /source/target/dist/schema-dsl /usr/local/bin/
# Under these names, the binary stands in for Cassandra's tools.
RUN ln -s messina /usr/local/bin/cqlsh && ln -s messina /usr/local/bin/nodetool
USER 999:999
# COPY and `messina copy` write files into the current directory.
WORKDIR /var/lib/messina
# Listens on the container's address as Cassandra's image does; the REST API stays on 127.0.0.1, however that address is set.
ENV MESSINA_WORKDIR=/var/lib/messina CASSANDRA_LISTEN_ADDRESS=auto
VOLUME /var/lib/messina
# Internode, CQL, metrics, shard-aware CQL.
EXPOSE 7000 9042 9180 19042
# The options can come from anywhere, so the check learns from the node that it needs TLS. It sends no secret, and verifies nothing.
HEALTHCHECK --interval=5s --timeout=10s --start-period=60s \
    CMD ["sh", "-c", "ready() { messina nodetool --host ${MESSINA_API_ADDRESS:-127.0.0.1} --port ${MESSINA_API_PORT:-10000} ready \"$@\" 2>&1; }; \
    said=$(ready); code=$?; case $code:$said in 1:*TLS*) ready --ssl-verify none ;; *) echo \"$said\"; exit $code ;; esac"]
ENTRYPOINT ["messina"]
