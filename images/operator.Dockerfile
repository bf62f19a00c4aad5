# The operator: docker build -f images/operator.Dockerfile -t registry.example.com/team/taffrail-operator:0.1.0 .
# release/images replaces this stage with a folder that has the released binary in /out.
FROM docker.io/library/rust:1.95.0-bookworm AS build
WORKDIR /source
COPY . .
RUN cargo build --profile dist --locked -p taffrail-operator \
    && install -D target/dist/taffrail-operator /out/usr/local/bin/taffrail-operator

FROM gcr.io/distroless/cc-debian12:nonroot
ARG VERSION=0.1.0
LABEL org.opencontainers.image.title="operator" \
      org.opencontainers.image.description="Kubernetes operator for clusters of etcd or Taffrail" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /out/ /
USER 65532:65532
ENTRYPOINT ["/usr/local/bin/taffrail-operator"]
