# syntax=docker/dockerfile:1
# An image with one static program, without a shell or root. Run these commands in the root of the
# repository:
#
#   docker build -f node/packaging/Dockerfile -t driftless:0.8.0 .
#   docker run -p 6379:6379 -e DRIFTLESS_PASSWORD=... -v driftless:/data driftless:0.8.0

FROM rust:1.100-alpine AS build
# The allocator is written in C, and the profile-guided build needs llvm-profdata.
RUN apk add --no-cache musl-dev && rustup component add llvm-tools
WORKDIR /src
COPY . .
# On Alpine, Rust links programs statically, so the image needs no libraries.
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    mkdir -p /out/root && mkdir -m 777 /out/root/data && \
    node/packaging/dist/build.sh /out/driftless

FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /out/driftless /usr/local/bin/driftless
# A new volume gets the owner and the mode of /data, so any `--user` may write there. COPY keeps the
# mode only of a folder within its source.
COPY --from=build --chown=65532:65532 /out/root/ /

# Each container has an address of its own, so all nodes use the same ports. A node needs
# DRIFTLESS_PASSWORD or DRIFTLESS_ALLOW_OPEN=true. Nodes of a larger cluster also need NODE_NUM,
# TOTAL_NODES, PEERS and DRIFTLESS_ADVERTISE: see docs/containers.md.
ENV DATA_DIR=/data \
    DRIFTLESS_BIND=0.0.0.0 \
    DRIFTLESS_PORT=6379 \
    DRIFTLESS_CLUSTER_PORT=7379 \
    DRIFTLESS_LINES_PORT=7001 \
    DRIFTLESS_HTTP_PORT=8001 \
    GOSSIP_PORT=16379 \
    GRPC_PORT=50051

# Redis, Redis Cluster, lines, HTTP and gRPC, then TCP and UDP between nodes.
EXPOSE 6379 7379 7001 8001 50051 16379/tcp 16379/udp
VOLUME /data
USER 65532:65532
# For the files of commands such as `cli --save`.
WORKDIR /tmp

# The check takes its port, password and TLS files from the variables of the node. A node with a
# large log starts slowly.
HEALTHCHECK --interval=10s --timeout=5s --start-period=120s --retries=3 \
    CMD ["/usr/local/bin/driftless", "health"]

# On SIGTERM, the node transfers its leaderships and flushes its log, in 4 s at most.
STOPSIGNAL SIGTERM
ENTRYPOINT ["/usr/local/bin/driftless"]
CMD ["serve"]
