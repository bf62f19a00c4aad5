# A cluster member: docker build -f images/server.Dockerfile -t registry.example.com/team/taffrail:0.1.0 .
# release/images replaces this stage with a folder that has the released binary in /out.
FROM docker.io/library/rust:1.95.0-bookworm AS build
WORKDIR /source
COPY . .
# The operator runs /usr/local/bin/etcd and /usr/local/bin/etcdutl in every image. Here both are links to taffrail.
RUN cargo build --profile dist --locked -p taffrail \
    && mkdir -p /out/usr/local/bin \
    && cp target/dist/taffrail /out/usr/local/bin/ \
    && ln -s taffrail /out/usr/local/bin/etcd \
    && ln -s taffrail /out/usr/local/bin/etcdutl

FROM gcr.io/distroless/cc-debian12:nonroot
ARG VERSION=0.1.0
LABEL org.opencontainers.image.title="server" \
      org.opencontainers.image.description="A member of an etcd-compatible cluster" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /out/ /
USER 65532:65532
EXPOSE 2379 2380
ENTRYPOINT ["/usr/local/bin/taffrail"]
