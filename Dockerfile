#   docker build --tag corelog --build-arg BUILD_COMMIT=$(git rev-parse --short HEAD) .
#   docker run --volume corelog:/var/lib/corelog --publish 127.0.0.1:9092:9092 \
#     --env CORELOG_ADVERTISED_LISTENERS=127.0.0.1:9092 corelog
#
# To take the binaries of scripts/package instead of compiling, add
# --build-arg PACKAGE=target/dist/corelog-VERSION-linux-ARCH.tar.gz.
#
# Docker denies io_uring, so the broker runs on epoll. For io_uring, which is faster, add
# --security-opt seccomp=packaging/seccomp.json --ulimit memlock=-1.

# It must have libssl-dev, pkg-config and python3.
ARG RUST_IMAGE=rust:1.95.0-bookworm
ARG BASE_IMAGE=debian:bookworm-slim
ARG PACKAGE

FROM ${RUST_IMAGE} AS files
WORKDIR /src
COPY . .
RUN mkdir /out && scripts/notices /out/THIRD-PARTY-NOTICES
# For `corelog --version`. The build context has no .git.
ARG BUILD_COMMIT
RUN cargo build --profile=lto --locked --package corelog --package corelog-bench --bins \
    && install -D --strip --target-directory /out/bin target/lto/corelog target/lto/corelog-bench

FROM ${BASE_IMAGE} AS files-of-package
ARG PACKAGE
# Docker's legacy builder also runs unused stages, so this one must pass without a package.
ADD ${PACKAGE:-LICENSE} /package/
RUN [ -z "$PACKAGE" ] || { cd /package/* \
    && install -D --target-directory /out/bin bin/corelog bin/corelog-bench \
    && install -m 644 share/doc/corelog/THIRD-PARTY-NOTICES /out; }

FROM files${PACKAGE:+-of-package} AS build

FROM ${BASE_IMAGE}
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        ca-certificates libgssapi-krb5-2 libssl3 \
    && rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 9092 corelog \
    && useradd --uid 9092 --gid corelog --home-dir /var/lib/corelog --shell /usr/sbin/nologin corelog \
    && install -d -o corelog -g corelog -m 0750 /var/lib/corelog
# Compose files for Kafka's images mount their volumes here. A new volume gets this owner.
RUN install -d -o corelog -g corelog -m 0750 /var/lib/kafka /var/lib/kafka/data /bitnami \
    /bitnami/kafka /bitnami/kafka/data /kafka /tmp/kraft-combined-logs /tmp/kafka-logs
COPY --from=build /out/bin/ /usr/bin/
COPY --from=build /out/THIRD-PARTY-NOTICES /usr/share/doc/corelog/
COPY packaging/container.toml /etc/corelog/corelog.toml
COPY LICENSE /usr/share/doc/corelog/
ENV CORELOG_CONFIG=/etc/corelog/corelog.toml
# By number, so that Kubernetes can verify runAsNonRoot.
USER 9092:9092
WORKDIR /var/lib/corelog
VOLUME /var/lib/corelog
EXPOSE 9092 9404
ENTRYPOINT ["corelog"]
CMD ["start"]
