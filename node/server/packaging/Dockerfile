# From the top of the checkout:
#
#   docker build -f node/server/packaging/Dockerfile -t messina --build-arg MESSINA_COMMIT=$(git rev-parse HEAD) .
#   docker run -p 127.0.0.1:9042:9042 -v messina:/var/lib/messina messina
FROM rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
# The copy has no repository, so the commit that `--version` shows comes from outside.
ARG MESSINA_COMMIT
# Without the variable, rust-toolchain.toml would download the newest compiler.
RUN RUSTUP_TOOLCHAIN="$RUST_VERSION" cargo build --locked --profile dist

FROM debian:bookworm-slim
RUN useradd --system --uid 999 --user-group --home-dir /var/lib/messina --create-home messina
COPY --from=build /source/target/dist/messina /source/target/dist/schema-dsl /usr/local/bin/
USER 999:999
# Listens on the container's address as Cassandra's image does; the REST API stays on 127.0.0.1.
ENV MESSINA_WORKDIR=/var/lib/messina CASSANDRA_LISTEN_ADDRESS=auto
VOLUME /var/lib/messina
# Internode, CQL, metrics, shard-aware CQL.
EXPOSE 7000 9042 9180 19042
HEALTHCHECK --interval=5s --timeout=10s --start-period=60s CMD ["messina", "nodetool", "ready"]
ENTRYPOINT ["messina"]
