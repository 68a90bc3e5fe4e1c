# syntax=docker/dockerfile:1
# An image that takes the place of the images `redis` and `valkey/valkey`: see docs/containers.md.
# It has the program of the main image, so build that first. In the root of the repository:
#
#   docker build -f node/packaging/Dockerfile -t driftless:0.8.0 .
#   docker build -t driftless:0.8.0-redis node/packaging/redis

ARG MAIN=driftless:0.8.0
FROM ${MAIN} AS main

# Debian has the shells that commands and health checks expect, and setpriv.
FROM debian:12-slim
COPY --from=main /usr/local/bin/driftless /usr/local/bin/
COPY --from=main /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY docker-entrypoint.sh redis-server /usr/local/bin/

# Volumes that Redis or Valkey has written belong to 999. A new one gets the owner and the mode of
# /data, which let any `user:` write there.
#
# With `sh -c`, dash would stay process 1 and pass no signal on. Bash becomes its last command.
RUN groupadd --system --gid 999 redis && \
    useradd --system --uid 999 --gid redis --home-dir /data redis && \
    useradd --system --uid 999 --gid redis --home-dir /data --non-unique valkey && \
    install --directory --owner redis --group redis --mode 777 /data && \
    ln -sf bash /bin/sh && \
    chmod 755 /usr/local/bin/docker-entrypoint.sh /usr/local/bin/redis-server && \
    ln -s redis-server /usr/local/bin/valkey-server && \
    ln -s driftless /usr/local/bin/redis-cli && \
    ln -s driftless /usr/local/bin/valkey-cli

WORKDIR /data
VOLUME /data
EXPOSE 6379
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
